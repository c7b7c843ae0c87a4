package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/northbound/client"
)

func TestWaitOutlastsAnAbsentServerAnAbsentObjectAndPendingRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
			switch minute := int(time.Since(start).Minutes()); {
			case minute == 0:
				w.WriteHeader(http.StatusServiceUnavailable)
			case minute == 1:
				fmt.Fprint(w, `{"routers":[]}`)
			case r.URL.Path == client.Routers.Path:
				fmt.Fprint(w, `{"routers":[{"name":"r"}]}`)
			case minute == 2:
				fmt.Fprint(w, `{"readiness":{"reason":"waits for a gateway"}}`)
			case minute == 3:
				fmt.Fprint(w, `{"flows":[{"state":"installed"},{"switch":"of:1","state":"pending"}]}`)
			default:
				fmt.Fprint(w, `{"flows":[{"state":"installed"}]}`)
			}
		})
		for _, want := range []string{"503", `there is no router "r"`, "waits for a gateway", "a rule on of:1 has the state pending"} {
			if err := s.Wait(t.Context(), routers, []string{"r"}, Condition{State: Ready, Timeout: 59 * time.Second}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %s", err, want)
			}
			time.Sleep(time.Second)
		}
		start = time.Now()
		err := s.Wait(t.Context(), routers, []string{"r"}, Condition{State: Ready, Timeout: time.Hour})
		if err != nil || time.Since(start).Truncate(time.Minute) != 4*time.Minute || out.String() != "router/r condition met\n" {
			t.Errorf("%v after %s: %s", err, time.Since(start), out)
		}
	})
}

func TestOnlyALongApplyShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == dryRunPath {
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			} else if r.Method == http.MethodPost {
				time.Sleep(progressDelay * 3 / 4)
			}
			fmt.Fprint(w, `{}`)
		})
		s.Terminal = out
		err := applyText(t, s, "security-groups: [{id: a}, {id: b}, {id: c}]")
		const want = "security-group/a created\nsecurity-group/b created\n\rApplied 2 of 3 objects\r\x1b[Ksecurity-group/c created\n\rApplied 3 of 3 objects\r\x1b[K"
		if err != nil || uncheckedWarning.ReplaceAllString(out.String(), "") != want {
			t.Errorf("%q, %v", out, err)
		}
	})
}

func TestAnObjectWithUnknownRulesIsNotReady(t *testing.T) {
	s, _ := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == client.Routers.Path {
			fmt.Fprint(w, `{"routers":[{"name":"r"}]}`)
		} else {
			fmt.Fprint(w, `{"rulesError":"no leader","warnings":["in other words"]}`)
		}
	})
	if err := s.Wait(t.Context(), routers, []string{"r"}, Condition{State: Ready}); !strings.Contains(fmt.Sprint(err), "no leader") {
		t.Error(err)
	}
}

func TestWaitGivesTheServersAnswer(t *testing.T) {
	for story, want := range map[string]string{
		`"readiness":{"reason":"waits for a healthy member"}`:                         "waits for a healthy member",
		`"readiness":{"ready":true,"degraded":true},"waiting":[{"for":"one member"}]`: "loadbalancer/web condition met",
		`"origin":"REST"`: "upgrade it",
	} {
		s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == client.LoadBalancers.Path {
				fmt.Fprintf(w, `{%q:[{"name":"web"}]}`, client.LoadBalancers.Wrapper)
			} else {
				fmt.Fprintf(w, `{%s,"flows":[{"state":"installed"}]}`, story)
			}
		})
		err := s.Wait(t.Context(), loadBalancers, []string{"web"}, Condition{State: Ready})
		if got := fmt.Sprint(out.String(), err); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", story, got, want)
		}
	}
}
