package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"kvnet/northbound/rest"
)

func TestDrainEndsWhenTheGatewayServesNothingOrSaysWhyNot(t *testing.T) {
	full := rest.GatewayView{Hostname: "gw1", State: "COMPLETE", Drained: true, Routers: []string{"r1", "r2"}}
	empty := rest.GatewayView{Hostname: "gw1", State: "COMPLETE", Drained: true}
	other := rest.GatewayView{Hostname: "gw2", State: "COMPLETE"}
	undrained := rest.GatewayView{Hostname: "gw1", State: "COMPLETE", Routers: []string{"r1"}}
	for name, c := range map[string]struct {
		later []rest.GatewayView // what the server lists
		out   string
		err   string
	}{
		"emptied":             {[]rest.GatewayView{empty, other}, "gw1 serves nothing", ""},
		"slow":                {[]rest.GatewayView{full, other}, "", "it still serves r1, r2"},
		"no other gateway":    {[]rest.GatewayView{full}, "", "until another gateway can"},
		"undrained meanwhile": {[]rest.GatewayView{undrained, other}, "", "somebody has ended that"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					_ = json.NewEncoder(w).Encode(full)
					return
				}
				_ = json.NewEncoder(w).Encode(map[string]any{"gateways": c.later})
			}))
			defer s.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			var out bytes.Buffer
			err := client{url: s.URL}.drain(ctx, &out, "gw1", false)
			if !strings.Contains(out.String(), c.out) || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("it says %q, %v", out.String(), err)
			}
		})
	}
}
