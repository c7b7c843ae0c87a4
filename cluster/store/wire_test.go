package store

import (
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// holdersOf returns an object of each kind that holds an address in a network, or waits for one.
func holdersOf(network string, n byte, ip netip.Addr) []model.Object {
	name := network + string('0'+n)
	return []model.Object{
		&model.Port{MAC: model.MAC{2, n}, NetworkID: network, IP: ip, IPGiven: !ip.IsValid()},
		&model.Router{Name: name, External: &model.External{NetworkID: network, IPText: ip.String()}},
		&model.FloatingIP{ID: name, NetworkName: network, FloatingIP: ip},
		&model.LoadBalancer{Name: name, NetworkID: network, VIP: ip},
	}
}

// allocated returns obj with the values that a write would allocate for it.
func allocated(db state.View, obj model.Object) (model.Object, error) {
	if p, ok := obj.(*model.Port); ok {
		port := *p
		var err error
		port.IP, err = freeAddress(db, p, Allocation{})
		return &port, err
	}
	return complete(db, Write{New: obj}, Allocation{})
}

func TestNoKindIsAllocatedTheAddressOfAnotherOnItsWire(t *testing.T) {
	t.Parallel()
	only := netip.MustParseAddr("10.0.0.2")
	virtual := &model.Port{MAC: model.MAC{2, 1}, NetworkID: "b", AllowedAddresses: []netip.Prefix{netip.PrefixFrom(only, 32)}}
	nextHop := &model.Router{Name: "r", External: &model.External{NetworkID: "b"}, Peer: &model.PeerRouter{IP: only}}
	worker := func(uplinks ...string) []model.Object {
		n := &model.Node{Hostname: "w", Type: model.NodeWorker}
		for _, name := range uplinks {
			n.PhysIntfs = append(n.PhysIntfs, model.PhysicalIntf{Network: name})
		}
		return []model.Object{n}
	}
	on := func(physical ...string) func(a, b *model.Network) {
		return func(a, b *model.Network) { a.PhysicalNetwork, b.PhysicalNetwork = physical[0], physical[1] }
	}
	vlans := func(x, y string) func(a, b *model.Network) {
		return func(a, b *model.Network) {
			a.Type, a.SegmentID, b.Type, b.SegmentID = model.NetworkVLAN, x, model.NetworkVLAN, y
		}
	}
	for name, c := range map[string]struct {
		edit   func(a, b *model.Network)
		nodes  []model.Object
		shared bool
	}{
		"one physical network":           {on("lan", "lan"), nil, true},
		"two physical networks":          {on("lan", "dmz"), nil, false},
		"unnamed, before any node":       {on("", "lan"), nil, true},
		"unnamed, on the only uplink":    {on("", ""), worker("lan"), true},
		"named after their uplinks":      {on("", ""), worker("a", "b"), false},
		"unnamed, on all uplinks":        {on("", "dmz"), worker("lan", "dmz"), true},
		"unnamed, on the first uplink":   {func(a, b *model.Network) { a.Strict, b.PhysicalNetwork = true, "dmz" }, worker("lan", "dmz"), false},
		"one VLAN":                       {vlans("7", "07"), nil, true},
		"two VLANs":                      {vlans("7", "8"), nil, false},
		"a tunnel beside a FLAT network": {func(a, _ *model.Network) { a.Type = model.NetworkVXLAN }, nil, false},
	} {
		a, b := pool("a", 1), pool("b", 1)
		c.edit(a, b)
		for _, holder := range append(holdersOf("b", 1, only), virtual, nextHop) {
			db := state.New()
			if err := db.Replace(1, append([]model.Object{a, b, holder}, c.nodes...)); err != nil {
				t.Fatal(err)
			}
			for _, o := range holdersOf("a", 2, netip.Addr{}) {
				if _, err := allocated(db.Snapshot().View, o); (err != nil) != c.shared {
					t.Errorf("%s: a %s beside %+v: %v", name, o.Kind(), holder, err)
				}
			}
		}
	}
}

func TestAnObjectIsNotAllocatedAnAddressThatItForwardsTo(t *testing.T) {
	t.Parallel()
	db, only := state.New(), netip.MustParseAddr("10.0.0.2")
	if err := db.Replace(1, []model.Object{pool("net", 1)}); err != nil {
		t.Fatal(err)
	}
	for _, o := range []model.Object{
		&model.Router{Name: "r", External: &model.External{NetworkID: "net", IPText: "auto"}, Peer: &model.PeerRouter{IP: only}},
		&model.Router{Name: "r", External: &model.External{NetworkID: "net"}, Routes: []model.Route{{Nexthop: only}}},
		&model.LoadBalancer{Name: "l", NetworkID: "net", Members: []netip.Addr{only}},
	} {
		if got, err := allocated(db.Snapshot().View, o); err == nil {
			t.Errorf("got %+v", got)
		}
	}
}

// The tables of the writer are older than the rival, and in the first round older than its network too.
func TestATransactionSeesClaimsInOtherNetworksOfTheWire(t *testing.T) {
	t.Parallel()
	f, term := allocating(t, 1)
	only := netip.MustParseAddr("10.0.0.2")
	late := f.db.Snapshot()
	f.at(f.Create(ctx(t), pool("twin", 1)))
	for _, rival := range holdersOf("twin", 1, only) {
		f.at(f.Create(ctx(t), rival))
		for _, o := range holdersOf("net", 2, only) {
			_, err := f.PutUnder(ctx(t), term, []Write{{New: o}}, Allocation{})
			wantErr(t, err, ErrConflict)
			_, err = f.commit(ctx(t), f.planned(late, Change{Write: Write{New: o}}), clientWrite)
			wantErr(t, err, ErrConflict)
		}
		late = f.at(f.Delete(ctx(t), rival.Kind(), rival.Key()))
	}
	f.at(f.PutUnder(ctx(t), term, []Write{{New: holdersOf("net", 2, only)[0]}}, Allocation{}))
	f.wantRefs()
}

func TestAnObjectTakesItsAddressToAnotherNetworkOfTheWire(t *testing.T) {
	t.Parallel()
	f, term := allocating(t, 1)
	only := netip.MustParseAddr("10.0.0.2")
	f.at(f.Create(ctx(t), pool("twin", 1)))
	old := f.at(f.Create(ctx(t), &model.FloatingIP{ID: "f", NetworkName: "twin", FloatingIP: only})).FloatingIP("f")
	f.at(f.Allocate(ctx(t), term, Write{Old: old, New: &model.FloatingIP{ID: "f", NetworkName: "net", FloatingIP: only}}, Allocation{}))
	var none *NoAddressError
	if _, err := f.Create(ctx(t), waiting("twin", 1)); !errors.As(err, &none) {
		t.Errorf("a port in the network that it left: %v", err)
	}
	f.wantRefs()
}

// BenchmarkAutoPorts reports the cost of allocating and indexing 10,000 ports divided by that of 1,000. They
// fill a pool, of which detached floating IPs in another network of the wire hold half.
func BenchmarkAutoPorts(b *testing.B) {
	var took [2]time.Duration
	for b.Loop() {
		for i, n := range []int{1000, 10_000} {
			db := state.New()
			if err := db.Replace(1, []model.Object{pool("a", 2*n), pool("b", 2*n)}); err != nil {
				b.Fatal(err)
			}
			began := cpuTime(b)
			for j := range n {
				for _, o := range []model.Object{waiting("a", j), &model.FloatingIP{ID: fmt.Sprint(j), NetworkName: "b"}} {
					o, err := allocated(db.Snapshot().View, o)
					if err == nil {
						err = db.Apply(2, []state.Event{{Kind: o.Kind(), Key: o.Key(), Object: o}})
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			}
			took[i] += cpuTime(b) - began
		}
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "large/small")
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
