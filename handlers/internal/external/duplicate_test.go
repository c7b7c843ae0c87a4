package external_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/internal/external"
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
