package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

func TestNodesAreReadFromTheirAnnotations(t *testing.T) {
	list := recorded(t, "nodes.yaml")
	const bridges = `"integrationBridge":"%s","tunnelBridge":"%s","phyIntfs":[{"network":"external","intf":"eth1","physBridgeId":"%s"}]`
	for i, want := range []string{
		`{"hostname":"w1","type":"WORKER","managementIp":"192.168.0.11","dataIp":"10.0.0.1",` + bridges + `}`,
		`{"hostname":"w2","type":"WORKER","managementIp":"192.168.0.12","dataIp":"10.0.0.2",` + bridges + `}`,
		`{"hostname":"gw1","type":"GATEWAY","managementIp":"192.168.0.13","dataIp":"10.0.0.3",` + bridges + `,"gatewayBridgeName":"external"}`,
	} {
		name := list[i].Name
		want = fmt.Sprintf(want, model.BridgeDeviceID("br-int-"+name), model.BridgeDeviceID("br-tun-"+name), model.BridgeDeviceID("externaleth1"+name))
		if got := stored(t, list[i]); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", list[i], got, want)
		}
	}
}

// nodeWith is a Kubernetes node at 192.0.2.1 with more metadata and spec.
func nodeWith(t *testing.T, more string) *object {
	return one(t, `
kind: Node
status: {addresses: [{type: InternalIP, address: 192.0.2.9}, {type: Hostname, address: worker-01}, {type: InternalIP, address: 192.0.2.1}]}
`+more)
}

func TestWhichNodesHaveANetwork(t *testing.T) {
	const named = "metadata: {name: worker-01, "
	const noVMs = "}\nspec: {taints: [{key: node-role.kubernetes.io/%s, effect: NoSchedule}]}"
	for name, c := range map[string]struct {
		more string
		want model.NodeType // empty: it is no node of kvnet's
	}{
		"a plain one, in both networks by its InternalIP": {named + "}", model.NodeWorker},
		"a master that VMs are kept away from":            {named + `labels: {node-role.kubernetes.io/master: ""}` + fmt.Sprintf(noVMs, "master"), ""},
		"one of today's control planes":                   {named + `labels: {node-role.kubernetes.io/control-plane: ""}` + fmt.Sprintf(noVMs, "control-plane"), ""},
		"a dedicated control plane of RKE2":               {named + `labels: {node-role.kubernetes.io/control-plane: "true"}}` + "\nspec: {taints: [{key: CriticalAddonsOnly, effect: NoExecute}]}", ""},
		"a worker for critical add-ons":                   {named + "}\nspec: {taints: [{key: CriticalAddonsOnly, effect: NoExecute}]}", model.NodeWorker},
		"a control plane that runs VMs, too":              {named + `labels: {node-role.kubernetes.io/control-plane: ""}}`, model.NodeWorker},
		"a label without a slash":                         {named + `labels: {node-role.kubernetes.io: master}}`, model.NodeWorker},
		"a gateway of the control plane": {named + `labels: {node-role.kubernetes.io/master: ""}, annotations: {sonaproject.github.io/gateway-config: '{"gatewayBridgeName":"external"}'}` +
			fmt.Sprintf(noVMs, "master"), model.NodeGateway},
		"one that is being drained and still has VMs": {named + "}\nspec: {taints: [{key: kubevirt.io/drain, value: draining, effect: NoSchedule}]}", model.NodeWorker},
	} {
		o := nodeWith(t, c.more)
		if o.err != nil {
			t.Errorf("%s: %v", name, o.err)
			continue
		}
		var got model.NodeType
		if o.wanted != nil {
			n := o.wanted.Apply(nil).(*model.Node)
			if got = n.Type; n.ManagementIP.String() != "192.0.2.1" || n.DataIP != n.ManagementIP {
				t.Errorf("%s: %+v, want the last InternalIP for both addresses", name, n)
			}
		}
		if got != c.want {
			t.Errorf("%s: type %q, want %q", name, got, c.want)
		}
	}
}

func TestPhysicalBridgesHaveTheIDsOfONOS(t *testing.T) {
	o := nodeWith(t, `metadata: {name: worker-01, annotations: {sonaproject.github.io/physnet-config: '[{"network":"physnet","interface":"eth1"},{"network":"b","interface":"eth2","physBridgeId":"of:00000000000000a1"}]'}}`)
	n := o.wanted.Apply(nil).(*model.Node)
	if n.PhysIntfs[0].PhysBridge != "of:00000000d880408d" || n.PhysIntfs[1].PhysBridge != "of:00000000000000a1" {
		t.Errorf("%+v", n.PhysIntfs)
	}
}

