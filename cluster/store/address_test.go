package store

import (
	"errors"
	"net/netip"
	"sync"
	"testing"

	"kvnet/model"
)

// pool is a network that has n addresses for ports.
func pool(id string, n int) *model.Network {
	out := network(id)
	out.CIDR, out.IPPool.Start = "10.0.0.0/16", netip.MustParseAddr("10.0.0.1") // the gateway's
	out.IPPool.End = netip.AddrFrom4([4]byte{10, 0, byte((n + 1) >> 8), byte(n + 1)})
	return out
}

// waiting is a port that waits for an address.
func waiting(network string, i int) *model.Port {
	return &model.Port{MAC: model.MAC{2, 0, 0, 0, byte(i >> 8), byte(i)}, NetworkID: network, IPGiven: true}
}

// created creates a port as a client does that gets no answer from a busy store: it asks again
// until the port is there.
func (f *fixture) created(p *model.Port) *model.Port {
	for {
		_, err := f.Create(ctx(f.t), p)
		if errors.Is(err, ErrExists) {
			var stored model.Object
			if stored, err = f.Get(ctx(f.t), model.KindPort, p.Key()); err == nil {
				return stored.(*model.Port)
			}
		}
		if !errors.Is(err, ErrUnavailable) {
			if err != nil {
				f.t.Error(err)
			}
			return p
		}
		p.IP = netip.Addr{}
	}
}

func TestPortsCreatedAtOnceOnThreeServersNeverShareAnAddress(t *testing.T) {
	n := repetitions(150, 1000)
	fs := openAll(t, planned(t, "a", "b", "c"))
	rev, err := fs["a"].Create(ctx(t), pool("net", n))
	fs["a"].at(rev, err)
	var all sync.WaitGroup
	ports := make([]*model.Port, n)
	for i := range ports {
		ports[i] = waiting("net", i)
		f := fs[string("abc"[i%3])]
		all.Go(func() { ports[i] = f.created(ports[i]) })
	}
	all.Wait()
	holder := map[netip.Addr]model.MAC{}
	for _, p := range ports {
		if other, taken := holder[p.IP]; taken || !p.IP.IsValid() {
			t.Fatalf("%s has the address %s, as has %s", p.MAC, p.IP, other)
		}
		holder[p.IP] = p.MAC
	}

	// The pool is full. What is given back at one server is free at the others at once.
	var none *NoAddressError
	if _, err := fs["b"].Create(ctx(t), waiting("net", n)); !errors.As(err, &none) || !none.Full {
		t.Errorf("one more port: %v", err)
	}
	last := ports[0]
	for _, from := range fs {
		for _, to := range fs {
			if _, err := from.Delete(ctx(t), model.KindPort, last.Key()); err != nil {
				t.Fatal(err)
			}
			next := waiting("net", n)
			next.MAC[0], next.MAC[1] = 6, last.MAC[1]+1
			if _, err := to.Create(ctx(t), next); err != nil || next.IP != last.IP {
				t.Fatalf("address %s, %v, after %s was given back", next.IP, err, last.IP)
			}
			last = next
		}
	}
	rev, err = fs["a"].Linearizable(ctx(t))
	fs["a"].at(rev, err)
	fs["a"].wantRefs()
}

// Neither the gateway's nor anybody else's address is given to a port.
func TestAddressesInUseAreNotGiven(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.at(f.Create(ctx(t), pool("net", 2)))
	written := &model.Port{MAC: model.MAC{2, 1}, NetworkID: "net", IP: netip.MustParseAddr("10.0.0.2")}
	f.at(f.Create(ctx(t), written))
	p := waiting("net", 1)
	f.at(f.Create(ctx(t), p))
	if p.IP.String() != "10.0.0.3" {
		t.Errorf("the port has %s", p.IP)
	}

	// A port that moves to another network gets an address there.
	other := pool("other", 1)
	other.Type, other.SegmentID = model.NetworkVLAN, "7"
	f.at(f.Create(ctx(t), other))
	f.at(f.Update(ctx(t), model.KindPort, p.Key(), func(model.Object) (model.Object, error) { return waiting("other", 1), nil }))
	if got := f.db.Snapshot().Port(p.MAC); got.IP.String() != "10.0.0.2" || got.NetworkID != "other" {
		t.Errorf("the port has moved to %+v", got)
	}
	f.at(f.Create(ctx(t), waiting("net", 2)))
	f.wantRefs()

	var none *NoAddressError
	if _, err := f.Create(ctx(t), waiting("nowhere", 3)); !errors.As(err, &none) || none.Full {
		t.Errorf("without a network: %v", err)
	}
	without := pool("without", 5)
	without.CIDR = "192.0.2.0/24"
	f.at(f.Create(ctx(t), without))
	if _, err := f.Create(ctx(t), waiting("without", 3)); !errors.As(err, &none) || none.Full {
		t.Errorf("with a pool outside of the network: %v", err)
	}
}

// During a rolling upgrade an earlier version deletes a port and leaves its key under ref/.
func TestAnAddressIsFreeWhoeverHasDeletedItsPort(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.at(f.Create(ctx(t), pool("net", 1)))
	for _, mac := range []string{"02:00:00:00:00:99", waiting("net", 1).Key()} {
		if _, err := f.client.Put(ctx(t), addressRefs("net", netip.MustParseAddr("10.0.0.2"))+mac, mac); err != nil {
			t.Fatal(err)
		}
		p := waiting("net", 1)
		f.at(f.Create(ctx(t), p))
		if p.IP.String() != "10.0.0.2" {
			t.Errorf("the port has %s", p.IP)
		}
		f.at(f.Delete(ctx(t), model.KindPort, p.Key()))
	}
}

func TestAllowedHostAddressesAreNotAllocated(t *testing.T) {
	f := open(t, config(t))
	f.at(f.Create(ctx(t), pool("net", 2)))
	virtual := netip.MustParsePrefix("10.0.0.2/32")
	for i := range 4 { // each MAC starts its search at another address
		holder := waiting("net", i)
		holder.AllowedAddresses = []netip.Prefix{virtual, netip.MustParsePrefix("0.0.0.0/0")}
		f.at(f.Create(ctx(t), holder))
		if holder.IP == virtual.Addr() {
			t.Fatalf("%s was allocated its own virtual address", holder.MAC)
		}
		var none *NoAddressError
		if _, err := f.Create(ctx(t), waiting("net", 9)); !errors.As(err, &none) || !none.Full {
			t.Fatalf("with only the virtual address left: %v", err)
		}
		// A server whose tables lag behind is stopped by this key.
		if got, err := f.client.Get(ctx(t), addressRefs("net", virtual.Addr())+holder.Key()); err != nil || got.Count != 1 {
			t.Fatalf("the virtual address is not reserved in the store: %v", err)
		}
		f.at(f.Delete(ctx(t), model.KindPort, holder.Key()))
	}
	f.at(f.Create(ctx(t), waiting("net", 1)))
	f.at(f.Create(ctx(t), waiting("net", 2)))
	f.wantRefs()
}
