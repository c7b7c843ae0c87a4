package kubernetes

import (
	"fmt"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

// nodeWith is a Kubernetes node at 192.0.2.1 with more metadata and spec.
func nodeWith(t *testing.T, more string) *source.Object {
	return one(t, `
kind: Node
status: {addresses: [{type: InternalIP, address: 192.0.2.9}, {type: Hostname, address: worker-01}, {type: InternalIP, address: 192.0.2.1}]}
`+more)
}

func TestATaintedControlPlaneStaysWhileVMsRunOnIt(t *testing.T) {
	const head = `metadata: {name: w1, labels: {node-role.kubernetes.io/control-plane: ""}}`
	c := newCluster(t)
	vm := instance(t, "default", "v", "n 02:00:00:00:00:01")
	c.refused(c.apply(nodeWith(t, head), networkWith(t, ""), vm))
	tainted := nodeWith(t, head+"\nspec: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}")
	c.refused(c.apply(tainted), "Node w1: the node is reserved for the control plane, but kvnet keeps its bridges while VMs run on it")
	c.unsynced(source.Instances) // a new leader
	c.settle()
	c.has(model.KindNode, "w1")
	c.relist()
	c.refused(c.delete(vm))
	c.has(model.KindNode)
	c.refused(c.apply(vm), "node w1 is reserved for the control plane, and kvnet does not serve it")
}

func TestAVMOnAGatewayIsTold(t *testing.T) {
	c := withNetworks(t)
	vm := instance(t, "default", "v", "office 02:00:00:00:00:01")
	vm.VM.Node, vm.VM.Pods = "", map[string]string{"pod": "gw1"} // its pod may never start there
	c.refused(c.apply(vm), "node gw1 is a gateway, where VMs get no DHCP, port security or security groups: set runVMs")
}

// gatewayWith is the tainted control plane node w1, with more fields in its gateway annotation.
func gatewayWith(t *testing.T, fields string) *source.Object {
	return nodeWith(t, `metadata: {name: w1, labels: {node-role.kubernetes.io/control-plane: ""}, annotations: {`+
		source.GatewayAnnotation+`: '{"gatewayBridgeName":"outside"`+fields+`}'}}
spec: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}`)
}

func TestRunVMsMakesAWorkerACombinedNode(t *testing.T) {
	c := newCluster(t)
	c.refused(c.apply(nodeWith(t, "metadata: {name: w1}")))
	c.refused(c.apply(gatewayWith(t, `,"runVMs":true`)))
	if n := c.db.Snapshot().Node("w1"); !n.IsCombined() {
		t.Errorf("%+v: want a combined node", n)
	}
	c.refused(c.apply(nodeWith(t, "metadata: {name: w1}")))
	if n := c.db.Snapshot().Node("w1"); n.EnableGateway {
		t.Errorf("%+v: want a plain worker again", n)
	}
}

func TestRunVMsIsAddedAtOnceAndRemovedAfterTheLastVM(t *testing.T) {
	c := newCluster(t)
	wantCombined := func(want bool) {
		t.Helper()
		if n := c.db.Snapshot().Node("w1"); n.IsCombined() != want || !n.IsExternalUplink("outside") {
			t.Fatalf("%+v: want a gateway to outside that runs VMs: %t", n, want)
		}
	}
	vm := instance(t, "default", "v", "n 02:00:00:00:00:01")
	c.refused(c.apply(gatewayWith(t, `,"runVMs":false`), networkWith(t, ""), vm), "set runVMs")
	wantCombined(false)
	c.refused(c.apply(gatewayWith(t, `,"runVMs":true`)))
	wantCombined(true)

	c.refused(c.apply(gatewayWith(t, "")), "Node w1: runVMs is no longer set, but kvnet keeps the node unchanged while VMs run on it")
	c.unsynced(source.Instances) // a new leader
	c.settle()
	wantCombined(true)
	c.relist()
	c.refused(c.delete(vm))
	wantCombined(false)
}

func TestANodeEventSaysWhyAHostIsNotServed(t *testing.T) {
	c := newCluster(t)
	node := nodeWith(t, "metadata: {name: w1}")
	c.inputs.Cache.Put(node)
	stored := node.Wanted.Apply(nil).(*model.Node)
	stored.Created = 1
	const why = "br-int belongs to OVN"
	s := openSession(t, Config{DB: state.New()}, c.inputs.Cache, nil, c)
	if err := s.inputs.DB.Replace(1, []model.Object{stored, &model.NodeStatus{Hostname: "w1", Life: 1, Reason: why, Unsupported: true}}); err != nil {
		t.Fatal(err)
	}
	r := s.reporter
	r.round()
	for range 3 {
		r.update(t.Context(), statusKeyOf(node))
	}
	if got := s.events.Queued(); len(got) != 1 || got[0] != eventAbout(node, reasonUnsupported, why) {
		t.Errorf("events %+v", got)
	}
}

func TestAMoveToIPv6WaitsForOlderServers(t *testing.T) {
	c := newCluster(t)
	older := []string{"cp2"}
	c.inputs.ServersBefore = func(int) []string { return older }
	c.refused(c.apply(nodeWith(t, "metadata: {name: w1}")))
	moved := nodeWith(t, "metadata: {name: w1, annotations: {sonaproject.github.io/data-ip: '2001:db8::1'}}")
	c.refused(c.apply(moved), "moves to IPv6 when these servers are upgraded: cp2")
	wantEqual(t, "during the upgrade", c.db.Snapshot().Node("w1").DataIP.Is4(), "true")
	older = nil
	c.refused(c.apply(moved))
	wantEqual(t, "afterwards", c.db.Snapshot().Node("w1").DataIP, "2001:db8::1")
}

func TestACordonMarksAGatewayWithoutRestartingItsBootstrap(t *testing.T) {
	c := newCluster(t)
	head := `metadata: {name: w1, annotations: {` + source.GatewayAnnotation + `: '{"gatewayBridgeName":"outside"}'}}`
	for _, cordoned := range []bool{false, true, false} {
		c.refused(c.apply(nodeWith(t, fmt.Sprintf("%s\nspec: {unschedulable: %t}", head, cordoned))))
		if n := c.db.Snapshot().Node("w1"); n.Cordoned != cordoned || n.InitRequest != 0 {
			t.Errorf("with unschedulable: %t, the node is %+v", cordoned, n)
		}
	}
}
