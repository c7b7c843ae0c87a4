package bgp

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"kvnet/model"
	"kvnet/model/state"
)

var (
	addr   = netip.MustParseAddr
	prefix = netip.MustParsePrefix
)

// testState is a state whose objects get revisions as in a store.
type testState struct {
	*state.DB
	t        rapid.TB
	revision int64
}

func newTestState(t rapid.TB, objects ...model.Object) *testState {
	s := &testState{DB: state.New(), t: t}
	s.put(objects...)
	return s
}

func (s *testState) put(objects ...model.Object) {
	for _, o := range objects {
		*o.Revisions() = model.Meta{Created: s.revision + 1, Modified: s.revision + 1}
		if old := s.Snapshot().Get(o.Kind(), o.Key()); old != nil {
			o.Revisions().Created = old.Revisions().Created
		}
		if status, ok := o.(*model.RouterStatus); ok && s.Snapshot().Router(status.Name) != nil {
			status.Life = s.Snapshot().Router(status.Name).Created
		}
		s.apply(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
	}
}

func (s *testState) remove(kind model.Kind, key string) { s.apply(state.Event{Kind: kind, Key: key}) }

func (s *testState) apply(e state.Event) {
	s.revision++
	if err := s.Apply(s.revision, []state.Event{e}); err != nil {
		s.t.Fatal(err)
	}
}

func externalNetwork(id string) *model.Network {
	return &model.Network{ID: id, Type: model.NetworkFLAT, CIDR: "203.0.113.0/24", CIDR6: prefix("2001:db8::/64"),
		FloatingPool: model.IPPool{Start: addr("198.18.0.1"), End: addr("198.18.0.9")}}
}

// tenant has a dual-stack network and a VM behind a router, which routes both prefixes.
type tenant struct {
	network  *model.Network
	router   *model.Router
	status   *model.RouterStatus
	port     *model.Port
	floating *model.FloatingIP
}

func newTenant(n byte, external string) tenant {
	name := fmt.Sprint("t", n)
	network := &model.Network{ID: name, Type: model.NetworkVXLAN, CIDR: fmt.Sprintf("10.0.%d.0/24", n), CIDR6: prefix(fmt.Sprintf("2001:db8:%d::/64", n))}
	vm := netip.AddrFrom4([4]byte{10, 0, n, 10})
	return tenant{
		network: network,
		router: &model.Router{Name: name, Internal: []string{name}, EnableSNAT: true, RouteExternal: true, RouteExternal6: true,
			External: &model.External{NetworkID: external, IPText: fmt.Sprint("203.0.113.", n)}},
		status:   &model.RouterStatus{Name: name, Routed: []netip.Prefix{network.Prefix(), network.CIDR6}},
		port:     &model.Port{VMName: name, NetworkID: name, MAC: model.MAC{2, 0, 0, 0, 0, n}, IP: vm},
		floating: &model.FloatingIP{ID: name, RouterName: name, FloatingIP: netip.AddrFrom4([4]byte{198, 18, 0, n}), VMName: &name, FixedIP: vm},
	}
}

func (x tenant) objects() []model.Object {
	return []model.Object{x.network, x.router, x.status, x.port, x.floating}
}

// routes are next hops by destination.
type routes map[netip.Prefix]netip.Addr

func (r routes) apply(changes routeChanges) routes {
	for _, route := range changes.announce {
		r[route.Destination] = route.Nexthop
	}
	for _, p := range changes.withdraw {
		delete(r, p)
	}
	return r
}

func allRoutes(db state.View, networks ...string) routes {
	_, all := newRouteTable(db, networks)
	return routes{}.apply(all)
}

func TestOnlyGrantedRoutesThatLeadToTheirOwnerAreAnnounced(t *testing.T) {
	const (
		routed4  = "10.0.1.0/24:203.0.113.1"
		routed6  = "2001:db8:1::/64:2001:db8::cb00:7101"
		floating = "198.18.0.1/32:203.0.113.1"
		prefixes = routed4 + " " + routed6
		all      = routed4 + " " + floating + " " + routed6
	)
	ofTeam := model.Origin{Kind: "FloatingIP.kvnet.io", Namespace: "red"}
	for name, c := range map[string]struct {
		change func(*model.Network, tenant)
		want   string
	}{
		"all granted":                   {func(*model.Network, tenant) {}, all},
		"a grant for one family":        {func(n *model.Network, _ tenant) { n.RoutedPrefixes = []netip.Prefix{prefix("10.0.0.0/8")} }, routed4 + " " + floating},
		"a team without routedPrefixes": {func(_ *model.Network, x tenant) { x.router.Origin.Kind = "Router.kvnet.io" }, floating},
		"outside the pool":              {func(n *model.Network, _ tenant) { n.FloatingPool.Start = addr("198.18.0.2") }, prefixes},
		"an administrator without pool": {func(n *model.Network, _ tenant) { n.FloatingPool = model.IPPool{} }, all},
		"a team without pool": {func(n *model.Network, x tenant) {
			n.FloatingPool = model.IPPool{}
			x.floating.Origin = ofTeam
		}, prefixes},
		"an address on the link":   {func(_ *model.Network, x tenant) { x.floating.FloatingIP = addr("203.0.113.99") }, prefixes},
		"a floating IP without VM": {func(_ *model.Network, x tenant) { x.floating.VMName = nil }, prefixes},
		"a next hop that does not respond": {func(_ *model.Network, x tenant) {
			x.router.EnableSNAT = false
			x.router.RouteExternal = false
		}, routed6},
		"another external network": {func(_ *model.Network, x tenant) { x.router.External.NetworkID = "other" }, ""},
		"the node egress":          {func(n *model.Network, _ tenant) { n.PhysicalNetwork = model.NodeEgress }, ""},
	} {
		external := externalNetwork("kvnet.io/outside")
		x := newTenant(1, external.ID)
		c.change(external, x)
		s := newTestState(t, append(x.objects(), external, externalNetwork("other"))...)
		if got := fmt.Sprint(allRoutes(s.Snapshot().View, "outside")); got != "map["+c.want+"]" {
			t.Errorf("%s: the routes are %s, want %s", name, got, c.want)
		}
	}
}

func TestANewerObjectTakesNoTraffic(t *testing.T) {
	older := newTenant(2, "a")
	s := newTestState(t, append(older.objects(), externalNetwork("a"), externalNetwork("b"))...)
	want := allRoutes(s.Snapshot().View, "a", "b")

	sameNextHop := newTenant(3, "a")
	sameNextHop.router.External.IPText = older.router.External.IPText
	sameAddress := newTenant(1, "b")
	sameAddress.router.RouteExternal = false
	sameAddress.router.RouteExternal6 = false
	sameAddress.floating.FloatingIP = older.floating.FloatingIP
	s.put(append(sameNextHop.objects(), sameAddress.objects()...)...)
	if got := allRoutes(s.Snapshot().View, "a", "b"); len(want) != 3 || !maps.Equal(got, want) {
		t.Errorf("the routes are %v, want %v", got, want)
	}
}

func drawObject(t *rapid.T) model.Object {
	networks := rapid.SampledFrom([]string{"a", "b", "other"})
	number := rapid.ByteRange(1, 3)
	external := externalNetwork(networks.Draw(t, "network"))
	external.FloatingPool.Start = netip.AddrFrom4([4]byte{198, 18, 0, number.Draw(t, "pool")})
	x := newTenant(number.Draw(t, "tenant"), external.ID)
	other := newTenant(number.Draw(t, "other"), external.ID)
	x.router.External = other.router.External
	x.router.RouteExternal = rapid.Bool().Draw(t, "routeExternal")
	x.floating.FloatingIP = other.floating.FloatingIP
	return rapid.SampledFrom(append(x.objects(), external)).Draw(t, "object")
}

func TestUpdatesLeadToTheRoutesOfAFreshStart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newTestState(t, externalNetwork("a"), externalNetwork("b"))
		for n := range byte(3) {
			s.put(newTenant(n+1, "a").objects()...)
		}
		changes, db := s.Subscribe()
		defer changes.Close()
		table, all := newRouteTable(db.View, model.BGPNetworks{"a", "b"})
		announced := routes{}.apply(all)
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) { s.put(drawObject(t)) },
			"remove": func(t *rapid.T) {
				o := drawObject(t)
				s.remove(o.Kind(), o.Key())
			},
			"update": func(t *rapid.T) {
				db, changed := changes.Take()
				announced.apply(table.update(db.View, changed))
				want := allRoutes(db.View, "a", "b")
				if !maps.Equal(announced, want) || table.count[model.IPv4]+table.count[model.IPv6] != len(want) || len(table.claims) != len(want) {
					t.Fatalf("the routes are %v, counted as %v, want %v", announced, table.count, want)
				}
			},
		})
	})
}
