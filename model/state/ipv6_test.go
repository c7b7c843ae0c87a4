package state_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestTheIPv6View(t *testing.T) {
	ip, prefix := netip.MustParseAddr, netip.MustParsePrefix
	port := func(n byte, network, ip4 string) *model.Port {
		return &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, n}, NetworkID: network, IP: ip(ip4)}
	}
	chosen, squatter := port(2, "dual", "10.0.0.6"), port(3, "dual", "10.0.0.7")
	chosen.IP6, squatter.IP6 = ip("fd00::6"), ip("fd00::a00:5")
	squatter.Created, chosen.Created = -1, -1
	lb := &model.LoadBalancer{Name: "lb", NetworkID: "dual", VIP: ip("10.0.0.100"), VIP6: model.DerivedVIP6, Members: []netip.Addr{ip("10.0.0.5"), ip("10.0.0.6")}}
	store := state.New()
	if err := store.Replace(1, []model.Object{
		&model.Network{ID: "dual", CIDR: "10.0.0.0/24", CIDR6: prefix("fd00::/64")},
		&model.Network{ID: "single", CIDR: "10.1.0.0/24"},
		&model.Network{ID: "lan", CIDR: "10.2.0.0/24", CIDR6: prefix("fd02::/64"), IPv6Mode: model.ModeExternal},
		&model.Network{ID: "out", CIDR: "192.0.2.0/24", CIDR6: prefix("2001:db8::/64")},
		port(1, "dual", "10.0.0.5"), chosen, squatter, port(4, "single", "10.1.0.5"), port(5, "lan", "10.2.0.5"), lb,
		&model.LoadBalancer{Name: "lb4", NetworkID: "dual", VIP: ip("10.0.0.101")},
		&model.Router{Name: "r", Internal: []string{"dual", "lan", "single"}, EnableSNAT: true, RouteExternal6: true,
			External: &model.External{NetworkID: "out", IPText: "192.0.2.9"}},
		&model.Router{Name: "r4", Internal: []string{"single"}},
	}); err != nil {
		t.Fatal(err)
	}
	db4 := store.Snapshot().View
	db := db4.In(model.IPv6)
	holder := func(network, address string) any {
		if p := db.PortByAddress(network, ip(address)); p != nil {
			return p.MAC[5]
		}
		return "none"
	}
	r := db.Router("r")
	for want, got := range map[string]any{
		"without IPv6: [true true true true]": []bool{db.Network("single") == nil, db.Port(model.MAC{2, 0, 0, 0, 0, 4}) == nil, db.Router("r4") == nil, db.LoadBalancer("lb4") == nil},
		"network: [fd00::/64 fd00::1]":        []any{db.Network("dual").Prefix(), db.Network("dual").GatewayIP},
		"holders: [1 2 none 5 none]": []any{holder("dual", "fd00::a00:5"), holder("dual", "fd00::6"), holder("dual", "fd00::a00:6"),
			holder("lan", "fd02::ff:fe00:5"), holder("dual", "fd00::ff:fe00:5")},
		"router: [[dual] false true 2001:db8::c000:209 2001:db8::1]": []any{r.Internal, r.EnableSNAT, r.RouteExternal, r.SNATIP(), r.Peer.IP},
		"by its address: r": db.RouterBySNAT("out", r.SNATIP()).Name,
		"by VIP: [lb]":      slices.Collect(db.LoadBalancersByVIP(ip("fd00::a00:64"))),
		"members: [10.0.0.5 10.0.0.6 fd00::6 fd00::a00:5]": db4.WithAllMembers(lb).Members,
		"listed as: [10.0.0.6 invalid IP]":                 []netip.Addr{db.ListedAs(lb, ip("fd00::6")), db.ListedAs(lb, ip("fd00::a00:6"))},
		"stored: [10.0.0.100 10.0.0.0/24]":                 []any{db4.LoadBalancer("lb").VIP, db4.Network("dual").CIDR},
	} {
		if _, value, _ := strings.Cut(want, ": "); fmt.Sprint(got) != value {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
