package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"kvnet/northbound/client"
	"kvnet/northbound/onos"
)

func applyText(t *testing.T, s Session, manifest string) error {
	t.Helper()
	m, err := ReadManifest([]string{"-"}, strings.NewReader(manifest), nil)
	if err != nil {
		return err
	}
	return s.Apply(t.Context(), m)
}

func TestRedirectedWritesFail(t *testing.T) {
	s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Scheme == "http":
			http.Redirect(w, r, "https://kvnet.test"+r.URL.Path, http.StatusMovedPermanently)
		case r.URL.Path == client.SecurityGroups.Path:
			_, _ = io.WriteString(w, `{"security-groups":[{"id":"g","name":"g"}]}`)
		case r.URL.Path == client.Gateways.Path:
			_, _ = io.WriteString(w, `{"gateways":[]}`)
		default:
			_, _ = io.WriteString(w, `{"id":"g","name":"g"}`)
		}
	})
	ctx := t.Context()
	for command, err := range map[string]error{
		"delete":      s.Delete(ctx, securityGroups, []string{"g"}),
		"apply":       applyText(t, s, "{id: g, name: renamed}"),
		"adopt":       s.Adopt(ctx, client.Adoption{}),
		"drain":       s.Drain(ctx, "gw", false),
		"undrain":     s.Undrain(ctx, "gw"),
		"remove":      s.RemoveMember(ctx, "s1"),
		"raise-epoch": s.RaiseEpoch(ctx),
		"backup":      s.Backup(ctx, "-"),
	} {
		if err == nil || !strings.Contains(err.Error(), "https://kvnet.test/") {
			t.Errorf("%s: %v, want an error with the location", command, err)
		}
	}
	if out.Len() > 0 {
		t.Errorf("printed %q", out)
	}
}

const legacyGroup = `{"id":"g","name":"old","rules":[{"id":"r","securityGroupId":"g","direction":"ingress","portRangeMin":22,"portRangeMax":22}]}`

// legacyServer holds legacyGroup, and records the methods of writes.
func legacyServer(writes *string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == dryRunPath:
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		case r.Method != http.MethodGet:
			*writes += r.Method
		case r.URL.Path == client.SecurityGroups.Path:
			_, _ = io.WriteString(w, `{"security-groups":[`+legacyGroup+`]}`)
		case r.URL.Path == client.SecurityGroups.Path+"/g":
			_, _ = io.WriteString(w, legacyGroup)
		default:
			http.NotFound(w, r)
		}
	}
}

func TestGetShowsTheProtocolsOfALegacyRule(t *testing.T) {
	s, out := sessionWith(t, legacyServer(new(string)))
	s.Format = Wide
	if err := s.Get(t.Context(), securityGroups, nil); err != nil || !strings.Contains(out.String(), "ingress:TCP+UDP/22 ") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestApplyChecksSecurityRulesBeforeWriting(t *testing.T) {
	for _, c := range []struct{ name, from, to, writes, err string }{
		{"unchanged", "", "", "POST", ""},
		{"renamed group", "old", "new", "POSTPUT", ""},
		{"metadata", `"ingress"`, `"ingress","protocol":"TCP","description":"ssh","tags":["a"]`, "POSTPUT", ""},
		{"misspelt field", `"ingress"`, `"ingress","protocoll":"TCP"`, "", "no field rules[0].protocoll"},
		{"changed rule", "22", "23", "", "need a protocol"},
		{"new group", `"g"`, `"h"`, "", "need a protocol"},
	} {
		var writes string
		s, _ := sessionWith(t, legacyServer(&writes))
		err := applyText(t, s, "{id: first, name: first}\n---\n"+strings.ReplaceAll(legacyGroup, c.from, c.to))
		if writes != c.writes || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: writes %q, error %v; want %q, %q", c.name, writes, err, c.writes, c.err)
		}
	}
}

func TestImportKeepsALegacyRuleAndRefusesANewOne(t *testing.T) {
	s, _ := sessionWith(t, legacyServer(new(string)))
	source := onos.State{"security-group": {[]byte(legacyGroup), []byte(strings.ReplaceAll(legacyGroup, `"g"`, `"h"`))}}
	plan, err := onos.NewPlan(t.Context(), source, s.Client, onos.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if stored, other := plan.Items[0], plan.Items[1]; stored.Action != onos.Equal || other.Action != onos.Refuse {
		t.Errorf("stored group: %+v; new group: %+v", stored, other)
	}
}

func TestADryRunWarnsAsAWriteWould(t *testing.T) {
	const manifest = `
networks: [{name: n, cidr: 10.0.0.0/24, mtu: 20}]
security-groups: [{id: a, rules: [{direction: ingress, protocol: tpc}, {direction: ingress, remoteGroupId: b}, {direction: ingress, remoteGroupId: c}]}, {id: b}]
routers: [{name: r, internal: [n, typo]}, {name: /edge, internal: [n]}, {name: "${T}/edge", internal: []}]
nodes: [{hostname: w1, managementIp: 192.0.2.1}]
loadbalancers: [{name: l, networkId: n}]
floating-ips: [{id: f, routerName: r, networkName: n}]
ports:
- {vmName: a, networkId: n, macAddress: "02:00:00:00:00:01", ipAddress: 10.0.9.1, securityGroups: [a, g, h]}
- {vmName: b, networkId: m, macAddress: "02:00:00:00:00:02", ipAddress: auto}
`
	own := []string{"network/n: mtu 20 cannot work", "security-group/a: rules[0] has no effect", "variable not set", "variable not expanded"}
	all := append([]string{"no security group c yet", "no network typo yet", "no security group h yet", "10.0.9.1 is outside of network n", "no network m yet",
		"network n is behind router r, too", "network n is behind router /edge, too"}, own...)
	m, err := ReadManifest([]string{"-"}, strings.NewReader(manifest), nil)
	if err != nil {
		t.Fatal(err)
	}
	for mode, want := range map[DryRun][]string{DryRunClient: own, DryRunServer: all, "": all} {
		var writes string
		s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet || strings.HasPrefix(r.URL.Path, client.SecurityGroups.Path) || strings.HasPrefix(r.URL.Path, client.Ports.Path) {
				legacyServer(&writes)(w, r)
				return
			}
			_, _ = io.WriteString(w, `{}`)
		})
		if s.DryRun = mode; mode == "" {
			_, err = s.Diff(t.Context(), m)
		} else {
			err = s.Apply(t.Context(), m)
		}
		if err != nil || writes != "" || strings.Count(out.String(), "Warning:")-strings.Count(out.String(), "did not check") != len(want) {
			t.Errorf("dry run %q: %v, writes %q, want %d warnings:\n%s", mode, err, writes, len(want), out)
		}
		for _, w := range want {
			if !strings.Contains(out.String(), w) {
				t.Errorf("dry run %q does not warn %q", mode, w)
			}
		}
	}
}

func TestAPortIsFoundByAnyFormOfItsMAC(t *testing.T) {
	for _, name := range []string{"02-00-00-00-0A-01", "0200.0000.0a01", "02:00:00:00:0A:01"} {
		s, out := sessionWith(t, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"ports":[{"vmName":"v","macAddress":"02:00:00:00:0a:01"},{"vmName":"w","macAddress":"02:00:00:00:0a:02"}]}`)
		})
		s.Format = Name
		if err := s.Get(t.Context(), ports, []string{name}); err != nil || out.String() != "port/02:00:00:00:0a:01\n" {
			t.Errorf("%s: %q, %v", name, out, err)
		}
	}
}
