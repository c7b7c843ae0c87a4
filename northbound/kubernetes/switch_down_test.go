package kubernetes

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestATeamLearnsThatASwitchIsDown(t *testing.T) {
	l := newRestoreLab(t)
	l.apply("", file(t, "nodes.yaml"))
	vm := guest{name: "vm", network: "app"}
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside}"),
		vm.machine(), vm.instance(runningOn("w1", macOf(1))))
	node := l.db.Snapshot().Node("w1")
	expect := func(nodeState model.NodeState, want team.PortState) {
		t.Helper()
		l.storeDecision(&model.NodeStatus{Hostname: node.Hostname, Life: node.Created, State: nodeState})
		l.drain()
		if shown := l.shownPort("blue/vm.net"); !strings.Contains(shown, string(want)) {
			t.Errorf("the Port is %s, want %s", shown, want)
		}
		if strings.Contains(l.told(), "blue/vm: NotAsWanted: the switch of node w1 is down") != (want == team.PortSwitchDown) {
			t.Errorf("the Port is %s, and the events are:\n%s", want, l.told())
		}
	}
	expect(model.NodeComplete, team.PortRunning) // it has yet to connect to a new leader
	expect(model.NodeIncomplete, team.PortSwitchDown)
	l.db.SwitchConnected(model.Switch{DPID: node.IntegrationDPID()}, nil)
	expect(model.NodeIncomplete, team.PortRunning) // for another reason

	l.observe("a lost gateway")
	l.wantStatus(team.KindRouter, "blue/edge", "its switch is down", "administrator")
	if strings.Contains(l.told(), "gateway field") {
		t.Errorf("a Router has no such field:\n%s", l.told())
	}
}

func TestATeamLearnsThatItsRouterHasNoWayOut(t *testing.T) {
	l := newRestoreLab(t)
	l.apply("", file(t, "nodes.yaml"))
	vm := guest{name: "vm", network: "app"}
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside}"),
		vm.machine(), vm.instance(runningOn("w1", macOf(1))), teamYAML(team.KindFloatingIP, "vm", "{vm: vm}"))
	r := l.db.Snapshot().Router("blue/edge")
	l.storeDecision(&model.RouterStatus{Name: r.Name, Life: r.Created, Gateway: "gw1", PeerIP: r.Peer.IP, PeerMAC: upstreamMAC, PeerWrite: r.Peer.Write})
	for _, isCut := range []bool{false, true, false} {
		hop := model.NextHop{NetworkID: r.External.NetworkID, IP: r.Peer.IP, Reachable: []string{"gw1"}}
		if isCut {
			hop.Reachable, hop.Unreachable = nil, hop.Reachable
		}
		l.db.NextHopObserved(hop)
		l.drain()
		router, floating := l.status(team.KindRouter, "blue/edge"), l.status(team.KindFloatingIP, "blue/vm")
		if !strings.Contains(router, `"reason":"Ready"`) || strings.Contains(router, "[NoWayOut]") != isCut || strings.Contains(floating, `"reason":"Ready"`) == isCut {
			t.Errorf("cut off: %t\nthe Router: %s\nthe FloatingIP: %s", isCut, router, floating)
		}
	}
}
