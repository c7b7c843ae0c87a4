package model

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestASplitRuleHasEachOfItsPeersOnce(t *testing.T) {
	var addresses []netip.Addr
	for i := range byte(32) {
		addresses = append(addresses, netip.AddrFrom4([4]byte{i << 3}), netip.AddrFrom16([16]byte{i << 3}))
	}
	prefixes := rapid.Custom(func(t *rapid.T) netip.Prefix {
		return netip.PrefixFrom(rapid.SampledFrom(addresses).Draw(t, "address"), rapid.IntRange(0, 5).Draw(t, "bits")).Masked()
	})
	rapid.Check(t, func(t *rapid.T) {
		r := FirewallRule{
			Direction:      "egress",
			RemoteIPPrefix: rapid.OneOf(rapid.Just(netip.Prefix{}), prefixes).Draw(t, "peers"),
			Except:         rapid.SliceOfN(prefixes, 0, 4).Draw(t, "except"),
		}
		split := r.Split()
		for _, ip := range addresses {
			excepted := slices.ContainsFunc(r.Except, func(p netip.Prefix) bool { return p.Contains(ip) })
			isPeer := !excepted && (!r.RemoteIPPrefix.IsValid() || r.RemoteIPPrefix.Contains(ip))
			matches := 0
			for _, part := range split {
				if part.Family().Has(ip) && part.RemoteIPPrefix.Contains(ip) {
					matches++
				}
			}
			if matches > 1 || (matches == 1) != isPeer {
				t.Fatalf("%d rules match %s; it is a peer: %t", matches, ip, isPeer)
			}
		}
	})
}

func TestExceptionsDoNotMultiplyPortMasks(t *testing.T) {
	p := &FirewallPolicy{Rules: []FirewallRule{{
		Direction: "egress", Protocol: "UDP", PortRangeMin: new(int32(30000)), PortRangeMax: new(int32(32767)),
		Except: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("fd00::/64")},
	}}}
	const fiveInEachFamily = 10
	if sizes := Sizes(p); !slices.Contains(sizes, Size{"rules", "port masks", fiveInEachFamily, MaxSecurityGroupPortMasks}) {
		t.Errorf("got %v", sizes)
	}
}
