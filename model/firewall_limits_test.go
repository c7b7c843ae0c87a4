package model

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// listOf returns a Deny of five port masks for so many prefixes.
func listOf(n int) *FirewallPolicy {
	p := &FirewallPolicy{Name: "p", Action: FirewallDeny}
	for i := range n {
		p.Rules = append(p.Rules, FirewallRule{
			ID: fmt.Sprint("rule-", i), Direction: "ingress", Protocol: "UDP", PortRangeMin: new(int32(30000)), PortRangeMax: new(int32(32767)),
			RemoteIPPrefix: netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, byte(i >> 8), byte(i)}), 32),
		})
	}
	return p
}

func TestOnlyRulesWithOnePrefixCanBeMany(t *testing.T) {
	edited := func(n int, edit func(i int, r *FirewallRule)) *FirewallPolicy {
		p := listOf(n)
		for i := range p.Rules {
			edit(i, &p.Rules[i])
		}
		return p
	}
	exceptHost := func(_ int, r *FirewallRule) {
		r.Except = []netip.Prefix{netip.PrefixFrom(r.RemoteIPPrefix.Addr(), 128)}
	}
	for want, p := range map[string]*FirewallPolicy{
		"<nil>":                listOf(MaxFirewallPrefixes),
		"10001 prefixes":       listOf(MaxFirewallPrefixes + 1),
		"1400 entries":         edited(1400, exceptHost),
		"at least 576 entries": edited(128, exceptHost), // six rules have been split
		"port masks, but the":  edited(200, func(i int, r *FirewallRule) { *r.PortRangeMin += int32(i) }),
	} {
		if got := fmt.Sprint(CheckLimits(nil, p)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
