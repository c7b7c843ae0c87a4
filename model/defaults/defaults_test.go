package defaults_test

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/defaults"
)

func TestASubnetIsCompletedOrRefused(t *testing.T) {
	t.Parallel()
	ip := func(s string) netip.Addr {
		a, _ := netip.ParseAddr(s) // empty: not given
		return a
	}
	for _, c := range []struct{ cidr, gateway, start, end, want string }{
		{"10.10.0.0/24", "", "", "", "10.10.0.1 {10.10.0.2 10.10.0.254} 1450"},
		{"10.0.0.0/8", "10.255.255.254", "", "", "10.255.255.254 {10.0.0.1 10.255.255.253} 1450"},
		{"10.0.0.4/30", "", "", "", "10.0.0.5 {10.0.0.6 10.0.0.6} 1450"},
		{"10.0.0.0/24", "10.0.0.9", "10.0.0.20", "10.0.0.30", "10.0.0.9 {10.0.0.20 10.0.0.30} 1450"},
		{"", "", "", "", "cidr is missing"},
		{"10.0.0.1/24", "", "", "", "cidr 10.0.0.1/24 has host bits: write 10.0.0.0/24"},
		{"10.0.0.0/31", "", "", "", "cidr 10.0.0.0/31 is not an IPv4 prefix of 8 to 30 bits"},
		{"fd00::/16", "", "", "", "cidr fd00::/16 is not an IPv4 prefix of 8 to 30 bits"},
		{"239.1.0.0/16", "", "", "", "cidr 239.1.0.0/16 is not a range of unicast addresses"},
		{"10.0.0.0/24", "10.0.0.255", "", "", "gateway 10.0.0.255 is not a host address of 10.0.0.0/24"},
		{"10.0.0.0/24", "", "10.0.0.9", "10.0.1.9", "pool 10.0.0.9 to 10.0.1.9 is not within the host addresses of 10.0.0.0/24"},
		{"10.0.0.0/24", "", "10.0.0.9", "10.0.0.8", "pool starts at 10.0.0.9, after its end 10.0.0.8"},
	} {
		cidr, _ := netip.ParsePrefix(c.cidr) // empty: not given
		n, err := defaults.TunnelNetwork("a/b", defaults.Subnet{
			CIDR: cidr, Gateway: ip(c.gateway), Pool: model.IPPool{Start: ip(c.start), End: ip(c.end)},
		})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(n.GatewayIP, n.IPPool, n.MTU)
		}
		if got != c.want {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func TestARouterUsesTheGatewayOfItsExternalNetwork(t *testing.T) {
	t.Parallel()
	n, err := defaults.ProviderNetwork("outside", "uplink", 7, defaults.Subnet{CIDR: netip.MustParsePrefix("192.0.2.0/24")})
	if err != nil || n.VLAN() != 7 || n.MTU != 1500 {
		t.Fatalf("%+v, %v", n, err)
	}
	if r := defaults.Router("a/r", nil, n); !r.EnableSNAT || r.External.NetworkID != "outside" || r.Peer.IP.String() != "192.0.2.1" {
		t.Errorf("%+v", r)
	}
}
