package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

const (
	lanUplink   = `[{"network":"lan","interface":"eth1"}]`
	otherUplink = `[{"network":"storage","interface":"eth2"}]`
	migrating   = "phase: Running, nodeName: w1, activePods: {pod: w1, next: w2}"
)

var (
	readNode     = model.NodeStatus{InterfacesKnown: true}
	handMadeNode = model.NodeStatus{InterfacesKnown: true, Unbound: []model.UnboundInterface{{Name: "int-to-lan", Bridge: model.BridgeIntegration}}}
)

// setWorker gives the node wN its uplinks and its status.
func (l *teamLab) setWorker(n int, uplinks string, st model.NodeStatus) {
	st.Hostname = fmt.Sprint("w", n)
	annotations := fmt.Sprint("sonaproject.github.io/data-ip: 10.0.0.", n)
	if uplinks != "" {
		annotations += ", sonaproject.github.io/physnet-config: '" + uplinks + "'"
	}
	l.apply("", fmt.Sprintf("{kind: Node, metadata: {name: %s, annotations: {%s}}, status: {addresses: [{type: InternalIP, address: 192.168.0.%d}]}}",
		st.Hostname, annotations, n))
	st.Life = l.db.Snapshot().Node(st.Hostname).Created
	l.storeDecision(&st)
	l.drain()
}

// newUplinkLab has a network of each kind, and the node w1 with their uplink.
func newUplinkLab(t *testing.T) *restoreLab {
	l := newRestoreLab(t)
	l.apply("", officeYAML(""), teamYAML(team.KindProviderNetwork, "flat", "{physicalNetwork: lan, cidr: 192.0.2.0/24, pool: {start: 192.0.2.2, end: 192.0.2.254}, namespaceSelector: {}}"))
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), `{kind: NetworkAttachmentDefinition, metadata: {name: onos, annotations: {network-config:
  '{"type":"VLAN","segmentId":7,"mtu":1500,"cidr":"10.1.0.0/24","gatewayIp":"10.1.0.1","ipPool":{"start":"10.1.0.2","end":"10.1.0.9"}}'}},
  spec: {config: '{"type":"kvnet"}'}}`)
	l.setWorker(1, lanUplink, readNode)
	l.gate.open()
	return l
}

func (l *teamLab) watcher() *Watcher {
	w := &Watcher{c: Config{DB: l.db}}
	w.now.Store(&attempt{session: l.session})
	return w
}

var nextInterface = "next/" + defaults.HashedInterfaceName("net")

func TestAMigrationThatWouldLoseTheUplinkIsRefused(t *testing.T) {
	const lacks = "node w2 does not have the uplink lan"
	for name, c := range map[string]struct {
		network, iface, status, uplinks string
		node                            model.NodeStatus
		want                            string
	}{
		"VLAN":                 {"office", "", migrating, otherUplink, readNode, lacks},
		"FLAT with macAddress": {"flat", "macAddress: '" + macOf(1) + "'", migrating, otherUplink, readNode, lacks},
		"no uplink at all":     {"office", "", migrating, "", readNode, lacks},
		"ONOS-style":           {"onos", "", migrating, "", readNode, lacks},
		"unscheduled pod":      {"office", "", "phase: Running, nodeName: w1, activePods: {pod: w1, next: ''}", "", readNode, lacks},
		"receiver": {"office", "", "phase: Scheduling, activePods: {next: w2}, migrationState: {sourceNode: w1, sourceState: {virtualMachineInstanceUID: sender}}",
			"", readNode, lacks},

		"with the uplink":           {"office", "", migrating, lanUplink, readNode, ""},
		"ONOS-style with an uplink": {"onos", "", migrating, otherUplink, readNode, ""},
		"tunnels":                   {"app", "", migrating, "", readNode, ""},
		"start on another node":     {"office", "", "phase: Scheduling, activePods: {next: w2}", otherUplink, readNode, ""},
		"hotplug in place":          {"office", "", "phase: Running, nodeName: w2, activePods: {next: w2}", otherUplink, readNode, ""},
		"hand-made uplink":          {"office", "", migrating, "", handMadeNode, ""},
		"unread node":               {"office", "", migrating, otherUplink, model.NodeStatus{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			l := newUplinkLab(t)
			l.setWorker(2, c.uplinks, c.node)
			vm := guest{name: "vm", network: c.network, iface: c.iface}
			l.apply("blue", vm.machine(), vm.instance(runningOn("w1", macOf(1))))
			if l.port("blue", "vm") == nil {
				t.Fatalf("the VM has no port: %s", l.events())
			}
			l.apply("blue", vm.instance(c.status))
			w := l.watcher()
			for range 3 { // as the kubelet retries
				reason, known := w.RefusalOf("w2", "blue", nextInterface)
				if !known || !strings.Contains(reason, c.want) || (reason == "") != (c.want == "") {
					t.Fatalf("the refusal is %q (known: %t), want %q", reason, known, c.want)
				}
			}
			events := slices.DeleteFunc(l.session.events.Queued(), func(e kubeevent.Event) bool { return !strings.Contains(e.Text, "migration is refused") })
			if c.want == "" && len(events) > 0 || c.want != "" && (len(events) != 1 || events[0].Kind != source.Machines.Name || !strings.Contains(events[0].Text, c.want)) {
				t.Errorf("the events are %+v", events)
			}
			for _, e := range events {
				if !strings.Contains(e.Text, "repair the uplink, or to cordon node w2 and delete that pod") {
					t.Errorf("the event names no way out: %s", e.Text)
				}
			}
		})
	}
}

