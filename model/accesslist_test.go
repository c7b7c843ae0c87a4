package model_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
	"kvnet/model"
)

func TestRulesWithOneOtherEndAreOneList(t *testing.T) {
	g := &model.SecurityGroup{ID: "web", Rules: []model.SecurityGroupRule{
		{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: new(int32(80))},
		{Direction: "INGRESS", Protocol: new("udp")},
		{Direction: "ingress", RemoteIPPrefix: netip.MustParsePrefix("0.0.0.0/0")},
		{Direction: "egress"},
		{Direction: "ingress", RemoteIPPrefix: netip.MustParsePrefix("10.1.2.3/8")},
		{Direction: "ingress", RemoteGroupID: new("web")},
		{Direction: "ingress", RemoteGroupID: new("web"), RemoteIPPrefix: netip.MustParsePrefix("10.0.0.0/8")},
		{Direction: "sideways"},
	}}
	var names []string
	seen := map[uint32]bool{0: true}
	for _, l := range g.Lists() {
		names = append(names, l.String())
		for _, n := range l.Numbers(g.ID) {
			if seen[n] {
				t.Errorf("%s has the number %d, which is 0 or another's", l, n)
			}
			seen[n] = true
		}
	}
	if got, want := strings.Join(names, " "), "egress ingress ingress/10.0.0.0/8 ingress/group/web"; got != want {
		t.Errorf("lists %q, want %q", got, want)
	}
}

func TestARuleWithoutEffectSaysWhy(t *testing.T) {
	for _, c := range []struct {
		rule model.SecurityGroupRule
		want string // a part of the reason; empty: it has an effect
	}{
		{model.SecurityGroupRule{Direction: "ingress"}, ""},
		{model.SecurityGroupRule{Direction: "egress", EtherType: new("ipv4"), Protocol: new("132")}, ""},
		{model.SecurityGroupRule{Direction: "egress", EtherType: new("IPv6")}, ""},
		{model.SecurityGroupRule{Direction: "egress", EtherType: new("ARP")}, `etherType ARP`},
		{model.SecurityGroupRule{Direction: "egress", Protocol: new("ICMPv6")}, `needs etherType IPv6`},
		{model.SecurityGroupRule{Direction: "ingress", RemoteIPPrefix: netip.MustParsePrefix("fd00::/8")}, ""},
		{model.SecurityGroupRule{Direction: "both"}, `direction both`},
		{model.SecurityGroupRule{Direction: "ingress", Protocol: new("HTTP")}, `protocol HTTP`},
		{model.SecurityGroupRule{Direction: "ingress", Protocol: new("256")}, `protocol 256`},
		{model.SecurityGroupRule{Direction: "ingress", Protocol: new("icmp"), PortRangeMin: new(int32(256))}, `must be at most 255`},
		{model.SecurityGroupRule{Direction: "ingress", EtherType: new("IPv4"), RemoteIPPrefix: netip.MustParsePrefix("fd00::/8")}, `remoteIpPrefix fd00::/8`},
	} {
		g := &model.SecurityGroup{ID: "g", Rules: []model.SecurityGroupRule{c.rule}}
		_, why := c.rule.List()
		if (why == "") != (c.want == "") || !strings.Contains(why, c.want) || len(g.Lists()) == 1 != (why == "") {
			t.Errorf("%+v: %q and %d lists, want %q", c.rule, why, len(g.Lists()), c.want)
		}
		if told := strings.Contains(strings.Join(fieldtext.Strings(model.LintRules(g)), "\n"), "rules[0] has no effect"); told != (why != "") {
			t.Errorf("%+v: warnings %q", c.rule, fieldtext.Strings(model.LintRules(g)))
		}
	}
}

func TestPortsOfARuleAreInOrderExceptForICMP(t *testing.T) {
	for protocol, refused := range map[string]bool{"TCP": true, "17": true, "sctp": true, "ICMP": false} {
		g := &model.SecurityGroup{ID: "g", Rules: []model.SecurityGroupRule{
			{Direction: "ingress", Protocol: &protocol, PortRangeMin: new(int32(8)), PortRangeMax: new(int32(0))},
		}}
		var f model.Faults
		g.Validate(&f)
		if (len(f) > 0) != refused {
			t.Errorf("%s from 8 to 0: %v", protocol, f)
		}
	}
}

func TestASaltGivesAListOtherNumbers(t *testing.T) {
	var l model.AccessList
	plain, salted := &model.SecurityGroup{ID: "g"}, &model.SecurityGroup{ID: "g", Salt: "s"}
	if plain.NumbersOf(l)[0] != l.Numbers("g")[0] || salted.NumbersOf(l)[0] == l.Numbers("g")[0] {
		t.Errorf("without a salt %v, with one %v", plain.NumbersOf(l), salted.NumbersOf(l))
	}
}
