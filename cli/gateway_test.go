package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/northbound/api"
)

func TestDrainEndsWhenTheGatewayServesNothingOrSaysWhyNot(t *testing.T) {
	full := api.GatewayView{Hostname: "gw1", State: "COMPLETE", Drained: true, Routers: []string{"r1", "r2"}}
	empty := api.GatewayView{Hostname: "gw1", State: "COMPLETE", Drained: true}
	other := api.GatewayView{Hostname: "gw2", State: "COMPLETE"}
	undrained := api.GatewayView{Hostname: "gw1", State: "COMPLETE", Routers: []string{"r1"}}
	floating := api.GatewayView{Hostname: "gw1", State: "COMPLETE", Drained: true, FloatingIPs: []string{"web"}}
	for name, c := range map[string]struct {
		later []api.GatewayView // what the server lists
		out   string
		err   string
	}{
		"emptied":             {[]api.GatewayView{empty, other}, "gw1 runs no router", ""},
		"slow":                {[]api.GatewayView{full, other}, "", "it still serves r1, r2"},
		"a floating IP stays": {[]api.GatewayView{floating}, "", "it still serves floating IP web"},
		"no other gateway":    {[]api.GatewayView{full}, "", "until another gateway is available"},
		"undrained meanwhile": {[]api.GatewayView{undrained, other}, "", "undrained or deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPost {
						_ = json.NewEncoder(w).Encode(full)
						return
					}
					_ = json.NewEncoder(w).Encode(map[string]any{"gateways": c.later})
				})
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				err := s.Drain(ctx, "gw1", false)
				if !strings.Contains(out.String(), c.out) || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
					t.Errorf("it says %q, %v", out.String(), err)
				}
			})
		})
	}
}

func TestDrainNamesAndAwaitsFloatingIPsThatLeftBeforeTheResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		empty := api.GatewayView{Hostname: "w1", State: "COMPLETE", Drained: true, RunVMs: true}
		now := api.GatewayView{Hostname: "w1", State: "COMPLETE", RunVMs: true, FloatingIPs: []string{"db", "web"}}
		other := api.GatewayView{Hostname: "w2", State: "COMPLETE", RunVMs: true, FloatingIPs: []string{"mail"}}
		s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				now = empty
				_ = json.NewEncoder(w).Encode(now)
				return
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"gateways": []api.GatewayView{other, now}})
		})
		began := time.Now()
		if err := s.Drain(t.Context(), "w1", false); err != nil || time.Since(began) < settleTime {
			t.Errorf("it returns %v after %s", err, time.Since(began))
		}
		if !strings.Contains(out.String(), "2 floating IPs to leave w1: db, web\n") {
			t.Errorf("it says %q", out)
		}
	})
}
