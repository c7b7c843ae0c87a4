package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

var plainYAML = teamYAML(team.KindNetwork, "lab", "{plain: true}")

func plainVMYAML(meta string) string {
	return instanceYAML("hv", "lab", "02:00:00:00:09:01", true, meta)
}

// newPlainLab has the VM blue/hv in the plain Network lab.
func newPlainLab(t *testing.T) *teamLab {
	l := newTeamLab(t)
	l.inputs.PlainNetworks = true
	l.apply("blue", plainYAML, plainVMYAML(webLabel))
	return l
}

func (l *teamLab) wantPlainPort(when string) {
	l.t.Helper()
	p := l.port("blue", "hv")
	if p == nil || !l.db.Snapshot().Network(p.NetworkID).IsPlain() {
		l.t.Fatalf("%s, the VM has no port in a plain network: %s", when, l.events())
	}
	if !p.Addressless() || len(p.SecurityGroups)+len(p.AllowedAddresses)+len(p.AllowedMACs) > 0 {
		l.t.Errorf("%s, the port has addresses or groups: %+v", when, p)
	}
}

func TestOnlyANewPlainNetworkNeedsTheSetting(t *testing.T) {
	l := newPlainLab(t)
	l.wantPlainPort("at first")
	wantEqual(t, "events", l.events(), "<nil>")
	l.wantStatus(team.KindNetwork, "blue/lab", `"reason":"Ready"`, `"mtu":1446`, `"gateway":null`, `"pool":null`)
	segment := l.db.Snapshot().Network("blue/lab").SegmentID

	l.inputs.PlainNetworks = false
	l.restart()
	l.wantPlainPort("without the setting")
	l.apply("red", plainYAML)
	l.wantStatus(team.KindNetwork, "red/lab", "NotAllowed", "plainNetworks")
	l.loseStore()
	l.wantPlainPort("after the loss of the store")
	wantEqual(t, "the restored segment", l.db.Snapshot().Network("blue/lab").SegmentID, fmt.Sprint(segment))
	wantEqual(t, "the refused Network", l.db.Snapshot().Network("red/lab"), "<nil>")
}

func TestAPlainNetworksMTULeavesRoomForATag(t *testing.T) {
	l := newPlainLab(t)
	l.byREST(&model.Node{Hostname: "w1"})
	defer l.db.HostsObserved([]state.Observation{{Hostname: "w1"}})
	for _, c := range []struct{ node, want int }{{1400, 1346}, {1553, 1446}, {1554, 1500}, {9000, 1500}} {
		agent := model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: c.node}}}
		l.db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: agent}}})
		name := fmt.Sprint("n", c.node)
		l.apply("blue", teamYAML(team.KindNetwork, name, "{plain: true}"))
		l.wantStatus(team.KindNetwork, "blue/"+name, fmt.Sprintf(`"mtu":%d`, c.want))
	}
	l.wantStatus(team.KindNetwork, "blue/n1400", `"mtu":1346`)
	l.apply("blue", teamYAML(team.KindNetwork, "lab", "{plain: true, mtu: 8950}"))
	l.refused(l.told(), "8946")
}

func TestWhatCannotWorkInAPlainNetworkSaysSo(t *testing.T) {
	const service = "selector: {app: web}, ports: [{port: 80}]"
	asks := func(field string) string {
		return plainVMYAML(`annotations: {interfaces: '[{"network":"lab",` + field + `}]'}`)
	}
	for _, c := range []struct{ manifest, want string }{
		{asks(`"ipAddress":"10.1.0.5"`), "ipAddress has no effect: network blue/lab is plain"},
		{asks(`"allowedAddresses":["10.1.0.5"]`), "allowedAddresses has no effect: network blue/lab is plain"},
		{asks(`"allowedMacs":["52:54:00:00:00:01"]`), "allowedMacs has no effect: network blue/lab is plain"},
		{teamYAML(team.KindRouter, "edge", "{networks: [lab]}"), "is not attached: it is plain"},
		{teamYAML(team.KindFloatingIP, "hv", "{network: lab, address: 10.1.0.5}"), "blue/lab is plain"},
		{teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}}"), "the SecurityGroup has no effect on"},
		{teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: [{network: lab}]}"), "is plain, so it has no prefix"},
		{serviceYAML("web", "", service), "the Service has no effect on"},
		{serviceYAML("web", "kvnet.io/network: lab", service), "is plain, so kvnet knows no address"},
		{teamYAML(team.KindNetwork, "lab", "{plain: true, namespaceSelector: {}}"), "plain excludes"},
		{teamYAML(team.KindNetwork, "lab", "{cidr: 10.1.0.0/24}"), "plain cannot be changed"},
		{`{kind: NetworkAttachmentDefinition, metadata: {name: old, annotations: {network-config: '{"type":"VXLAN","segmentId":7,"mtu":1446,"plain":true}'}}}`, "plain is not supported"},
	} {
		t.Run(c.want, func(t *testing.T) {
			l := newPlainLab(t)
			l.apply("blue", c.manifest)
			l.refused(l.told(), c.want)
			l.wantPlainPort("afterwards")
			l.apply("red", instanceYAML("guest", "blue/lab", "02:00:00:00:09:02", true, ""))
			wantEqual(t, "the port of another namespace", l.port("red", "guest"), "<nil>")
		})
	}
}

