package dns

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"kvnet/handlers/dns/localdns"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
)

// runFeed runs a feed until stop is called. The caller is in a bubble of synctest.
func runFeed(db *state.DB) (f *Feed, stop func()) {
	f = NewFeed(db)
	ctx, cancel := context.WithCancel(context.Background())
	go func() { _ = f.Run(ctx) }() // it fails only with a closed DB
	synctest.Wait()
	return f, func() {
		cancel()
		synctest.Wait()
	}
}

// loadedCloud returns an example state that counts as loaded from a store.
func loadedCloud(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t)
	snap := l.DB.Snapshot()
	var objects []model.Object
	for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		objects = slices.AppendSeq(objects, snap.Objects(kind))
	}
	if err := l.DB.Replace(snap.Revision(), objects); err != nil {
		t.Fatal(err)
	}
	return l
}

func namedNetwork(i int, domain string) *model.Network {
	n := handlertest.Network(model.NetworkVXLAN, fmt.Sprint("n", i), fmt.Sprint(3000+i), "10.30.0.0/24")
	n.DNSDomain = domain
	return n
}

// changeNames makes one random change that may concern names.
func changeNames(t *rapid.T, l *handlertest.Lab) {
	network := rapid.IntRange(0, 2).Draw(t, "network")
	id := fmt.Sprint("n", network)
	number := byte(rapid.IntRange(0x50, 0x54).Draw(t, "number"))
	switch rapid.IntRange(0, 8).Draw(t, "kind") {
	case 0, 1:
		n := namedNetwork(network, rapid.SampledFrom([]string{"", "internal", "internal", "lab"}).Draw(t, "domain"))
		if rapid.Bool().Draw(t, "dual stack") {
			n.CIDR6 = netip.MustParsePrefix("2001:db8::/64")
		}
		n.DNSes = parseAddresses(rapid.SampledFrom([]string{"", "192.0.2.53", "10.30.0.1", "10.30.0.80"}).Draw(t, "servers"))
		putWithStatus(l, n)
	case 2, 3:
		p := handlertest.Port(number, id, fmt.Sprint("10.30.0.", number), rapid.SampledFrom([]string{"c1", "c2"}).Draw(t, "worker"))
		p.VMName = rapid.SampledFrom([]string{"web", "db"}).Draw(t, "name")
		l.Put(p)
	case 4:
		l.Delete(model.KindPort, handlertest.Port(number, id, "", "").Key())
	case 5:
		l.Put(handlertest.Router("edge", rapid.SliceOfDistinct(rapid.SampledFrom([]string{"n0", "n1", "n2"}), rapid.ID).Draw(t, "internal")...))
	case 6:
		l.Put(&model.LoadBalancer{Name: "shop", NetworkID: id, VIP: netip.AddrFrom4([4]byte{10, 30, 0, number + 100})})
	case 7:
		l.Delete(model.KindNetwork, id)
	case 8:
		peerWithHub(l, id, rapid.Bool().Draw(t, "discoverable"))
	}
}

// peerWithHub puts a network behind the router edge, and peers that with a hub, which has the network n3 and a VM.
func peerWithHub(l *handlertest.Lab, network string, discoverable bool) {
	n := handlertest.Network(model.NetworkVXLAN, "n3", "3003", "10.40.0.0/24")
	n.DNSDomain = "internal"
	putWithStatus(l, n)
	p := handlertest.Port(0x60, n.ID, "10.40.0.11", "c2")
	edge, hub := handlertest.Router("edge", network), handlertest.Router("hub", n.ID)
	p.VMName, p.Origin.Namespace, hub.Origin.Namespace, hub.MAC = "db", "hub", "hub", model.MAC{2, 0, 0, 0, 9, 9}
	edge.Peerings = []model.Peering{{Router: hub.Name, Key: "4f9c27d1", CIDRs: []netip.Prefix{n.Prefix()}}}
	hub.Peerings = []model.Peering{{Router: edge.Name, Key: "4f9c27d1", CIDRs: []netip.Prefix{netip.MustParsePrefix("10.30.0.0/24")}, Discoverable: discoverable}}
	l.Put(p, edge, hub)
}

func TestANetworkGetsThePeersNamesOnlyWithItsConsent(t *testing.T) {
	l := loadedCloud(t)
	putWithStatus(l, namedNetwork(0, "internal"))
	for discoverable, want := range map[bool]int{false: 0, true: 1} {
		peerWithHub(l, "n0", discoverable)
		db := l.DB.Snapshot().View
		if got, back := zoneOf(db, "n0").Peers, zoneOf(db, "n3").Peers; len(got) != want || len(back) != 0 {
			t.Errorf("discoverable: %t; the team sees %v, and the hub %v", discoverable, got, back)
		}
	}
}

func zonesOf(d *localdns.Directory) (u localdns.Update) {
	for i := range 4 {
		d.Copy(&u, localdns.ZoneOf(fmt.Sprint("n", i)))
	}
	return u
}

func TestAnAgentThatFollowsChangesHasWhatANewOneGets(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		rapid.SyncTest(rt, func(rt *rapid.T) {
			l := loadedCloud(t)
			feed, stop := runFeed(l.DB)
			defer stop()
			sub := feed.Subscribe("w1")
			var followed localdns.Directory
			for range 10 {
				for range rapid.IntRange(1, 4).Draw(rt, "changes") {
					changeNames(rt, l)
					synctest.Wait()
				}
				u, bridges, _ := sub.Take()
				followed.Apply(u)

				fresh, stopFresh := runFeed(l.DB)
				all, wantBridges, loaded := fresh.Subscribe("w1").Take()
				stopFresh()
				var want localdns.Directory
				want.Apply(all)
				if !loaded || !reflect.DeepEqual(zonesOf(&followed), zonesOf(&want)) || !reflect.DeepEqual(bridges, wantBridges) {
					rt.Fatalf("got %+v on %v, want %+v on %v", zonesOf(&followed), bridges, zonesOf(&want), wantBridges)
				}
			}
		})
	})
}

func TestAnAgentGetsOnlyTheChangesThatItsVMsSee(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := loadedCloud(t)
		vm := func(number byte, network, bridge string) *model.Port {
			p := handlertest.Port(number, network, fmt.Sprint("10.30.0.", number), bridge)
			p.VMName = fmt.Sprint("vm", number)
			return p
		}
		l.Put(namedNetwork(0, "internal"), namedNetwork(1, "internal"), vm(50, "n0", "c1"), vm(51, "n1", "c2"))
		feed, stop := runFeed(l.DB)
		defer stop()
		w1, w2 := feed.Subscribe("w1"), feed.Subscribe("w2")
		w2.Take()
		if u, bridges, _ := w1.Take(); len(u.Zones) != 1 || u.Zones[localdns.ZoneOf("n0")] == nil || len(bridges) != 1 {
			t.Errorf("w1 begins with %+v on %v", u, bridges)
		}

		l.Put(vm(52, "n0", ""))
		synctest.Wait()
		if len(w1.Changed()) != 1 || len(w2.Changed()) != 0 {
			t.Fatalf("signals: %d for w1, and %d for w2", len(w1.Changed()), len(w2.Changed()))
		}
		if u, _, _ := w1.Take(); len(u.Zones) != 0 || len(u.Records[localdns.ZoneOf("n0")]) != 1 {
			t.Errorf("a new port brings %+v", u)
		}
		<-w1.Changed()
		w1.Close()
		l.Put(vm(53, "n0", ""))
		synctest.Wait()
		if len(w1.Changed()) != 0 {
			t.Error("a closed subscription got a signal")
		}
	})
}
