package relation_test

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/relation"
	"kvnet/model/relation/relationtest"
	"kvnet/model/state"
)

// reaches reports whether a scope includes a network. It and the functions below scan, and use no index.
func reaches(db state.Snapshot, scope relation.Scope, network string) bool {
	if scope.Reach != relation.BehindRouter && scope.Key == network {
		return true
	}
	for r := range db.Routers() {
		if slices.Contains(r.Internal, network) && (scope.Reach == relation.BehindRouter && scope.Key == r.Name ||
			scope.Reach == relation.RoutedFrom && slices.Contains(r.Internal, scope.Key)) {
			return true
		}
	}
	return false
}

func namesAddress(db state.Snapshot, o model.Object, e relation.Endpoint) bool {
	return slices.ContainsFunc(relation.AddressesNamedBy(o), func(a relation.NamedAddress) bool {
		return e.Prefix.Contains(a.Addr) && reaches(db, a.Scope, e.Network)
	})
}

func uses(db state.Snapshot, user, o model.Object) bool {
	if n, ok := o.(*model.Node); ok && relation.Names(user, model.Ref{Kind: model.KindSwitch, Key: n.IntegrationDPID().String()}) {
		return true
	}
	return relation.Names(user, model.RefOf(o)) ||
		slices.ContainsFunc(relation.EndpointsOf(db, o), func(e relation.Endpoint) bool { return namesAddress(db, user, e) })
}

func TestOfAndUsersAgree(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		site := relationtest.NewSite(t)
		site.DB = site.DB.Snapshot().Fork() // as a dry run has
		for range 5 {
			site.Write(t)
		}
		db := site.DB.Snapshot()
		objects := relationtest.Objects(db)
		for _, o := range append(objects, relationtest.Draw(t)) {
			want := map[model.Ref]bool{}
			for _, user := range objects {
				if model.RefOf(user) != model.RefOf(o) && uses(db, user, o) {
					want[model.RefOf(user)] = true
				}
			}
			users, got := relation.Users(db, o), map[model.Ref]bool{}
			for _, user := range users {
				got[model.RefOf(user)] = true
			}
			if !maps.Equal(got, want) || len(users) != len(want) {
				t.Fatalf("%s has the users %v, want %v", model.RefOf(o), got, want)
			}
		}
	})
}

func TestAPoolHasWhatNobodyHoldsOrNames(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		site := relationtest.NewSite(t)
		for range 5 {
			site.Write(t)
		}
		db := site.DB.Snapshot()
		for n := range db.Networks() {
			taken := func(ip netip.Addr) bool {
				return ip.IsValid() && (len(slices.Collect(db.AddressHolders(n.ID, ip))) > 0 ||
					slices.ContainsFunc(relationtest.Objects(db), func(o model.Object) bool {
						return namesAddress(db, o, relation.Endpoint{Network: n.ID, Prefix: netip.PrefixFrom(ip, ip.BitLen())})
					}))
			}
			var got, want []netip.Addr
			for ip := n.IPPool.Start; ip.Compare(n.IPPool.End) <= 0; ip = ip.Next() {
				if !taken(ip) && !taken(model.WithIPv4(n.CIDR6, ip)) {
					want = append(want, ip)
				}
			}
			pool := decide.AddressPoolOf(db.View, n)
			free := pool.Free()
			for ip, ok := pool.Next(0); ok; ip, ok = pool.Next(0) {
				got = append(got, ip)
				pool.Use(ip)
			}
			if !slices.Equal(got, want) || free != uint64(len(want)) {
				t.Fatalf("network %s has %d free addresses, %v, want %v", n.ID, free, got, want)
			}
		}
	})
}

// ownAddresses are the fields whose address is the object's own, or no host's.
var ownAddresses = []string{
	"Node.ManagementIP", "Node.DataIP", "APIConfig.IPAddress", "APIConfig.ControllerIP",
	"Network.GatewayIP", "Network.GatewayIP6", "Network.IPPool.Start", "Network.IPPool.End", "Network.FloatingPool.Start", "Network.FloatingPool.End",
	"Router.External.IP6", "Port.IP", "Port.IP6", "FloatingIP.FloatingIP", "LoadBalancer.VIP", "LoadBalancer.VIP6",
}

// fill gives each address in a value another one, and records its field.
func fill(v reflect.Value, path string, fields map[netip.Addr]string) {
	switch {
	case v.Type() == reflect.TypeFor[netip.Addr]():
		ip := netip.AddrFrom4([4]byte{10, 0, 0, byte(len(fields))})
		v.Set(reflect.ValueOf(ip))
		fields[ip] = path
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), path, fields)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), path, fields)
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				fill(value, path+"."+field.Name, fields)
			}
		}
	}
}

func TestEachAddressOfAnObjectIsItsOwnOrANamedOne(t *testing.T) {
	t.Parallel()
	for _, kind := range model.WantedKinds {
		o, fields := model.New(kind), map[netip.Addr]string{}
		v := reflect.ValueOf(o).Elem()
		fill(v, v.Type().Name(), fields)
		for _, a := range relation.AddressesNamedBy(o) {
			delete(fields, a.Addr)
		}
		for _, field := range fields {
			if !slices.Contains(ownAddresses, field) {
				t.Errorf("%s is neither in AddressesNamedBy nor in ownAddresses", field)
			}
		}
	}
}

func TestATenantsNextHopsUseUpNoPoolOfItsExternalNetwork(t *testing.T) {
	t.Parallel()
	ip := netip.MustParseAddr
	pool := model.IPPool{Start: ip("198.18.0.2"), End: ip("198.18.0.2")}
	out := &model.Network{ID: "out", Type: model.NetworkFLAT, CIDR: "192.0.2.0/24", FloatingPool: pool}
	neighbour := &model.Network{ID: "neighbour", Type: model.NetworkFLAT, CIDR: "198.18.0.0/24", IPPool: pool}
	db := state.New()
	if err := db.Replace(1, []model.Object{
		out, neighbour, &model.Network{ID: "red/app", Type: model.NetworkVXLAN, CIDR: "198.18.0.0/24"},
		&model.Router{Name: "red/edge", Internal: []string{"red/app"}, External: &model.External{NetworkID: "out"}, Routes: []model.Route{{Nexthop: pool.Start}}},
	}); err != nil {
		t.Fatal(err)
	}
	view := db.Snapshot().View
	if floating, other := decide.FloatingPoolOf(view, out).Free(), decide.AddressPoolOf(view, neighbour).Free(); floating != 1 || other != 1 {
		t.Errorf("the floating pool has %d free addresses, and the other network %d", floating, other)
	}
}

func TestDependentsEndAtTheFirstPeer(t *testing.T) {
	t.Parallel()
	router := func(name string, peers ...string) *model.Router {
		r := &model.Router{Name: name, Internal: []string{name}}
		for _, peer := range peers {
			r.Peerings = append(r.Peerings, model.Peering{Router: peer})
		}
		return r
	}
	red, db := router("red", "hub"), state.New()
	if err := db.Replace(1, []model.Object{red, router("hub", "red", "blue"), router("blue", "hub")}); err != nil {
		t.Fatal(err)
	}
	for _, o := range []model.Object{red, &model.Network{ID: "red"}} {
		var names []string
		for _, dependent := range relation.Dependents(db.Snapshot(), o) {
			names = append(names, dependent.Key())
		}
		if !slices.Contains(names, "hub") || slices.Contains(names, "blue") {
			t.Errorf("%s has the dependents %v", model.RefOf(o), names)
		}
	}
}