func TestAFloatingIPWaitsForAnInterfaceThatIsNotPlain(t *testing.T) {
	l := newPlainLab(t)
	l.apply("blue", example(t, "team.yaml"), teamYAML(team.KindFloatingIP, "hv", "{vm: hv}"))
	l.wantStatus(team.KindFloatingIP, "blue/hv", "a Network that is not plain")
	l.wantPlainPort("beside the example's groups")
}

func TestAPolicyListsTheVMsOfPlainNetworksUnlessItIsAQuarantine(t *testing.T) {
	l := newPlainLab(t)
	l.apply("", denyYAML("smtp", "namespaceSelector: {}", 25))
	l.wantStatus(team.KindFirewallPolicy, "smtp", `"uncoveredVMs":["blue/hv"]`, "plain")
	l.apply("", teamYAML(team.KindFirewallPolicy, "quarantine", "{priority: 1, action: Deny, namespaceSelector: {}, egress: [{}]}"))
	l.wantStatus(team.KindFirewallPolicy, "quarantine", `"uncoveredVMs":null`)
	l.refused(l.db.Snapshot().QuarantinedBy(l.port("blue", "hv")), "quarantine")
}

func TestARecreatedNetworkMayChangePlain(t *testing.T) {
	l := newPlainLab(t)
	recreate := func(manifest string) {
		l.unset(l.latest().At(source.TeamKinds[team.KindNetwork], "blue/lab"))
		l.apply("blue", manifest)
	}
	recreate(teamYAML(team.KindNetwork, "lab", "{cidr: 10.1.0.0/24, namespaceSelector: {}}"))
	l.apply("red", instanceYAML("guest", "blue/lab", "02:00:00:00:09:02", true, ""))
	for _, p := range []*model.Port{l.port("blue", "hv"), l.port("red", "guest")} {
		if p == nil || !p.IP.IsValid() || len(p.SecurityGroups) == 0 {
			t.Fatalf("a port of the ordinary Network lacks its address or groups: %+v", p)
		}
	}
	recreate(plainYAML)
	l.wantPlainPort("in the end")
	wantEqual(t, "the port of another namespace", l.port("red", "guest"), "<nil>")
}

func TestAPodInAPlainNetworkGetsNoAddress(t *testing.T) {
	l := newPodLab(newPlainLab(t))
	c := l.start("blue", "a", "lab")
	wantEqual(t, "the response", fmt.Sprint(c.Network, c.Subnets, c.Refusal), "blue/lab[]")
	l.refused(l.start("blue", "b", withIPs("", "lab", "10.1.0.5")).Refusal, "blue/lab is plain")
	wantEqual(t, "ports", l.ports(), "map[blue/a/net1:invalid IP]")
}

func TestAVMBeyondThePortsOfAPlainNetworkIsTold(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores hundreds of ports")
	}
	l := newPlainLab(t)
	var vms []string
	for i := range model.MaxPlainPorts {
		vms = append(vms, instanceYAML(fmt.Sprint("vm", i), "lab", fmt.Sprintf("02:00:00:00:0a:%02x", i), true, ""))
	}
	l.apply("blue", vms...)
	wantEqual(t, "warnings", strings.Count(l.events(), "older ports"), "1")
	l.delete(source.Instances, "blue/hv")
	wantEqual(t, "events when there is room", l.events(), "<nil>")
}
