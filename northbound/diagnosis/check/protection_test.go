package check

import (
	"fmt"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

const w1Device = "of:00000000000000a1"

func checkerOf(t *testing.T, objects ...model.Object) *checker {
	t.Helper()
	for _, o := range objects {
		o.Revisions().Created = 1
	}
	db := state.New()
	must(t, db.Replace(1, objects))
	return &checker{DB: db.Snapshot()}
}

func worker(uplinks ...model.PhysicalIntf) *model.Node {
	return &model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: w1Device, PhysIntfs: uplinks}
}

func portIn(network string, n byte, device model.DeviceID) *model.Port {
	return &model.Port{VMName: fmt.Sprint("vm", n), NetworkID: network, MAC: model.MAC{2, 0, 0, 0, 0, n}, DeviceID: device}
}

func TestWeakPoliciesAreFound(t *testing.T) {
	for policy, want := range map[model.Policy][]string{
		{SecurityGroups: model.SecurityGroupsOn, Guard: true}:  nil,
		{SecurityGroups: model.SecurityGroupsOn}:               {"warning port-security: --guard is false"},
		{SecurityGroups: model.SecurityGroupsOff, Guard: true}: {"warning open-ports: all ports are open"},
	} {
		c := checkerOf(t, &policy, portIn("n", 1, ""))
		c.policy()
		expect(t, c.rootCauses(), want...)
	}
}

func TestUnboundPortsAreSummarised(t *testing.T) {
	bound := portIn("red", 1, w1Device)
	objects := []model.Object{
		&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, worker(model.PhysicalIntf{Network: "lan"}),
		&model.NodeStatus{Hostname: "w1", Life: 1, InterfacesKnown: true, Unbound: []model.UnboundInterface{{Name: "tap2", Bridge: "br-int", Tag: 10}}},
		&model.Network{ID: "red", Type: model.NetworkVLAN, SegmentID: "10"}, &model.Network{ID: "blue", Type: model.NetworkVLAN, SegmentID: "20"},
		bound, &model.PortStatus{MAC: bound.MAC, Life: 1, NetworkID: "red", DeviceID: w1Device, Interface: "tap1", Bridge: "br-int"},
		portIn("red", 2, w1Device), portIn("blue", 3, w1Device),
	}
	for i := range byte(6) {
		objects = append(objects, portIn("red", 10+i, ""))
	}
	c := checkerOf(t, objects...)
	c.bindings()
	expect(t, c.rootCauses(), "warning binding: can forge: 02:00:00:00:00:02 (VM vm2)", "warning binding: (VM vm13) and 2 more", "warning binding: VLAN tag: 02:00:00:00:00:03 (VM vm3) on w1")
}

func TestLearningBridgesAreFoundWithTheirReason(t *testing.T) {
	lan := []model.PhysicalIntf{{Network: "lan"}}
	for _, x := range []struct {
		known, guard bool
		uplinks      []model.PhysicalIntf
		want         []string
	}{
		{true, true, lan, nil},
		{false, true, lan, []string{"warning learning: does not know its interfaces"}},
		{true, false, lan, []string{"warning learning: port security is off"}},
		{true, true, nil, []string{"warning learning: has no phyIntfs"}},
	} {
		c := checkerOf(t, &model.Policy{Guard: x.guard}, worker(x.uplinks...),
			&model.NodeStatus{Hostname: "w1", Life: 1, InterfacesKnown: x.known, Unbound: []model.UnboundInterface{{Name: "eth1", Bridge: "br-int"}}})
		c.learningBridges()
		expect(t, c.rootCauses(), x.want...)
	}
}

func TestProbesUseTheUplinkOfTheirNetwork(t *testing.T) {
	db := state.New()
	n := &model.Network{ID: "n", Type: model.NetworkFLAT, PhysicalNetwork: "storage"}
	node := worker(model.PhysicalIntf{Network: "lan"}, model.PhysicalIntf{Network: "storage"})
	must(t, db.Replace(1, []model.Object{n, node}))
	db.SwitchConnected(model.Switch{DPID: 0xa1}, []model.SwitchPort{
		{DPID: 0xa1, Name: model.PatchPort("lan"), Number: 1}, {DPID: 0xa1, Name: model.PatchPort("storage"), Number: 2},
	})
	c := &checker{DB: db.Snapshot()}
	if got := c.uplinks(endpoint{node: node}, n); len(got) != 1 || got[0].Number != 2 {
		t.Errorf("uplinks %+v, want only that of storage", got)
	}
}
