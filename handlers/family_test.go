package handlers_test

import (
	"net/netip"
	"slices"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
)

func TestRulesForAnIPv6AddressNeedNoTranslation(t *testing.T) {
	ip := netip.MustParseAddr("2001:db8::1")
	site := handlers.Site{MAC: model.MAC{2, 0, 0, 0, 0, 1}}
	rules := append(site.EchoRules(ip), handlers.CountUnrouted(model.IPv6, site.MAC))
	site.Combined = true
	rules = append(rules, site.EchoRules(ip)...)
	for _, r := range rules {
		// A program written against an earlier release still translates them.
		translated := r.ToIPv6()
		if r.Match.EthType != flow.EthTypeIPv6 || r.Match != translated.Match || !slices.Equal(r.Actions, translated.Actions) {
			t.Errorf("got %v, want %v", r, translated)
		}
	}
}
