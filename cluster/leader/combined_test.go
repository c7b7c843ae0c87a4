package leader_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// combinedNode is a worker with the gateway role. Its uplinks name no physical bridge.
func combinedNode(i int) *model.Node {
	n := uplinkedGateway(i)
	n.Type, n.EnableGateway = model.NodeWorker, true
	for j := range n.PhysIntfs {
		n.PhysIntfs[j].PhysBridge = ""
	}
	return n
}

// addCombined adds a combined node and connects its bridges.
func (u uplinked) addCombined(i int) {
	u.client(combinedNode(i))
	u.reportUplinks(i, "")
	connect(u.db, state.NodeBridges(combinedNode(i))...)
}

// reportUplinks has the OVSDB of a node report its uplinks, all up but one.
func (u uplinked) reportUplinks(node int, down string) {
	name := fmt.Sprint("gw", node)
	o := state.Observation{Hostname: name, Host: &model.Host{Hostname: name, Managed: true, Settled: true}}
	for _, p := range physical {
		o.Interfaces = append(o.Interfaces, model.Interface{Hostname: name, Name: p, Bridge: model.PhysicalBridge(p), Up: p != down})
	}
	u.db.HostsObserved([]state.Observation{o})
}

func (u uplinked) setRole(node int, on bool) {
	n := combinedNode(node)
	n.EnableGateway = on
	u.client(n)
}

func (u uplinked) expectState(node string, want model.NodeState, reason string) {
	u.t.Helper()
	synctest.Wait()
	if st := u.db.Snapshot().NodeStatus(node); st.State != want || !strings.Contains(st.Reason, reason) {
		u.t.Fatalf("%s is %s because of %q, want %s and %q", node, st.State, st.Reason, want, reason)
	}
}

func TestCombinedNodesAreGateways(t *testing.T) {
	for name, run := range map[string]func(uplinked){
		"each has an external MAC": func(u uplinked) {
			db := u.db.Snapshot()
			if a, b := db.NodeStatus("gw1").ExternalMAC, db.NodeStatus("gw2").ExternalMAC; a.IsZero() || b.IsZero() || a == b {
				u.t.Errorf("they have %s and %s", a, b)
			}
		},
		"an uplink is down": func(u uplinked) {
			u.reportUplinks(1, "unused")
			u.expect(time.Hour, "gw1")
			u.reportUplinks(1, "out")
			u.expect(300*time.Millisecond, "gw2")
			u.expectState("gw1", model.NodeIncomplete, "interface out to physical network out is down")
			u.reportUplinks(1, "")
			u.expectState("gw1", model.NodeComplete, "")
			u.expect(time.Hour, "gw2")
		},
		"an uplink stays down while OVSDB is unreachable": func(u uplinked) {
			u.reportUplinks(2, "out")
			u.reportUplinks(1, "out")
			u.expect(time.Minute, "gw1")
			u.db.HostsObserved([]state.Observation{{Hostname: "gw2", Host: &model.Host{Hostname: "gw2", Reason: "refused"}}})
			u.expect(time.Hour, "gw1")
		},
		"br-gw goes": func(u uplinked) {
			u.db.SwitchDisconnected(combinedNode(1).GatewayDPID(), "deleted")
			u.expectState("gw1", model.NodeIncomplete, "from br-gw")
			u.wire.say(decide.Fails)
			u.expect(time.Millisecond, "gw2")
		},
		"br-gw is silent but serves": func(u uplinked) {
			u.db.SwitchChanged(combinedNode(1).GatewayDPID(), func(sw *model.Switch) { sw.Silent = true })
			u.wire.say(decide.Serves)
			u.expect(time.Hour, "gw1")
			u.wire.say(decide.Fails)
			u.expect(time.Millisecond, "gw2")
		},
		"it is drained": func(u uplinked) {
			n := combinedNode(1)
			n.Drained = true
			u.client(n)
			u.expect(time.Second, "gw2")
			u.expectState("gw1", model.NodeComplete, "")
		},
		"the role goes and returns": func(u uplinked) {
			u.setRole(1, false)
			u.db.SwitchDisconnected(combinedNode(1).GatewayDPID(), "deleted")
			u.expect(0, "gw2")
			u.expectState("gw1", model.NodeComplete, "")
			u.setRole(2, false)
			u.expect(0, "")
			u.setRole(1, true)
			u.expect(time.Minute, "")
			connect(u.db, combinedNode(1).GatewayDPID())
			u.expect(0, "gw1")
			u.expectState("gw1", model.NodeComplete, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(newUplinked(t, uplinked.addCombined)) })
		})
	}
}
