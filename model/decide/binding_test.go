package decide_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
)

// bound decides the port, and compares the interface that it is bound to.
func (l *places) bound(step, want string) {
	l.t.Helper()
	st := decide.Place(l.db.Snapshot(), l.db.Snapshot().Port(vmMAC))
	l.store(st)
	got := ""
	if st != nil {
		got = st.Interface
	}
	if got != want {
		l.t.Errorf("%s: the port is bound to %q, want %q", step, got, want)
	}
}

func tagged(i model.Interface, tag uint16) model.Interface {
	i.Tag = tag
	return i
}

func TestAPortIsBoundOnlyToAnInterfaceWithItsNetworksTag(t *testing.T) {
	l := newPlaces(t)
	apply(t, l.db, &model.Network{ID: "vlan", Type: model.NetworkVLAN, SegmentID: "100"}, &model.Port{MAC: vmMAC, NetworkID: "vlan", DeviceID: brInt1})
	l.host("w1", true, tagged(tap("a"), 200), tap("b"))
	l.bound("another VLAN and a trunk", "")
	l.host("w1", true, tagged(tap("a"), 200), tagged(tap("c"), 100))
	l.bound("the right tag", "c")
	l.host("w1", true, tagged(tap("a"), 100), tagged(tap("c"), 100))
	l.bound("a second interface with the MAC", "c")
	l.host("w1", true, tagged(tap("a"), 100), down(tagged(tap("c"), 100)))
	l.bound("the first one is down", "a")
	if st := decide.PlaceUnmanaged(l.db.Snapshot(), l.db.Snapshot().Port(vmMAC)); st != nil {
		t.Errorf("a leader that reads no OVSDB keeps %+v", st)
	}
}

// unbound decides the unbound interfaces of w1, and compares them with want; "unknown": there is no list.
func (l *places) unbound(step, want string) {
	l.t.Helper()
	n := l.db.Snapshot().Node("w1")
	list, known := decide.UnboundInterfaces(l.db.Snapshot(), n)
	apply(l.t, l.db, &model.NodeStatus{Hostname: "w1", Life: n.Created, Unbound: list, InterfacesKnown: known})
	var names []string
	for _, i := range list {
		names = append(names, i.Name)
	}
	if got := fmt.Sprint(names); known && got != want || !known && want != "unknown" {
		l.t.Errorf("%s: unbound interfaces %s, known: %t; want %s", step, got, known, want)
	}
}

func TestAnInterfaceIsAlwaysBoundOrListed(t *testing.T) {
	l := newPlaces(t)
	l.unbound("OVSDB shows nothing", "unknown")
	// All interfaces here have the VM's MAC. Their tags keep these from being bound.
	own := []model.Interface{{Name: "br-int", Bridge: "br-int", Tag: 1}, tagged(tap("int-to-tun"), 1), {Name: "eth0", Bridge: "br-phy"}}
	l.host("w1", true, append(own, tap("vm"), tagged(tap("clone"), 7))...)
	l.unbound("the binding is not stored yet", "unknown")
	l.bound("the binding", "vm")
	l.unbound("the binding is stored", "[clone]")

	l.host("w1", true, append(own, tap("clone"))...)
	l.unbound("a listed interface is about to be bound", "[clone]")
	l.bound("its binding", "clone")
	l.unbound("it is bound", "[]")

	l.host("w1", true, append(own, tap("next"))...)
	l.unbound("a new interface is about to be bound", "[]")
	l.host("w1", true, append(own, tagged(tap("next"), 7))...)
	l.bound("its tag changes", "")
	l.unbound("it is not", "[next]")
	l.host("w1", false)
	l.unbound("OVSDB is lost", "[next]")
}

