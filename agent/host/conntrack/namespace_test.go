package conntrack

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/agent/host/filter"
	"kvnet/agentapi"
)

func TestOnlyLargeNamespacesOfANearlyFullTableAreBlocked(t *testing.T) {
	namespaces := Namespaces{"red": {Zones: []uint16{0}}, "blue": {Zones: []uint16{1}}}
	for _, c := range []struct {
		red, blue, host uint32
		want            string
	}{
		{799, 0, 0, ""},
		{800, 0, 0, "red"},
		{600, 299, 0, "red"},
		{600, 300, 0, "blue red"},
		{800, 50, 60, "red"},
		{100, 20, 700, ""},
		{995, 5, 10, "red"},
	} {
		got := namespaces.Block(Usage{c.red + c.blue + c.host, 1000}, func(n agentapi.Namespace) uint32 { return []uint32{c.red, c.blue}[n.Zones[0]] })
		if strings.Join(got.Names, " ") != c.want || len(got.Zones) != len(got.Names) {
			t.Errorf("%+v: %+v are blocked", c, got)
		}
	}
}

func TestTheNodeEgressBlocksEvenTheIdleRoutersOfABlockedNamespace(t *testing.T) {
	router := netip.MustParseAddr("169.254.192.10")
	blocked := Namespaces{"red": {EgressRouters: []netip.Addr{router}}}.Block(Usage{800, 1000}, func(agentapi.Namespace) uint32 { return 800 })
	usage := newEgressUsage(Egress{})
	usage.block(blocked.routers)
	if got := usage.exhausted(); !slices.Equal(got, []filter.Exhausted{{Router: router}}) {
		t.Errorf("%v are blocked", got)
	}
}
