package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/internal/test/testsample"
	"kvnet/model"
	"kvnet/model/state"
)

// planned returns the transaction that a server with the tables db makes of some changes.
func (f *fixture) planned(db state.Snapshot, changes ...Change) *plan {
	f.t.Helper()
	p := f.newPlan()
	p.db = db
	if _, err := f.planChanges(ctx(f.t), p, nil, slices.Clone(changes)); err != nil {
		f.t.Fatal(err)
	}
	return p
}

func addr(text string) netip.Addr {
	ip, _ := netip.ParseAddr(text) // the zero value for ""
	return ip
}

// edited changes an object, and returns it.
func edited[T model.Object](o T, edit func(T)) T {
	edit(o)
	return o
}

// subnet is a tunnel network with IPv6 if wire is a segment id, and else a FLAT one.
func subnet(id, wire, prefix string) *model.Network {
	n := &model.Network{ID: id, Name: id, Type: model.NetworkFLAT, PhysicalNetwork: wire, MTU: 1450, CIDR: prefix + ".0/24", GatewayIP: addr(prefix + ".1")}
	if wire[0] <= '9' {
		n.Type, n.PhysicalNetwork, n.SegmentID, n.CIDR6 = model.NetworkVXLAN, "", wire, netip.MustParsePrefix("fd00::/64")
	}
	return n
}

func portAt(n int, network, ip string) *model.Port {
	return &model.Port{MAC: model.MAC{2, 0, 0, 0, byte(n >> 8), byte(n)}, VMName: fmt.Sprint("vm", n), NetworkID: network, IP: addr(ip)}
}

func allowing(p *model.Port, n int) *model.Port {
	p.AllowedMACs = []model.MAC{portAt(n, "", "").MAC}
	return p
}

func routerOf(name, external, ip string, internal ...string) *model.Router {
	r := &model.Router{Name: name, Internal: internal}
	if external != "" {
		r.External = &model.External{NetworkID: external, IPText: ip}
	}
	return r
}

func floating(id, router, network, ip, fixed string) *model.FloatingIP {
	return &model.FloatingIP{ID: id, RouterName: router, NetworkName: network, FloatingIP: addr(ip), FixedIP: addr(fixed)}
}

func sharing(id, fixed string) *model.FloatingIP {
	return edited(floating(id, "red", "out", "192.0.2.20", fixed), func(f *model.FloatingIP) { f.ShareAddress = true })
}

func balancer(name, network, vip string, port int32) *model.LoadBalancer {
	return &model.LoadBalancer{Name: name, NetworkID: network, VIP: addr(vip), Rules: []model.LoadBalancerRule{
		{Protocol: model.ProtocolTCP, PortRangeMin: &port, PortRangeMax: &port},
	}}
}

func site() []model.Object {
	return []model.Object{
		subnet("out", "lan", "192.0.2"), subnet("far", "wan", "192.0.2"),
		edited(subnet("office", "lan", "192.0.2"), func(n *model.Network) { n.GatewayIP = addr("192.0.2.254") }),
		subnet("red", "1", "10.0.0"), subnet("free", "2", "10.9.0"),
		routerOf("red", "out", "192.0.2.2", "red"), routerOf("far", "far", "192.0.2.4"),
	}
}

type objects = []model.Object

