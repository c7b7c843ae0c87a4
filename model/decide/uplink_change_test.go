package decide_test

import (
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// uplinkStep is a node's uplink, and what its host reports then.
type uplinkStep struct {
	name, intf, nics     string
	interfaces           []model.Interface
	unsettled, unmanaged bool
	changed              bool
}

func bridgePorts(bridge string, up bool, names ...string) (out []model.Interface) {
	for _, name := range names {
		out = append(out, model.Interface{Name: name, Bridge: bridge, Up: up})
	}
	return out
}

func TestAnUplinkHasChangedWhenItBeginsToWork(t *testing.T) {
	up := func(names ...string) []model.Interface { return bridgePorts("br-lan", true, names...) }
	down := func(names ...string) []model.Interface { return bridgePorts("br-lan", false, names...) }
	hostBridge := func(carrier bool) []model.Interface { return bridgePorts("ovs0", carrier, "ovs0") }
	for name, steps := range map[string][]uplinkStep{
		"NICs": {
			{name: "the first report", intf: "eth1", interfaces: up("eth1")},
			{name: "the node is edited", intf: "eth2", interfaces: up("eth1")},
			{name: "the NIC is on another bridge", intf: "eth2", interfaces: bridgePorts("br-other", true, "eth2")},
			{name: "it has no carrier", intf: "eth2", interfaces: down("eth2")},
			{name: "it has one", intf: "eth2", interfaces: up("eth2"), changed: true},
			{name: "a VM starts", intf: "eth2", interfaces: append(up("eth2"), bridgePorts("br-int", true, "tap")...), unsettled: true},
			{name: "OVSDB is lost", intf: "eth2", unmanaged: true},
			{name: "it is back", intf: "eth2", interfaces: up("eth2")},
			{name: "OVSDB is lost again", intf: "eth3", unmanaged: true},
			{name: "the uplink has changed meanwhile", intf: "eth3", interfaces: up("eth3"), unsettled: true, changed: true},
			{name: "edit and report come at once", intf: "eth1", interfaces: up("eth1"), changed: true},
		},
		"a bond": {
			{name: "no agent", intf: "bond0", interfaces: up("bond0")},
			{name: "the agent's first report", intf: "bond0", nics: "eth1", interfaces: up("bond0")},
			{name: "no report", intf: "bond0", interfaces: up("bond0")},
			{name: "another NIC is active", intf: "bond0", nics: "eth2", interfaces: up("bond0"), changed: true},
		},
		"a Linux bridge": {
			{name: "a new leader's first report", intf: "br0", interfaces: up("kvv0-br0"), unsettled: true},
			{name: "its second", intf: "br0", interfaces: up("kvv0-br0", "br0")},
			{name: "no carrier", intf: "br0", interfaces: append(up("kvv0-br0"), down("br0")...)},
			{name: "a carrier", intf: "br0", interfaces: up("kvv0-br0", "br0"), changed: true},
		},
		"an Open vSwitch bridge": {
			{name: "the first report", intf: "eth1", interfaces: up("eth1")},
			{name: "the node is edited", intf: "ovs0", interfaces: append(up("eth1"), hostBridge(true)...)},
			{name: "it is attached", intf: "ovs0", interfaces: append(up("kvp0-ovs0"), hostBridge(true)...), changed: true},
			{name: "no carrier", intf: "ovs0", interfaces: append(up("kvp0-ovs0"), hostBridge(false)...)},
			{name: "a carrier", intf: "ovs0", interfaces: append(up("kvp0-ovs0"), hostBridge(true)...), changed: true},
		},
	} {
		t.Run(name, func(t *testing.T) { playUplinkSteps(t, steps) })
	}
}

func playUplinkSteps(t *testing.T, steps []uplinkStep) {
	db := state.New()
	if err := db.Replace(1, nil); err != nil {
		t.Fatal(err)
	}
	sub, _ := db.Subscribe()
	defer sub.Close()
	for _, s := range steps {
		revision := db.Snapshot().Revision() + 1
		n := &model.Node{
			Created: 2, Modified: revision, Hostname: "w1", Type: model.NodeWorker,
			IntegrationBridge: "of:0000000000000001", PhysIntfs: []model.PhysicalIntf{{Network: "lan", Intf: s.intf}},
		}
		if err := db.Apply(revision, []state.Event{{Kind: model.KindNode, Key: n.Key(), Object: n}}); err != nil {
			t.Fatal(err)
		}
		interfaces := append(bridgePorts("br-lan", true, "lan-to-int"), s.interfaces...)
		for i := range interfaces {
			interfaces[i].Hostname = n.Hostname
		}
		host := &model.Host{Hostname: n.Hostname, Managed: !s.unmanaged, Settled: !s.unsettled}
		host.Agent.ActiveNICs = map[string]string{s.intf: s.nics}
		db.HostsObserved([]state.Observation{{Hostname: n.Hostname, Host: host, Interfaces: interfaces}})
		apply(t, db, decide.Node(db.Snapshot(), n, false, nil))
		var want []decide.UplinkChange
		if s.changed {
			want = []decide.UplinkChange{{Switch: 1, Port: "int-to-lan"}}
		}
		snap, changes := sub.Take()
		if got := decide.ChangedUplinks(snap.View, changes); !slices.Equal(got, want) {
			t.Errorf("%s: changes %v, want %v", s.name, got, want)
		}
	}
}
