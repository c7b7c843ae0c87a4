package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"kvnet/internal/jsonpath"
	"kvnet/internal/quote"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

const hostileName = "a\x1b[2J\u009b\u202e\r\nforged"

// hostile returns a value whose lists have one element, and whose texts are all hostileName.
func hostile[T any]() (out T) {
	var fill func(v reflect.Value, depth int)
	fill = func(v reflect.Value, depth int) {
		switch {
		case !v.CanSet() || depth > 8:
		case v.Type() == reflect.TypeFor[json.RawMessage]():
			v.SetBytes([]byte(`{"name":"a\u001b[2J\nforged` + "\u009b" + `"}`))
		case v.Kind() == reflect.String:
			v.SetString(hostileName)
		case v.Kind() == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem(), depth+1)
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0), depth+1)
		case v.Kind() == reflect.Struct:
			for _, field := range v.Fields() {
				fill(field, depth+1)
			}
		}
	}
	fill(reflect.ValueOf(&out).Elem(), 0)
	return out
}

func hostileList[T any](answers map[string]any, c client.Collection[T]) {
	path, _, _ := strings.Cut(c.Path, "?")
	answers[path] = map[string][]T{c.Wrapper: {hostile[T]()}}
}

func TestNoOutputHasTheControlCharactersOfAName(t *testing.T) {
	rules := hostile[api.FlowsReport]()
	rules.Continue = ""
	answers := map[string]any{
		"/kvnet/v1/flows": rules, "/kvnet/v1/trace": hostile[api.Trace](), "/kvnet/v1/check": hostile[api.Checkup](),
		"/kvnet/v1/adopt": hostile[api.AdoptReport](), "/onos/kubevirtnode/api-config": hostile[api.APIConfig](),
	}
	hostileList(answers, client.Nodes)
	hostileList(answers, client.Networks)
	hostileList(answers, client.SecurityGroups)
	hostileList(answers, client.FirewallPolicies)
	hostileList(answers, client.Routers)
	hostileList(answers, client.Ports)
	hostileList(answers, client.LoadBalancers)
	hostileList(answers, client.FloatingIPs)
	hostileList(answers, client.Gateways)
	hostileList(answers, client.HoldDowns)
	hostileList(answers, client.EVPNRoutes)
	hostileList(answers, client.Switches)
	hostileList(answers, client.PortBindings)
	hostileList(answers, client.Members)
	hostileList(answers, client.Events)
	network := hostile[api.Network]()
	network.GatewayIP = new("10.0.0.1") // so that there is an address to list
	answers[client.Networks.Path] = map[string]any{client.Networks.Wrapper: []any{network}}
	s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		answer := answers[r.URL.Path]
		switch {
		case r.URL.Path == dryRunPath:
			answer = api.DryRunReport{Results: []api.WriteResult{{Status: http.StatusOK, Warnings: []string{hostileName}}}}
		case strings.HasPrefix(r.URL.Path, "/kvnet/v1/describe/"):
			answer = hostile[api.Story]()
		case strings.HasSuffix(r.URL.Path, "/internals"):
			http.Error(w, `{"message":"a\u001b\nforged"}`, http.StatusConflict)
		}
		w.Header().Set("Warning", fmt.Sprintf("199 kvnet %+q", hostileName))
		_ = json.NewEncoder(w).Encode(answer)
	})
	var err error
	if s.Template, err = jsonpath.Parse(`{..name}{..vmName}{..key}{.items[*]}{@}{"\n"}`); err != nil {
		t.Fatal(err)
	}
	ctx, name := t.Context(), []string{hostileName}
	file, _ := json.Marshal(map[string]string{"kind": "sg", "name": "b" + hostileName})
	commands := map[string]func(Session) error{
		"get all": func(s Session) error { return s.GetKinds(ctx, WritableKinds()) },
		"trace":   func(s Session) error { return s.Trace(ctx, api.TraceQuery{}) },
		"check":   func(s Session) error { return s.Check(ctx, false, false) },
		"adopt":   func(s Session) error { return s.Adopt(ctx, client.Adoption{}) },
		"members": func(s Session) error { return s.Members(ctx) },
		"remove":  func(s Session) error { return s.RemoveMember(ctx, hostileName) },
		"drain":   func(s Session) error { return s.Drain(ctx, hostileName, false) },
		"undrain": func(s Session) error { return s.Undrain(ctx, hostileName) },
		"version": func(s Session) error { return s.Version(ctx, "v", false) },
		"backup":  func(s Session) error { return s.Backup(ctx, filepath.Join(t.TempDir(), hostileName)) },
		"bundle":  func(s Session) error { return s.SaveSupportBundle(ctx, filepath.Join(t.TempDir(), hostileName)) },
		"apply": func(s Session) error {
			return applyText(t, s, "kind: router\nname: "+fmt.Sprintf("%+q", "b"+hostileName)+"\nmac: auto")
		},
		"diff": func(s Session) error {
			var m Manifest
			if err := m.Read(strings.NewReader(string(file)), nil); err != nil {
				return err
			}
			_, err := s.Diff(ctx, m)
			return err
		},
	}
	for _, k := range Kinds {
		commands["get "+k.Plural] = func(s Session) error { return s.Get(ctx, k, nil) }
		commands["describe "+k.Plural] = func(s Session) error { return s.Describe(ctx, k, nil) }
		commands["wait "+k.Plural] = func(s Session) error { return s.Wait(ctx, k, nil, Condition{State: Created}) }
		commands["watch "+k.Plural] = func(s Session) error { return (&watcher{Session: s, kind: k}).look(ctx) }
		if k.Writable() {
			commands["delete "+k.Plural] = func(s Session) error { return s.Delete(ctx, k, name) }
		}
		completions, _ := s.Names(ctx, k)
		if strings.ContainsFunc(strings.Join(completions, ""), quote.IsControl) {
			t.Errorf("completion of %s: %q", k.Plural, completions)
		}
	}
	for title, run := range commands {
		for _, s.Format = range []Format{Table, Wide, JSON, YAML, Name, JSONPath} {
			out.Reset()
			if err := run(s); err != nil {
				out.WriteString(err.Error())
			}
			text := out.String()
			raw := strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && quote.IsControl(r) }) || strings.Contains(text, "\nforged")
			if raw || text == "" {
				t.Errorf("%s -o %s prints %.400q", title, s.Format, text)
			}
		}
	}
}

func TestGetShowsWhatARuleAllows(t *testing.T) {
	for rule, want := range map[string]string{
		`{"protocol":"TCP","portRangeMin":0,"portRangeMax":0}`:  "TCP/0-65535",
		`{"protocol":"17","portRangeMin":0}`:                    "17/0-65535",
		`{"protocol":"TCP","portRangeMin":0,"portRangeMax":80}`: "TCP/0-80",
		`{"protocol":"TCP"}`:                                    "TCP",
		`{"protocol":"47","portRangeMin":22,"portRangeMax":22}`: "47",
		`{"protocol":"0","portRangeMin":0,"portRangeMax":0}`:    "any",
		`{"protocol":"ICMP","portRangeMin":0,"portRangeMax":0}`: "ICMP/0",
		`{"protocol":"ICMP","portRangeMin":3,"portRangeMax":4}`: "ICMP/3-4",
	} {
		var r api.SecurityGroupRule
		if err := json.Unmarshal([]byte(rule), &r); err != nil || allowedService(r) != want {
			t.Errorf("%s is shown as %s, want %s (%v)", rule, allowedService(r), want, err)
		}
	}
}
