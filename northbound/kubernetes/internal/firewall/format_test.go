package firewall

import (
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestAReleasedStatusRestoresTheLastValidPolicy(t *testing.T) {
	o := &source.Object{
		Kind: source.FirewallPolicies, Name: "no-smtp", Spec: &team.Object{}, Err: errors.New("the spec is invalid"),
		RawStatus: testsample.Read(t, "testdata/format-1-policy-status.json"),
	}
	rules := []model.FirewallRule{{
		Direction: "egress", Protocol: "tcp", PortRangeMin: new(int32(25)), PortRangeMax: new(int32(25)),
		Except: []netip.Prefix{netip.MustParsePrefix("192.0.2.25/32")},
	}}
	p := LastValid(o)
	if p == nil || !p.Denies() || p.Priority != 100 || p.Log != model.LogDenied || !reflect.DeepEqual(p.Rules, rules) {
		t.Fatalf("the policy is %+v", p)
	}
	if selections, err := team.SelectionsOf(p); err != nil || len(selections) != 1 {
		t.Errorf("its selectors are %v: %v", selections, err)
	}
}

func TestAReleasedPortNamesItsPolicies(t *testing.T) {
	got := team.ReadPort(testsample.Read(t, "testdata/format-1-port-status.json")).OwnPolicies()
	if !slices.Equal(got, []string{"no-smtp"}) {
		t.Errorf("its policies in Kubernetes are %q", got)
	}
}

func TestTheLastValidPolicyWithCIDRsFitsInAStatus(t *testing.T) {
	var p model.FirewallPolicy
	err := decodePolicy(string(testsample.Read(t, "testdata/format-2-last-valid.json")), &p)
	want := []model.FirewallRule{
		{Direction: "ingress", RemoteIPPrefix: netip.MustParsePrefix("192.0.2.0/24")},
		{Direction: "ingress", RemoteIPPrefix: netip.MustParsePrefix("2001:db8::/32")},
		{Direction: "egress", Protocol: "UDP"},
	}
	if err != nil || !reflect.DeepEqual(p.Rules, want) {
		t.Fatalf("the rules are %+v: %v", p.Rules, err)
	}
	longest := netip.MustParsePrefix("ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff/128")
	for range model.MaxFirewallPrefixes {
		p.Rules = append(p.Rules, model.FirewallRule{Direction: "egress", Protocol: "TCP", PortRangeMin: new(int32(443)), RemoteIPPrefix: longest})
	}
	const room = 512 << 10 // a third of an object
	text := encodePolicy(&p)
	var again model.FirewallPolicy
	if err := decodePolicy(text, &again); err != nil || len(text) > room || !reflect.DeepEqual(again, p) {
		t.Errorf("%d bytes restore %d of %d rules: %v", len(text), len(again.Rules), len(p.Rules), err)
	}
}
