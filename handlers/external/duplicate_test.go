package external_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/external"
	"kvnet/handlers/internal/handlertest"
)

func TestOnlyOneRouterUsesAnIPv6AddressThatTheIPv4HolderLeavesFree(t *testing.T) {
	l := handlertest.NewCloud(t, external.New())
	for id, prefix := range map[string]string{"ext-net": "2001:db8::/64", "net1": "fd00:1::/64", "net2": "fd00:2::/64"} {
		n := *l.DB.Snapshot().Network(id)
		n.CIDR6 = netip.MustParsePrefix(prefix)
		l.Put(&n)
	}
	for i, name := range []string{"r2", "r3"} { // both have the IPv4 address of r1, which does not route IPv6
		r := handlertest.Router(name, "net2")
		r.MAC[4], r.RouteExternal6 = byte(i+1), true
		l.Put(r)
		l.Complete(name, "gw1", uint16(i+2))
	}
	want(l, "a1 table=91,", "ipv6")
	if got := l.Lines("external/router/r3/ipv6"); len(got) != 1 || !strings.Contains(got[0], "because the older router r2 has 2001:db8::ac10:64") {
		t.Errorf("the youngest router has\n\t%s", strings.Join(got, "\n\t"))
	}
}

func TestARouterLeavesTheIPv6GatewayOfItsExternalNetworkToTheRouterThatServesIt(t *testing.T) {
	l := handlertest.NewCloud(t, external.New())
	for id, prefix := range map[string]string{"ext-net": "2001:db8::/64", "net1": "fd00:1::/64"} {
		n := *l.DB.Snapshot().Network(id)
		n.CIDR6 = netip.MustParsePrefix(prefix)
		l.Put(&n)
	}
	r := *l.DB.Snapshot().Router("r1")
	outside := *r.External
	outside.IP6 = netip.MustParseAddr("2001:db8::1")
	r.External = &outside
	r.RouteExternal6 = true
	l.Put(&r)
	want(l, "a1 table=31,", "nd_target=2001:db8::1,")

	both := r
	both.Internal = []string{"net1", "ext-net"}
	l.Put(&both)
	if got := l.Lines("external/router/r1/ipv6"); len(got) != 1 || !strings.Contains(got[0], "2001:db8::1 is the gateway of its external network") {
		t.Errorf("the router has\n\t%s", strings.Join(got, "\n\t"))
	}
}