// rivalWrites are pairs of writes of which either is fine beside site and more, but that make a duplicate together.
func rivalWrites() map[string]struct {
	more objects
	a, b model.Object
} {
	ip6 := func(p *model.Port, ip string) *model.Port { p.IP6 = addr(ip); return p }
	vip6 := func(l *model.LoadBalancer) *model.LoadBalancer { l.VIP6 = addr("fd00::20"); return l }
	toVM := func(f *model.FloatingIP) *model.FloatingIP { f.VMName = new("vm1"); return f }
	mode := func(m model.IPv6Mode) *model.Network {
		return edited(subnet("red", "1", "10.0.0"), func(n *model.Network) { n.IPv6Mode = m })
	}
	vlan := func(id, wire, tag string) *model.Network {
		return edited(subnet(id, wire, "10.1.0"), func(n *model.Network) { n.Type, n.SegmentID = model.NetworkVLAN, tag })
	}
	farOnLAN, web := subnet("far", "lan", "192.0.2"), balancer("web", "red", "10.0.0.20", 80)
	return map[string]struct {
		more objects
		a, b model.Object
	}{
		"an address":                   {nil, portAt(1, "red", "10.0.0.5"), balancer("l", "red", "10.0.0.5", 80)},
		"an address of a LAN":          {nil, portAt(1, "office", "192.0.2.5"), floating("f", "red", "out", "192.0.2.5", "")},
		"an address outside the cidrs": {nil, portAt(1, "office", "198.18.0.5"), floating("f", "red", "out", "198.18.0.5", "")},
		"a next hop": {nil, floating("f", "red", "out", "192.0.2.5", ""),
			edited(routerOf("r", "out", "192.0.2.6"), func(r *model.Router) { r.Peer = &model.PeerRouter{IP: addr("192.0.2.5")} })},
		"an allowed address": {nil, portAt(1, "out", "192.0.2.5"),
			edited(portAt(2, "office", ""), func(p *model.Port) { p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.5/32")} })},

		"an IPv6 address":          {nil, ip6(portAt(1, "red", "10.0.0.5"), "fd00::1:0:0:7"), ip6(portAt(2, "red", "10.0.0.6"), "fd00::1:0:0:7")},
		"a derived IPv6 address":   {nil, portAt(1, "red", "10.0.0.5"), ip6(portAt(2, "red", "10.0.0.6"), "fd00::a00:5")},
		"an address from SLAAC":    {nil, portAt(1, "red", ""), ip6(portAt(2, "red", "10.0.0.6"), "fd00::ff:fe00:1")},
		"an IPv6 mode, and a port": {objects{ip6(portAt(2, "red", "10.0.0.6"), "fd00::ff:fe00:1")}, mode(model.ModeSLAAC), portAt(1, "red", "10.0.0.5")},

		"a port's MAC":   {nil, portAt(1, "red", "10.0.0.5"), allowing(portAt(2, "free", "10.9.0.5"), 1)},
		"an allowed MAC": {nil, allowing(portAt(1, "out", ""), 9), allowing(portAt(2, "office", ""), 9)},
		"a router's MAC": {nil, allowing(portAt(1, "red", ""), 9), &model.Router{Name: "r", MAC: portAt(9, "", "").MAC}},

		"a segment id":     {nil, subnet("red", "7", "10.0.0"), subnet("free", "7", "10.9.0")},
		"a VLAN":           {objects{vlan("a", "lan", "1"), vlan("b", "wan", "2")}, vlan("a", "lan", "2"), vlan("b", "lan", "2")},
		"a network":        {nil, routerOf("a", "", "", "free"), routerOf("b", "", "", "free")},
		"a VM":             {nil, toVM(floating("a", "red", "out", "192.0.2.5", "10.0.0.5")), toVM(floating("b", "red", "out", "192.0.2.6", "10.0.0.5"))},
		"a port of a VIP":  {nil, web, balancer("www", "red", "10.0.0.20", 80)},
		"a port of a VIP6": {objects{balancer("old", "red", "10.0.0.21", 80)}, vip6(balancer("old", "red", "10.0.0.21", 80)), vip6(balancer("new", "red", "10.0.0.22", 80))},

		"a gateway, and a port":        {nil, routerOf("r", "", "", "free"), portAt(1, "free", "10.9.0.1")},
		"an IPv6 gateway, and a port":  {nil, routerOf("r", "", "", "free"), ip6(portAt(1, "free", "10.9.0.5"), "fd00::1")},
		"a gateway, and a LAN's port":  {nil, routerOf("r", "", "", "office"), portAt(1, "out", "192.0.2.254")},
		"a gateway, and the upstream":  {nil, routerOf("r", "", "", "office"), subnet("office", "lan", "192.0.2")},
		"a gateway that moves":         {nil, edited(subnet("red", "1", "10.0.0"), func(n *model.Network) { n.GatewayIP = addr("10.0.0.5") }), portAt(1, "red", "10.0.0.5")},
		"a wire, and a port on it":     {objects{portAt(1, "far", "192.0.2.5")}, farOnLAN, portAt(2, "office", "192.0.2.5")},
		"a wire, and a port with it":   {objects{portAt(2, "office", "192.0.2.5")}, farOnLAN, portAt(1, "far", "192.0.2.5")},
		"a wire, and an allowed MAC":   {objects{allowing(portAt(2, "office", ""), 9)}, farOnLAN, allowing(portAt(1, "far", ""), 9)},
		"a router, and a floating IP":  {objects{floating("a", "far", "far", "192.0.2.5", "")}, routerOf("far", "out", "192.0.2.4"), floating("b", "red", "out", "192.0.2.5", "")},
		"a router, and its own":        {objects{floating("b", "red", "out", "192.0.2.5", "")}, routerOf("far", "out", "192.0.2.4"), floating("a", "far", "far", "192.0.2.5", "")},
		"two sharers of an address":    {objects{web, balancer("www", "red", "10.0.0.21", 80)}, sharing("a", "10.0.0.20"), sharing("b", "10.0.0.21")},
		"a sharer, and its balancer":   {objects{web, sharing("a", "10.0.0.20")}, sharing("b", "10.0.0.21"), balancer("www", "red", "10.0.0.21", 80)},
		"a sharer, and the other rule": {objects{web, sharing("b", "10.0.0.21")}, sharing("a", "10.0.0.20"), balancer("www", "red", "10.0.0.21", 80)},
		"a router, and a shared port": {objects{web, sharing("a", "10.0.0.20"), sharing("b", "10.9.0.20")},
			routerOf("red", "out", "192.0.2.2", "red", "free"), balancer("www", "free", "10.9.0.20", 80)},
	}
}

// writing returns the change that stores an object.
func writing(db state.Snapshot, o model.Object) Change {
	return Change{Write: Write{Old: db.Get(o.Kind(), o.Key()), New: o}}
}

func (f *fixture) commitAll(all ...model.Object) state.Snapshot {
	f.t.Helper()
	var changes []Change
	for _, o := range all {
		changes = append(changes, writing(f.db.Snapshot(), o))
	}
	_, revision, err := f.Commit(ctx(f.t), changes)
	return f.at(revision, err)
}

// reset leaves only some objects in the store. With claims false, it has no claim either, like that of the first release.
func (f *fixture) reset(claims bool, all ...model.Object) state.Snapshot {
	f.t.Helper()
	deleteUnder := func(prefixes ...string) state.Snapshot {
		for _, p := range prefixes {
			if _, err := f.client.Delete(ctx(f.t), p, clientv3.WithPrefix()); err != nil {
				f.t.Fatal(err)
			}
		}
		return f.at(f.revision(ctx(f.t)))
	}
	deleteUnder(refPrefix, kindPrefix(model.KindNetwork), kindPrefix(model.KindRouter), kindPrefix(model.KindPort),
		kindPrefix(model.KindFloatingIP), kindPrefix(model.KindLoadBalancer))
	if db := f.commitAll(all...); claims {
		return db
	}
	return deleteUnder(refPrefix)
}

// twoServers opens two stores of an external etcd that allows 128 operations.
func twoServers(t *testing.T) (*fixture, *fixture) {
	c := Config{Endpoints: []string{external(t, withoutFsync)}, Logger: testLog(t)}
	return open(t, c), open(t, c)
}

// The second server has planned its write before the first one's is stored.
func TestOfTwoWritesThatMakeADuplicateTheSecondIsRefused(t *testing.T) {
	t.Parallel()
	f, g := twoServers(t)
	for name, c := range rivalWrites() {
		for i, pair := range [][2]model.Object{{c.a, c.b}, {c.b, c.a}, {c.a, c.b}, {c.b, c.a}} {
			claims := i < 2
			db := g.at(f.reset(claims, append(site(), c.more...)...).Revision(), nil)
			second := writing(db, pair[1])
			racing := g.planned(db, second)
			f.commitAll(pair[0])
			if _, err := g.commit(ctx(t), racing, clientWrite); !errors.As(err, new(*behindError)) {
				t.Errorf("%s: %s during %s: %v", name, second.Ref(), model.RefOf(pair[0]), err)
				continue
			}
			if _, _, err := g.Commit(ctx(t), []Change{second}); !errors.As(err, new(*TakenError)) {
				t.Errorf("%s: %s after %s: %v", name, second.Ref(), model.RefOf(pair[0]), err)
			}
			if claims {
				f.wantRefs()
			}
		}
	}
}

func TestOfTwoWritesAtOnceExactlyOneIsStored(t *testing.T) {
	t.Parallel()
	f, g := twoServers(t)
	for name, c := range rivalWrites() {
		db := f.reset(true, append(site(), c.more...)...)
		var errs [2]error
		var writers sync.WaitGroup
		writers.Go(func() { _, _, errs[0] = f.Commit(ctx(t), []Change{writing(db, c.a)}) })
		writers.Go(func() { _, _, errs[1] = g.Commit(ctx(t), []Change{writing(db, c.b)}) })
		writers.Wait()
		if !errors.As(errors.Join(errs[:]...), new(*TakenError)) || errs[0] != nil && errs[1] != nil {
			t.Errorf("%s: %v", name, errs)
		}
	}
}

func TestAListIsRefusedForADuplicateAndStoredOnesStay(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	for name, c := range rivalWrites() {
		db := f.reset(true, append(site(), c.more...)...)
		both := []Change{writing(db, c.a), writing(db, c.b)}
		if _, _, err := f.Commit(ctx(t), both); !errors.As(err, new(*TakenError)) {
			t.Errorf("%s: %v", name, err)
			continue
		}
		db = f.at(f.Put(ctx(t), writesOf(both)))
		for _, kind := range model.WantedKinds {
			for o := range db.Objects(kind) {
				if _, _, err := f.write(ctx(t), nil, writing(db, o)); err != nil {
					t.Errorf("%s: %s: %v", name, model.RefOf(o), err)
				}
			}
		}
	}
}

func TestStoredDuplicatesMayMoveToAnotherWire(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.reset(true, site()...)
	f.at(f.Put(ctx(t), []Write{{New: portAt(1, "far", "192.0.2.5")}, {New: portAt(2, "far", "192.0.2.5")}}))
	f.commitAll(subnet("far", "lan", "192.0.2"))
}

func TestATeamsRouterTakesTheGatewayAddressOnlyFromAVMThatTheControllerWarns(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	r := edited(routerOf("team/r", "", "", "free"), func(r *model.Router) { r.Origin.Kind = "Router.kvnet.io" })
	for origin, refused := range map[string]bool{"": true, "VirtualMachine": false} {
		f.reset(true, append(site(), edited(portAt(1, "free", "10.9.0.1"), func(p *model.Port) { p.Origin.Kind = origin }))...)
		if _, err := f.Create(ctx(t), r); errors.As(err, new(*TakenError)) != refused {
			t.Errorf("beside a port from %q: %v", origin, err)
		}
	}
}

func TestARouterAndItsFloatingIPsAreDeletedTogether(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	db := f.commitAll(router("r"), fip("a", "r"), fip("b", "r"))
	all := []Change{{Write: Write{Old: db.Router("r")}}, {Write: Write{Old: db.FloatingIP("a")}}, {Write: Write{Old: db.FloatingIP("b")}}}
	_, _, err := f.Commit(ctx(t), all[:2])
	wantErr(t, err, ErrInUse)
	racing := f.planned(db, all...)
	db = f.commitAll(fip("c", "r"))
	_, err = f.commit(ctx(t), racing, clientWrite)
	wantErr(t, err, ErrConflict)
	if _, _, err := f.Commit(ctx(t), append(all, Change{Write: Write{Old: db.FloatingIP("c")}})); err != nil {
		t.Fatal(err)
	}
	f.wantRefs()
}

// wideRouter stores some networks, among those of other tenants, and returns a router with all of them.
func (f *fixture) wideRouter(networks int) *model.Router {
	r := edited(routerOf("wide", "out", "192.0.2.9"), func(r *model.Router) {
		r.MAC, r.Peer = model.MAC{2, 1}, &model.PeerRouter{IP: addr("192.0.2.1")}
	})
	for i := range networks {
		id := fmt.Sprintf("n%02d", i)
		f.commitAll(subnet(id, fmt.Sprint(100+i), fmt.Sprint("10.1.", i)), subnet(id+"-other", fmt.Sprint(200+i), "10.0.0"))
		r.Internal = append(r.Internal, id)
	}
	return r
}

func TestUnrelatedWritesDoNotHoldUpAWideRouter(t *testing.T) {
	t.Parallel()
	f, g := twoServers(t)
	for _, networks := range []int{40, model.MaxRouterNetworks} {
		f.reset(true, site()...)
		r := f.wideRouter(networks)
		p := f.planned(f.db.Snapshot(), Change{Write: Write{New: r}})
		g.at(g.revision(ctx(t)))
		for i, id := range r.Internal {
			g.commitAll(balancer(id, id+"-other", "10.0.0.5", 80), portAt(i, id+"-other", "10.0.0.6"), floating(id, "red", "out", fmt.Sprint("192.0.2.", 10+i), ""))
		}
		if _, err := f.commit(ctx(t), p, clientWrite); err != nil {
			t.Errorf("%d networks: %v", networks, err)
		}
		f.wantRefs()
	}
}

func TestWideWritesFitInto128Operations(t *testing.T) {
	t.Parallel()
	f, _ := twoServers(t)
	wide := func(id, wire string) *model.Network {
		return edited(subnet(id, wire, "10.0.0"), func(n *model.Network) { n.CIDR = "10.0.0.0/16" })
	}
	host := func(i int) string { return fmt.Sprintf("10.0.%d.%d", 1+i/250, 1+i%250) }
	f.commitAll(wide("a", "lan"), wide("b", "wan"), wide("c", "dmz"), routerOf("r", "c", "10.0.0.2"))
	var all objects
	for i := range 2000 {
		all = append(all, portAt(i, "a", host(i)))
	}
	for i := range 1600 {
		all = append(all, floating(fmt.Sprint(i), "r", "c", host(2000+i), ""))
	}
	for some := range slices.Chunk(all, 80) {
		f.commitAll(some...)
	}
	allowed := portAt(5000, "b", "")
	for i := range model.MaxAllowedAddresses {
		allowed.AllowedAddresses = append(allowed.AllowedAddresses, netip.PrefixFrom(addr(host(5000+i)), 32))
	}
	db := f.commitAll(allowed)

	for _, o := range (objects{wide("a", "wan"), routerOf("r", "b", "10.0.0.2")}) {
		change := writing(db, o)
		racing := f.planned(db, change)
		taken := map[model.Kind]int{model.KindNetwork: 1234, model.KindRouter: 3456}[o.Kind()]
		f.commitAll(portAt(6000, "b", host(taken)))
		if _, err := f.commit(ctx(t), racing, clientWrite); !errors.As(err, new(*behindError)) {
			t.Errorf("%s beside a new port: %v", change.Ref(), err)
		}
		if _, _, err := f.Commit(ctx(t), []Change{change}); !errors.As(err, new(*TakenError)) {
			t.Errorf("%s after that port: %v", change.Ref(), err)
		}
		f.at(f.Delete(ctx(t), model.KindPort, portAt(6000, "", "").Key()))
		db = f.commitAll(o)
	}
	f.wantRefs()
}

func TestNoAddressIsAllocatedWhoseIPv6AddressIsInUse(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.commitAll(edited(pool("net", 1), func(n *model.Network) { n.CIDR6 = netip.MustParsePrefix("fd00::/64") }),
		edited(portAt(1, "net", "10.0.9.9"), func(p *model.Port) { p.IP6 = addr("fd00::a00:2") }))
	if _, err := f.Create(ctx(t), waiting("net", 2)); !errors.As(err, new(*NoAddressError)) {
		t.Errorf("got %v", err)
	}
}

func TestTheAddressOfAnUnreadablePortIsNotAllocated(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.commitAll(pool("net", 1))
	key := portAt(1, "", "").Key()
	resp, err := f.client.Txn(ctx(t)).Then(clientv3.OpPut(mustObjectKey(model.KindPort, key), `{"v":999,"o":{}}`),
		clientv3.OpPut(addressRefs("net", addr("10.0.0.2"))+key, key)).Commit()
	if err != nil {
		t.Fatal(err)
	}
	f.at(resp.Header.Revision, nil)
	if _, err := f.Create(ctx(t), waiting("net", 2)); !errors.As(err, new(*NoAddressError)) {
		t.Errorf("got %v", err)
	}
}

// Servers of two releases must find each other's claims, and a later one must delete those of this one.
func TestClaimsKeepTheirStoredForm(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.reset(true, append(site(), allowing(portAt(1, "office", "198.18.0.5"), 9), balancer("web", "red", "10.0.0.20", 80), sharing("a", "10.0.0.20"),
		edited(portAt(2, "red", "10.0.0.6"), func(p *model.Port) { p.IP6 = addr("fd00::1:0:0:7") }), portAt(3, "free", ""),
		edited(routerOf("r", "out", "192.0.2.6"), func(r *model.Router) {
			r.MAC, r.Peer = model.MAC{2, 1}, &model.PeerRouter{IP: addr("192.0.2.1")}
		}))...)
	resp, err := f.client.Get(ctx(t), refPrefix, clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	got, want := map[string]string{}, map[string]string{}
	for _, kv := range resp.Kvs {
		got[strings.TrimPrefix(string(kv.Key), prefix)] = string(kv.Value)
	}
	if err := json.Unmarshal(testsample.Read(t, "testdata/format-1-claims.json"), &want); err != nil {
		t.Fatal(err)
	}
	if text, _ := json.MarshalIndent(got, "", "  "); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the claims are\n%s", text)
	}
}

func TestTheLocksOfAnEarlierReleaseDoNoHarm(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	p := f.planned(f.reset(true, site()...), Change{Write: Write{New: routerOf("r", "", "", "free")}})
	for i := range 32 {
		if _, err := f.client.Put(ctx(t), fmt.Sprint(prefix, "lock/", i), ""); err != nil {
			t.Fatal(err)
		}
	}
	f.at(f.commit(ctx(t), p, clientWrite))
	if _, err := f.load(ctx(t), true); err != nil || len(f.Unreadable()) > 0 {
		t.Errorf("%v, %v", err, f.Unreadable())
	}
}

// BenchmarkWideRouter reports how many transactions a router with 40 networks needs beside twelve writers of other tenants.
func BenchmarkWideRouter(b *testing.B) {
	f := open(b, quiet(b))
	f.reset(true, site()...)
	r := f.wideRouter(40)
	busy, stop := context.WithCancel(b.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for _, id := range r.Internal[:12] {
		writers.Go(func() {
			for i := 0; busy.Err() == nil; i++ {
				_, err := f.Create(ctx(b), balancer(id, id+"-other", fmt.Sprint("10.0.0.", 2+i%250), 80))
				if err == nil {
					_, err = f.Delete(ctx(b), model.KindLoadBalancer, id)
				}
				if err != nil {
					b.Error(err)
				}
			}
		})
	}
	tries := 0
	for b.Loop() {
		for err := error(&behindError{}); err != nil; tries++ {
			if _, err = f.commit(ctx(b), f.planned(f.db.Snapshot(), Change{Write: Write{New: r}}), clientWrite); err != nil && !errors.Is(err, ErrConflict) {
				b.Fatal(err)
			}
		}
		f.at(f.Delete(ctx(b), model.KindRouter, r.Name))
	}
	b.ReportMetric(float64(tries)/float64(b.N), "tries/op")
}
