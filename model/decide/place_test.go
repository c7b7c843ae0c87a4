package decide_test

import (
	"fmt"
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

const brInt1, brInt2, brInt3 = model.DeviceID("of:00000000000000c1"), model.DeviceID("of:00000000000000c2"), model.DeviceID("of:00000000000000c3")

var vmMAC = model.MAC{0xfa, 0x16, 0x3e, 0, 0, 0x11}

// places is a state with three workers and a VM's port, which names w1.
type places struct {
	t  *testing.T
	db *state.DB
}

func newPlaces(t *testing.T) *places {
	l := &places{t, state.New()}
	for i, id := range []model.DeviceID{brInt1, brInt2, brInt3} {
		apply(t, l.db, &model.Node{Hostname: fmt.Sprint("w", i+1), Type: model.NodeWorker, IntegrationBridge: id})
	}
	apply(t, l.db, &model.Network{ID: "flat", Type: model.NetworkFLAT}, &model.Network{ID: "vx", Type: model.NetworkVXLAN, SegmentID: "1000"},
		&model.Port{MAC: vmMAC, NetworkID: "flat", DeviceID: brInt1})
	l.host("w1", true)
	l.host("w2", true)
	l.host("w3", true)
	return l
}

// host says what a host's database shows: interfaces with the VM's MAC.
func (l *places) host(name string, managed bool, interfaces ...model.Interface) {
	for i := range interfaces {
		interfaces[i].Hostname = name
		if !interfaces[i].Plugin {
			interfaces[i].AttachedMAC = vmMAC
		}
		interfaces[i].DPID, _ = l.db.Snapshot().Node(name).IntegrationBridge.DPID()
	}
	l.db.HostsObserved([]state.Observation{{Hostname: name, Host: &model.Host{Hostname: name, Managed: managed}, Interfaces: interfaces}})
}

func tap(name string) model.Interface { return model.Interface{Name: name, Bridge: "br-int", Up: true} }

func down(i model.Interface) model.Interface {
	i.Up = false
	return i
}

// decide decides, stores the result and compares it with want: the place, and the targets.
func (l *places) decide(step, want string) {
	l.t.Helper()
	p := l.db.Snapshot().Port(vmMAC)
	l.store(decide.Place(l.db.Snapshot(), p))
	l.is(step, want)
	if again := decide.Place(l.db.Snapshot(), p); shown(again) != want {
		l.t.Errorf("%s: decided again, it is %s, before it was %s", step, shown(again), want)
	}
}

func (l *places) store(st *model.PortStatus) {
	l.t.Helper()
	switch {
	case st == nil:
	case st == l.db.Snapshot().Get(model.KindPortStatus, st.Key()):
		return
	default:
		apply(l.t, l.db, st)
		return
	}
	rev := l.db.Snapshot().Revision() + 1
	if err := l.db.Apply(rev, []state.Event{{Kind: model.KindPortStatus, Key: vmMAC.String()}}); err != nil {
		l.t.Fatal(err)
	}
}

func (l *places) is(step, want string) {
	l.t.Helper()
	snap := l.db.Snapshot()
	if got := shown(snap.PortStatus(snap.Port(vmMAC))); got != want {
		l.t.Errorf("%s: the VM is %s, want %s", step, got, want)
	}
}

func shown(st *model.PortStatus) string {
	if st == nil {
		return "where the client says"
	}
	text := "at " + string(st.DeviceID[len(st.DeviceID)-2:])
	for _, x := range st.Targets {
		text += fmt.Sprintf(", may go to %s %s", x.DeviceID[len(x.DeviceID)-2:], x.Interface)
	}
	return text
}

func TestAVMIsWhereItIsPluggedIn(t *testing.T) {
	l := newPlaces(t)
	l.decide("nobody has plugged it in", "where the client says")
	l.host("w1", true, tap("tap1"))
	l.decide("where the client says", "at c1")
	l.host("w1", true)
	l.host("w2", true, tap("tap2"))
	l.decide("elsewhere", "at c2")
	l.host("w2", true, model.Interface{Name: "tap2", Bridge: "br-other", Up: true})
	l.decide("on a bridge of other networks", "where the client says")
	apply(t, l.db, &model.Port{MAC: vmMAC, NetworkID: "vx", DeviceID: brInt1})
	l.host("w3", true, model.Interface{Name: "tap3", Bridge: "br-int-0003e8", Up: true})
	l.decide("on the bridge of its tunnel network", "at c3")
}

func TestAVMIsFoundByTheInterfaceOfItsPod(t *testing.T) {
	l := newPlaces(t)
	observed := func(host, id string) {
		l.db.HostsObserved([]state.Observation{{Hostname: host, Host: &model.Host{Hostname: host, Managed: true},
			Interfaces: []model.Interface{{Hostname: host, Name: "veth1", Bridge: "br-int", Up: true, ID: id}}}})
	}
	observed("w2", "pod-a/eth1")
	l.decide("the pod of another VM", "where the client says")
	apply(t, l.db, &model.Port{MAC: vmMAC, NetworkID: "flat", DeviceID: brInt1, InterfaceIDs: []string{"pod-a/eth1", "pod-b/eth1"}})
	l.decide("its pod is on another worker", "at c2")
	observed("w3", "pod-b/eth1")
	l.decide("it is about to move", "at c2, may go to c3 veth1")
}

// speak lets the VM speak from a port of a switch.
func (l *places) speak(d model.DPID, port uint32) {
	l.t.Helper()
	if st := decide.Moved(l.db.Snapshot(), vmMAC, d, port); st != nil {
		l.store(st)
	}
}

func TestAVMThatMovesStaysUntilItSpeaksFromItsNewPlace(t *testing.T) {
	l := newPlaces(t)
	for d, name := range map[model.DPID]string{0xc1: "tap1", 0xc2: "tap2", 0xc3: "other"} {
		l.db.SwitchConnected(model.Switch{DPID: d}, []model.SwitchPort{{DPID: d, Name: name, Number: 5}, {DPID: d, Name: "int-to-flt", Number: 1}})
	}
	l.host("w1", true, tap("tap1"))
	l.host("w2", true, down(tap("tap2")))
	l.decide("plugged in on w2 too", "at c1, may go to c2 tap2")
	l.host("w2", true, tap("tap2"))
	for d, port := range map[model.DPID]uint32{0xc1: 5, 0xc2: 1, 0xc3: 5} {
		l.speak(d, port)
		l.is("it speaks from another port than that", "at c1, may go to c2 tap2")
	}
	l.speak(0xc2, 5)
	l.is("it speaks from there", "at c2, may go to c1 tap1")
	l.decide("and stays", "at c2, may go to c1 tap1")
	l.host("w1", true)
	l.decide("its old interface goes", "at c2")
	apply(t, l.db, &model.Port{MAC: vmMAC, NetworkID: "flat", DeviceID: brInt2})
	l.decide("the client says so, too", "at c2")
}

func TestAMoveThatFailsChangesNothing(t *testing.T) {
	l := newPlaces(t)
	l.host("w1", true, tap("tap1"))
	l.host("w2", true, tap("tap2"))
	l.decide("plugged in on w2 too", "at c1, may go to c2 tap2")
	l.host("w2", true)
	l.decide("and not any more", "at c1")
}

func TestWithoutASignOfTheVMTheClientDecidesOfTwoPlaces(t *testing.T) {
	l := newPlaces(t)
	l.host("w1", true, tap("tap1"))
	l.host("w2", true, tap("tap2"))
	l.decide("plugged in on w2 too", "at c1, may go to c2 tap2")
	port := &model.Port{MAC: vmMAC, NetworkID: "flat", DeviceID: brInt2}
	port.Created = l.db.Snapshot().Port(vmMAC).Created
	apply(t, l.db, port)
	l.decide("the client names w2", "at c2, may go to c1 tap1")
}

func TestAVMLeavesAPlaceThatIsLost(t *testing.T) {
	l := newPlaces(t)
	l.host("w1", true, tap("tap1"))
	l.host("w2", true, tap("tap2"))
	l.decide("plugged in on w2 too", "at c1, may go to c2 tap2")
	l.host("w1", true, down(tap("tap1")))
	l.decide("its interface is down", "at c2, may go to c1 tap1")
	l.host("w1", true, tap("tap1"))
	l.decide("it comes back", "at c2, may go to c1 tap1")
	l.host("w2", false, tap("tap2"))
	l.decide("the host is silent", "at c1, may go to c2 tap2")
}

// A host whose database doesn't answer this leader may still run the VM.
func TestAPlaceThatCannotBeAskedCounts(t *testing.T) {
	l := newPlaces(t)
	l.host("w1", true)
	l.host("w2", true, tap("tap2"))
	l.decide("on w2", "at c2")
	for _, name := range []string{"w1", "w2"} {
		l.db.HostsObserved([]state.Observation{{Hostname: name}})
	}
	l.decide("another leader has heard of no host", "at c2")
	l.host("w1", true, tap("tap1"))
	l.decide("of one host", "at c2")
	l.db.SwitchConnected(model.Switch{DPID: 0xc2}, nil)
	l.host("w2", false)
	l.decide("the other one answers by OpenFlow only", "at c2, may go to c1 tap1")
	l.db.SwitchDisconnected(0xc2, "test")
	l.decide("and not by OpenFlow either", "at c1, may go to c2 tap2")
	l.host("w1", false)
	l.decide("nobody answers", "at c1, may go to c2 tap2")
}
