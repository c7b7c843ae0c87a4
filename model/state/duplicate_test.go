package state_test

import (
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

// An IPv6 address that is derived from an IPv4 one has a holder even if the holder of the IPv4 address does not use it.
// Without one, all who derive it would use it.
func TestADerivedIPv6AddressAlwaysHasOneHolder(t *testing.T) {
	ip4, derived, other := netip.MustParseAddr("10.0.0.5"), netip.MustParseAddr("fd00::a00:5"), netip.MustParseAddr("fd00::99")
	type claim struct{ ip4, ip6 netip.Addr }
	derives, hasAnother, isGiven := claim{ip4: ip4}, claim{ip4, other}, claim{ip4.Next(), derived}
	for name, c := range map[string]struct {
		byAge  []claim
		holder int
	}{
		"the oldest derives it":                 {[]claim{derives, derives}, 0},
		"the IPv4 holder wins over a given one": {[]claim{isGiven, derives}, 1},
		"the IPv4 holder has another":           {[]claim{hasAnother, derives, derives}, 1},
		"a given one wins over a duplicate":     {[]claim{hasAnother, derives, isGiven}, 2},
	} {
		objects := []model.Object{&model.Network{ID: "net", CIDR: "10.0.0.0/24", CIDR6: netip.MustParsePrefix("fd00::/64")}}
		for i, x := range c.byAge {
			age, mac := model.Meta{Created: int64(i + 1)}, model.MAC{2, 0, 0, 0, 0, byte(9 - i)}
			objects = append(objects, &model.Port{Meta: age, MAC: mac, NetworkID: "net", IP: x.ip4, IP6: x.ip6}, &model.Router{
				Meta: age, Name: mac.String(), Internal: []string{"net"}, RouteExternal6: true,
				External: &model.External{NetworkID: "net", IPText: x.ip4.String(), IP6: x.ip6},
			})
		}
		store := state.New()
		if err := store.Replace(9, objects); err != nil {
			t.Fatal(err)
		}
		db, want := store.Snapshot().In(model.IPv6), int64(c.holder+1)
		if p := db.PortByAddress("net", derived); p == nil || p.Created != want {
			t.Errorf("%s: the port is %+v, want that of revision %d", name, p, want)
		}
		if r := db.RouterBySNAT("net", derived); r == nil || r.Created != want {
			t.Errorf("%s: the router is %+v, want that of revision %d", name, r, want)
		}
	}
}