func TestANodeThatCannotBeHadIsRefusedWithFieldAndReason(t *testing.T) {
	for more, want := range map[string]string{
		`sonaproject.github.io/data-ip: "10.0.0"`:                  `data-ip: "10.0.0" is not the IP address`,
		`sonaproject.github.io/gateway-config: '{}'`:               "gatewayBridgeName is missing",
		`sonaproject.github.io/gateway-config: '{"runVMs":"yes"}'`: "runVMs",
		`sonaproject.github.io/gateway-config: '{"gatewayBridgeName":"gw","runVMs":true}', sonaproject.github.io/physnet-config: '[{"network":"gw","interface":"e1"}]'`: "br-gw",
		`sonaproject.github.io/gateway-config: 'external'`:                      "not the JSON that is expected",
		`sonaproject.github.io/physnet-config: '[{"network":"a","intf":"e1"}]'`: "element 0 needs network and interface",
	} {
		o := nodeWith(t, "metadata: {name: w, annotations: {"+more+"}}")
		if o.wanted != nil || o.err == nil || !strings.Contains(o.err.Error(), want) {
			t.Errorf("%s: error %v, want %q", more, o.err, want)
		}
	}
	if o := one(t, "kind: Node\nmetadata: {name: w}"); o.err == nil || !strings.Contains(o.err.Error(), "InternalIP") {
		t.Errorf("error %v, want that there is no address", o.err)
	}
}

func TestADualStackNodeIsReachedOverIPv4(t *testing.T) {
	for list, want := range map[string]string{"192.0.2.1 2001:db8::1": "192.0.2.1", "2001:db8::1 192.0.2.1": "192.0.2.1", "2001:db8::1": "2001:db8::1"} {
		text := "kind: Node\nmetadata: {name: w}\nstatus:\n  addresses:"
		for address := range strings.FieldsSeq(list) {
			text += fmt.Sprintf("\n  - {type: InternalIP, address: %q}", address)
		}
		if n := one(t, text).wanted.Apply(nil).(*model.Node); n.ManagementIP.String() != want || n.DataIP != n.ManagementIP {
			t.Errorf("%s: %+v, want %s", list, n, want)
		}
	}
}

func TestATaintedControlPlaneStaysWhileVMsRunOnIt(t *testing.T) {
	const head = `metadata: {name: w1, labels: {node-role.kubernetes.io/control-plane: ""}}`
	c := newCluster(t)
	vm := instance(t, "default", "v", "n 02:00:00:00:00:01")
	c.refused(c.apply(nodeWith(t, head), networkWith(t, ""), vm))
	tainted := nodeWith(t, head+"\nspec: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}")
	c.refused(c.apply(tainted), "Node w1: the node is reserved for the control plane, but kvnet keeps its bridges while VMs run on it")
	listed := c.objects[instances]
	c.unsynced(instances) // a new leader
	c.settle()
	c.has(model.KindNode, "w1")
	c.objects[instances] = listed
	c.refused(c.delete(vm))
	c.has(model.KindNode)
	c.refused(c.apply(vm), "node w1 is reserved for the control plane, and kvnet does not serve it")
}

func TestAVMOnAGatewayIsTold(t *testing.T) {
	c := withNetworks(t)
	vm := instance(t, "default", "v", "office 02:00:00:00:00:01")
	vm.vm.node, vm.vm.pods = "", map[string]string{"pod": "gw1"} // its pod may never start there
	c.refused(c.apply(vm), "node gw1 is a gateway, where VMs get no DHCP, port security or security groups: set runVMs")
}

// gatewayWith is the tainted control plane node w1, with more fields in its gateway annotation.
func gatewayWith(t *testing.T, fields string) *object {
	return nodeWith(t, `metadata: {name: w1, labels: {node-role.kubernetes.io/control-plane: ""}, annotations: {`+
		gatewayAnnotation+`: '{"gatewayBridgeName":"outside"`+fields+`}'}}
spec: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}`)
}

func TestRunVMsWaitsForOlderServers(t *testing.T) {
	c := newCluster(t)
	older := []string{"cp2", "cp3"}
	c.serversBefore = func(int) []string { return older }
	const waits = "Node w1: runVMs takes effect when these servers are upgraded: cp2, cp3"
	combined := gatewayWith(t, `,"runVMs":true`)
	c.refused(c.apply(combined), waits)
	c.has(model.KindNode)

	c.refused(c.apply(nodeWith(t, "metadata: {name: w1}")))
	c.refused(c.apply(combined), waits)
	if n := c.db.Snapshot().Node("w1"); n.IsGateway() {
		t.Errorf("%+v: want the worker that it was", n)
	}
	older = nil
	c.refused(c.apply(combined))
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
	listed := c.objects[instances]
	c.unsynced(instances) // a new leader
	c.settle()
	wantCombined(true)
	c.objects[instances] = listed
	c.refused(c.delete(vm))
	wantCombined(false)
}

func TestANodeEventSaysWhyAHostIsNotServed(t *testing.T) {
	c := newCluster(t)
	node := nodeWith(t, "metadata: {name: w1}")
	if err := c.objects[nodes].Add(node); err != nil {
		t.Fatal(err)
	}
	stored := node.wanted.Apply(nil).(*model.Node)
	stored.Created = 1
	const why = "br-int belongs to OVN"
	s := c.newSession()
	s.patience, s.db = -time.Second, state.New()
	if err := s.db.Replace(1, []model.Object{stored, &model.NodeStatus{Hostname: "w1", Life: 1, Reason: why, Unsupported: true}}); err != nil {
		t.Fatal(err)
	}
	s.changed(nil, node)
	r := reporterOf(t, s)
	r.round()
	for range 3 {
		r.evaluate(r.tracked[node.UID])
	}
	if got := s.events.Queued(); len(got) != 1 || got[0] != node.event(reasonUnsupported, why) {
		t.Errorf("events %+v", got)
	}
}
