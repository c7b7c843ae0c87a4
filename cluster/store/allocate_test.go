package store

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"testing"

	"kvnet/model"
	"kvnet/model/held"
	"kvnet/model/ipam"
)

// allocating opens a store with a term, and with the network "net" whose pool has n addresses.
func allocating(t *testing.T, n int) (*fixture, Term) {
	f := open(t, config(t))
	term, err := f.TakeTerm(ctx(t), "test", "1")
	if err != nil {
		t.Fatal(err)
	}
	f.at(f.Create(ctx(t), pool("net", n)))
	return f, term
}

// addressUser returns a router, a floating IP or a balancer with an address in "net", or without one.
func addressUser(i int, ip netip.Addr) model.Object {
	name := fmt.Sprint("team/", i)
	switch i % 3 {
	case 0:
		return &model.Router{Name: name, External: &model.External{NetworkID: "net", IPText: ip.String()}}
	case 1:
		return &model.FloatingIP{ID: name, NetworkName: "net", FloatingIP: ip}
	}
	return &model.LoadBalancer{Name: name, NetworkID: "net", VIP: ip}
}

func TestConcurrentAllocationsShareNothing(t *testing.T) {
	t.Parallel()
	const n = 24
	f, term := allocating(t, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			if i%4 == 0 {
				f.created(waiting("net", i))
				return
			}
			for _, o := range []model.Object{addressUser(i, netip.Addr{}), &model.Network{ID: fmt.Sprint(i), Type: model.NetworkVXLAN}} {
				_, err := f.Allocate(ctx(t), term, Write{New: o}, Allocation{})
				for errors.Is(err, ErrUnavailable) {
					_, err = f.Allocate(ctx(t), term, Write{New: o}, Allocation{})
				}
				if err != nil && !errors.Is(err, ErrExists) {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	db := f.at(f.revision(ctx(t)))
	claims := map[held.Value]int{}
	for _, kind := range model.WantedKinds {
		for o := range db.Objects(kind) {
			for _, h := range held.By(db.View, o) {
				if h.Kind == held.Segment || h.Kind == held.Address && h.Role != ipam.Gateway || h.Field == "mac" && !h.Derived {
					claims[h.Value]++
				}
			}
		}
	}
	const networks, routers = 18, 6
	if len(claims) != n+networks+routers {
		t.Errorf("%d different values, want %d: %v", len(claims), n+networks+routers, claims)
	}
	f.wantRefs()
}

func TestAnEmptyPoolStoresNothingAndRecovers(t *testing.T) {
	t.Parallel()
	only := netip.MustParseAddr("10.0.0.2")
	f, term := allocating(t, 1)
	for i := range 3 {
		holder, next := addressUser(i, only), addressUser(i+1, netip.Addr{})
		f.at(f.Create(ctx(t), holder)) // as REST does
		var refused *AllocationError
		if _, err := f.Allocate(ctx(t), term, Write{New: next}, Allocation{}); !errors.As(err, &refused) || !refused.Exhausted {
			t.Fatalf("beside a %s: %v", holder.Kind(), err)
		}
		var full *NoAddressError
		if _, err := f.Create(ctx(t), waiting("net", i)); !errors.As(err, &full) {
			t.Fatalf("a port beside a %s: %v", holder.Kind(), err)
		}
		f.at(f.Delete(ctx(t), holder.Kind(), holder.Key()))
		stored := f.at(f.Allocate(ctx(t), term, Write{New: next}, Allocation{})).Get(next.Kind(), next.Key())
		if _, ip := allocatedAddress(stored); ip != only {
			t.Errorf("the %s has %v", next.Kind(), ip)
		}
		f.at(f.Allocate(ctx(t), term, Write{Old: stored, New: stored}, Allocation{})) // it keeps what it has
		f.at(f.Delete(ctx(t), next.Kind(), next.Key()))
		f.wantRefs()
	}
}

func TestARequestedAddressMustBeFreeAndInThePool(t *testing.T) {
	t.Parallel()
	f, term := allocating(t, 3)
	f.at(f.Allocate(ctx(t), term, Write{New: addressUser(0, netip.MustParseAddr("10.0.0.3"))}, Allocation{}))
	for _, ip := range []string{"10.0.0.1", "10.0.0.3", "10.0.0.5", "192.0.2.1"} {
		var refused *AllocationError
		if _, err := f.Allocate(ctx(t), term, Write{New: addressUser(1, netip.MustParseAddr(ip))}, Allocation{}); !errors.As(err, &refused) || refused.Exhausted {
			t.Errorf("%s: %v", ip, err)
		}
	}
}

func TestAllocationAvoidsAddressesOfAnotherNetworkOnTheSameSubnet(t *testing.T) {
	t.Parallel()
	f, term := allocating(t, 1)
	f.at(f.Create(ctx(t), pool("twin", 1)))
	f.at(f.Create(ctx(t), &model.Router{Name: "rest", External: &model.External{NetworkID: "twin", IPText: "10.0.0.2"}}))
	var refused *AllocationError
	if _, err := f.Allocate(ctx(t), term, Write{New: addressUser(1, netip.Addr{})}, Allocation{}); !errors.As(err, &refused) {
		t.Errorf("got %v, want an empty pool", err)
	}
}

func TestAllocationAvoidsTheSegmentsAndMACsOfOthers(t *testing.T) {
	t.Parallel()
	f, term := allocating(t, 1)
	n, r := &model.Network{ID: "a", Type: model.NetworkVXLAN}, router("a")
	segment := f.at(f.Allocate(ctx(t), term, Write{New: n}, Allocation{})).Network("a").SegmentID
	mac := f.at(f.Allocate(ctx(t), term, Write{New: r}, Allocation{})).Router("a").MAC
	f.at(f.Delete(ctx(t), model.KindNetwork, "a"))
	f.at(f.Delete(ctx(t), model.KindRouter, "a"))

	f.at(f.Create(ctx(t), &model.Network{ID: "rest", Type: model.NetworkGRE, SegmentID: segment}))
	f.at(f.Create(ctx(t), &model.Port{MAC: mac, NetworkID: "net"}))
	if got := f.at(f.Allocate(ctx(t), term, Write{New: n}, Allocation{})).Network("a").SegmentID; got == segment || got == "" {
		t.Errorf("segment id %q beside %s", got, segment)
	}
	if got := f.at(f.Allocate(ctx(t), term, Write{New: r}, Allocation{})).Router("a").MAC; got == mac || got.IsZero() || got.IsMulticast() {
		t.Errorf("MAC %s beside %s", got, mac)
	}
}

// The tables of a server may lag behind another server's write. The transaction must not.
func TestTheTransactionRefusesAValueThatIsClaimed(t *testing.T) {
	t.Parallel()
	f, _ := allocating(t, 1)
	ip, mac := netip.MustParseAddr("10.0.0.2"), model.MAC{2, 0, 0, 0, 0, 1}
	for _, pair := range [][2]model.Object{
		{addressUser(0, ip), addressUser(1, ip)},
		{addressUser(1, ip), addressUser(2, ip)},
		{&model.Port{MAC: mac, NetworkID: "net", IP: ip}, addressUser(0, ip)},
		{&model.Port{MAC: mac, NetworkID: "net"}, &model.Router{Name: "b", MAC: mac}},
		{&model.Router{Name: "a", MAC: mac}, &model.Router{Name: "b", MAC: mac}},
		{&model.Network{ID: "a", Type: model.NetworkGRE, SegmentID: "07"}, &model.Network{ID: "b", Type: model.NetworkVXLAN, SegmentID: "7"}},
	} {
		p := f.planned(f.db.Snapshot(), Change{Write: Write{New: pair[1]}, Allocate: true})
		f.at(f.Create(ctx(t), pair[0]))
		if _, err := f.commit(ctx(t), p, clientWrite); !errors.Is(err, ErrConflict) {
			t.Errorf("a %s beside a %s: %v", pair[1].Kind(), pair[0].Kind(), err)
		}
		f.at(f.Delete(ctx(t), pair[0].Kind(), pair[0].Key()))
	}
}

func TestAllocationNeedsTheTerm(t *testing.T) {
	t.Parallel()
	f, term := allocating(t, 1)
	term.Term++
	_, err := f.Allocate(ctx(t), term, Write{New: router("a")}, Allocation{})
	wantErr(t, err, ErrNotLeader)
}

func TestOnlyFloatingIPsOfOneRouterShareAnAddress(t *testing.T) {
	t.Parallel()
	f, term := allocating(t, 3)
	snat, other := netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	floating := func(id, router string, ip netip.Addr, shares bool) Write {
		return Write{New: &model.FloatingIP{ID: id, RouterName: router, NetworkName: "net", FloatingIP: ip, ShareAddress: shares}}
	}
	f.at(f.Allocate(ctx(t), term, Write{New: addressUser(0, snat)}, Allocation{}))
	f.at(f.Create(ctx(t), &model.Router{Name: "stranger"}))
	for _, ip := range []netip.Addr{snat, other} {
		f.at(f.Allocate(ctx(t), term, floating("a"+ip.String(), "team/0", ip, true), Allocation{}))
		f.at(f.Allocate(ctx(t), term, floating("b"+ip.String(), "team/0", ip, true), Allocation{}))
		for _, w := range []Write{floating("c", "team/0", ip, false), floating("c", "stranger", ip, true), floating("c", "", ip, true)} {
			if _, err := f.Allocate(ctx(t), term, w, Allocation{}); !errors.As(err, new(*AllocationError)) {
				t.Errorf("%+v: %v", w.New, err)
			}
		}
	}

	// Another holder comes between the plan and its transaction.
	w := floating("c", "team/0", other, true)
	p := f.planned(f.db.Snapshot(), Change{Write: w, Allocate: true})
	f.at(f.Put(ctx(t), []Write{{New: addressUser(2, other)}}))
	if _, err := f.commit(ctx(t), p, clientWrite); !errors.Is(err, ErrConflict) {
		t.Errorf("after another holder: %v", err)
	}
}