func TestARefusalFollowsTheNodesAndTheVM(t *testing.T) {
	l := newUplinkLab(t)
	l.setWorker(2, otherUplink, readNode)
	vm := guest{name: "vm", network: "office"}
	l.apply("blue", vm.machine(), vm.instance(runningOn("w1", macOf(1))))
	l.apply("blue", vm.instance(migrating))
	expect := func(when, want string) {
		t.Helper()
		if reason, _ := l.watcher().RefusalOf("w2", "blue", nextInterface); !strings.Contains(reason, want) || (reason == "") != (want == "") {
			t.Errorf("%s: the refusal is %q, want %q", when, reason, want)
		}
	}
	setCarrier := func(node string, up bool) {
		l.db.HostsObserved([]state.Observation{{Hostname: node, Host: &model.Host{Hostname: node}, Interfaces: []model.Interface{{Hostname: node, Name: "eth1", Up: up}}}})
		l.drain()
	}
	expectKnown := func(want bool) {
		t.Helper()
		starting := &Watcher{c: Config{DB: l.db}}
		if _, known := starting.RefusalOf("w2", "blue", nextInterface); known != want {
			t.Errorf("a leader that has not read Kubernetes responds: %t, want %t", known, want)
		}
	}
	expect("at first", "does not have")
	expectKnown(false)
	l.setWorker(2, lanUplink, readNode)
	expect("with the uplink", "")
	expectKnown(true)
	setCarrier("w2", false)
	expect("without a carrier", "the uplink lan of network kvnet.io/office is down on node w2")
	setCarrier("w1", false)
	expect("if the source has none either", "")
	setCarrier("w1", true)
	vm.network = "app"
	l.apply("blue", vm.machine(), vm.instance(migrating))
	expect("on the way into a tunnel network", "")
}

func TestAVMLearnsThatItsNodeHasNoUplinkAtAll(t *testing.T) {
	l := newUplinkLab(t)
	l.setWorker(2, "", model.NodeStatus{})
	vm := guest{name: "vm", network: "office"}
	l.apply("blue", vm.machine(), vm.instance(runningOn("w2", macOf(1))))
	for _, c := range []struct {
		name  string
		node  model.NodeStatus
		warns bool
	}{{"unread", model.NodeStatus{}, false}, {"read", readNode, true}, {"with a hand-made uplink", handMadeNode, false}} {
		l.setWorker(2, "", c.node)
		if strings.Contains(l.told(), "worker w2 does not have physicalNetwork lan") != c.warns {
			t.Errorf("%s: the events are:\n%s", c.name, l.told())
		}
	}
}