func TestAVirtualAddressBelongsToThePortThatAnnouncedItLast(t *testing.T) {
	l := newPlaces(t)
	ip := netip.MustParseAddr
	all := []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}
	a, b, plain := vmMAC, model.MAC{2, 0, 0, 0, 0, 2}, model.MAC{2, 0, 0, 0, 0, 3}
	apply(t, l.db, &model.Network{ID: "flat", Type: model.NetworkFLAT, CIDR: "10.0.0.0/23", GatewayIP: ip("10.0.0.1")},
		&model.LoadBalancer{Name: "lb", NetworkID: "flat", VIP: ip("10.0.0.2")},
		&model.Port{MAC: a, NetworkID: "flat", DeviceID: brInt1, AllowedAddresses: all},
		&model.Port{MAC: b, NetworkID: "flat", DeviceID: brInt2, AllowedAddresses: all},
		&model.Port{MAC: plain, NetworkID: "flat", IP: ip("10.0.0.3")})
	announce := func(mac model.MAC, address netip.Addr) (changes int) {
		changed := decide.Announced(l.db.Snapshot(), mac, address)
		for _, st := range changed {
			apply(t, l.db, st)
		}
		return len(changed)
	}
	virtual := ip("10.0.0.100")
	for _, step := range []struct {
		from, holder model.MAC
		changes      int
	}{{a, a, 1}, {a, a, 0}, {plain, a, 0}, {b, b, 2}, {a, a, 2}} {
		changes := announce(step.from, virtual)
		if got := l.db.Snapshot().HolderOfAddress("flat", virtual); changes != step.changes || got == nil || got.MAC != step.holder {
			t.Errorf("after an announcement of %s: %d changes and holder %v, want %+v", step.from, changes, got, step)
		}
	}
	for _, taken := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.2.1"} {
		if announce(a, ip(taken)) != 0 {
			t.Errorf("a port has claimed %s", taken)
		}
	}

	next := virtual.Next()
	for range model.MaxVirtualAddresses {
		announce(a, next)
		next = next.Next()
	}
	held := decide.Place(l.db.Snapshot(), l.db.Snapshot().Port(a)).VirtualIPs
	if len(held) != model.MaxVirtualAddresses || slices.Contains(held, virtual) {
		t.Errorf("the port holds %v, want the latest %d", held, model.MaxVirtualAddresses)
	}
	apply(t, l.db, &model.Port{MAC: a, NetworkID: "flat", DeviceID: brInt1})
	if st := decide.Place(l.db.Snapshot(), l.db.Snapshot().Port(a)); st != nil {
		t.Errorf("a port without allowed addresses holds %v", st.VirtualIPs)
	}
}

func TestPluginInterfaceIsBoundByItsPodAndNeverListed(t *testing.T) {
	l := newPlaces(t)
	ofPod := func(uid string) model.Interface {
		return model.Interface{Name: "kv-" + uid, Bridge: model.BridgeIntegration, Up: true, ID: uid + "/net1", Plugin: true}
	}
	apply(t, l.db, &model.Network{ID: "vlan", Type: model.NetworkVLAN, SegmentID: "100"},
		&model.Port{MAC: vmMAC, NetworkID: "vlan", DeviceID: brInt1, InterfaceIDs: []string{"source/net1", "target/net1"}})
	l.host("w1", true, ofPod("other"))
	l.bound("another pod", "")
	l.unbound("another pod", "[]")
	l.host("w1", true, ofPod("other"), ofPod("source"))
	l.bound("its pod, without a tag", "kv-source")
	l.host("w2", true, ofPod("target"))
	l.bound("a migration", "kv-source")
	db := l.db.Snapshot()
	if targets := db.PortStatus(db.Port(vmMAC)).Targets; len(targets) != 1 || targets[0].Interface != "kv-target" {
		t.Errorf("the targets are %v", targets)
	}
	if !decide.HasPluginInterfaces(db, db.Node("w1")) {
		t.Error("w1 is said to have no interface of the plugin")
	}
}

func TestVMOfATeamIsNotBoundByItsMAC(t *testing.T) {
	l := newPlaces(t)
	from := func(kind string) model.Written { return model.Written{Origin: model.Origin{Kind: kind, UID: "1"}} }
	apply(t, l.db, &model.Network{Written: from("Network.kvnet.io"), ID: "red/app", Type: model.NetworkVXLAN, SegmentID: "7"},
		&model.Port{Written: from("VirtualMachine"), MAC: vmMAC, NetworkID: "red/app", DeviceID: brInt1})
	l.host("w1", true, tap("a"))
	l.bound("an interface with its MAC", "")
}
