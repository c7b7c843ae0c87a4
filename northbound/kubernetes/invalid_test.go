package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

const web1MAC = "02:00:00:00:01:01"

func TestAnInvalidSecurityGroupKeepsOnlyItselfAndItsDirections(t *testing.T) {
	const badKey = `vmSelector: {matchLabels: {"not a key": x}}`
	for name, spec := range map[string]string{
		"selector":  "{" + badKey + ", ingress: [{protocol: ICMP}]}",
		"rule":      "{vmSelector: {matchLabels: {app: web}}, ingress: [{port: 22}]}",
		"dropped":   "{" + badKey + "}", // its stored rules say which direction it has
		"too large": "{vmSelector: {}, ingress: [" + repeat(2*model.MaxSecurityGroupRules, port) + "]}",
	} {
		t.Run(name, func(t *testing.T) {
			l := newTeamLab(t)
			l.populate("blue", 1)
			groups := func(labels, want string) {
				t.Helper()
				l.apply("blue", instanceYAML("web-1", "app", web1MAC, true, "labels: {"+labels+"}"))
				wantEqual(t, "groups with "+labels, l.port("blue", "web-1").SecurityGroups, want)
			}
			l.apply("blue", teamYAML(team.KindSecurityGroup, "ssh", "{vmSelector: {matchLabels: {ssh: open}}, ingress: [{protocol: TCP, port: 22}]}"),
				teamYAML(team.KindSecurityGroup, "mute", "{vmSelector: {matchLabels: {mute: it}}, egress: []}"))
			groups("app: web, ssh: open, mute: it", "[blue/mute blue/ssh blue/web]")
			l.apply("blue", teamYAML(team.KindSecurityGroup, "web", spec))
			l.wantStatus(team.KindSecurityGroup, "blue/web", "Invalid")
			groups("app: web, mute: it", "[blue/mute blue/web]")
			groups("app: web", "[blue/app:egress blue/web]")
			groups("app: web, mute: it", "[blue/mute blue/web]")
			wantEqual(t, "a VM that was no member", l.port("blue", "db-1").SecurityGroups, "[blue/db:egress blue/db:ingress]")
			wantEqual(t, "writes of a new leader", l.restart(), "0")
		})
	}
}

func TestANewVMGetsNoDefaultInTheDirectionsOfAnInvalidGroup(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindSecurityGroup, "strict", "{vmSelector: {matchLabels: {app: web}}, egress: [{port: 53}]}"))
	l.populate("blue", 1)
	wantEqual(t, "selected", l.port("blue", "web-1").SecurityGroups, "[blue/web]")
	wantEqual(t, "not selected", l.port("blue", "db-1").SecurityGroups, "[blue/db:egress blue/db:ingress]")
	l.delete(source.TeamKinds[team.KindSecurityGroup], "blue/strict")
	wantEqual(t, "without the group", l.port("blue", "web-1").SecurityGroups, "[blue/app:egress blue/web]")
}

func TestAnInvalidNetworkStillGrantsAndRevokesAccess(t *testing.T) {
	l := newTeamLab(t)
	const shared = "{cidr: 10.10.0.0/24, namespaceSelector: {matchLabels: {team: red}}"
	l.apply("blue", teamYAML(team.KindNetwork, "app", shared+"}"))
	l.apply("blue", teamYAML(team.KindNetwork, "app", shared+", pool: {start: 10.10.0.9, end: 10.10.0.2}}"))
	l.wantStatus(team.KindNetwork, "blue/app", "Invalid")
	l.apply("red", instanceYAML("guest", "blue/app", "02:00:00:00:02:01", true, webLabel))
	l.has(model.KindPort, "02:00:00:00:02:01")
	l.apply("", namespaceYAML("red", "{}"))
	l.has(model.KindPort)
}

func TestInvalidObjectsKeepWhatIsStoredButFollowOtherObjects(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", strings.Replace(example(t, "provider-network.yaml"), "namespaceSelector: {}", "namespaceSelector: {matchLabels: {team: blue}}", 1))
	l.populate("blue", 1)
	before := l.writes
	l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [a/b]}"), teamYAML(team.KindFloatingIP, "web-1", "{}"),
		serviceYAML("web", "kvnet.io/internal: maybe", "selector: {app: web}, ports: [{port: 80, targetPort: 8080}]"))
	wantEqual(t, "writes", l.writes-before, "0")
	l.wantStatus(team.KindRouter, "blue/edge", "Invalid")
	l.wantStatus(team.KindFloatingIP, "blue/web-1", "Invalid")
	l.wantStatus(team.KindService, "blue/web", "Invalid")

	l.apply("blue", teamYAML(team.KindRouter, "younger", "{networks: [app]}"))
	wantEqual(t, "networks of a younger router", l.db.Snapshot().Router("blue/younger").Internal, "[]")
	l.delete(source.Instances, "blue/web-2")
	wantEqual(t, "members", l.db.Snapshot().LoadBalancer("blue/web").Members, fmt.Sprintf("[%s]", l.port("blue", "web-1").IP))
	l.apply("", namespaceYAML("blue", "{}"))
	l.has(model.KindFloatingIP)
	if r := l.db.Snapshot().Router("blue/edge"); r.External != nil || len(r.Internal) != 2 {
		t.Errorf("router %+v", r)
	}
}

func TestAPortFollowsAVMWithAnInvalidAnnotation(t *testing.T) {
	for _, annotation := range []string{
		`interfaces: '{'`, `interfaces: '[7]'`, `interfaces: '[{"network":"app"}]'`, `interfaces: '[{"network":"app","ipAddress":7}]'`,
		`interfaces: '[{"network":"app","ipAddress":"x"}]'`, `securityGroups: x`,
	} {
		t.Run(annotation, func(t *testing.T) {
			l := newTeamLab(t)
			l.apply("", file(t, "nodes.yaml"))
			l.populate("blue", 1)
			ip := l.port("blue", "web-1").IP
			l.apply("blue", instanceYAML("web-1", "app", web1MAC, true, webLabel+", annotations: {"+annotation+"}"))
			wantEqual(t, "members", len(l.db.Snapshot().LoadBalancer("blue/web").Members), "2")
			l.apply("blue", onW2(instanceYAML("web-1", "app", web1MAC, true, "annotations: {"+annotation+"}")))
			p := l.port("blue", "web-1")
			if p.IP != ip || p.DeviceID != l.db.Snapshot().Node("w2").IntegrationBridge || slices.Contains(p.SecurityGroups, "blue/web") {
				t.Errorf("port %+v", p)
			}
			if l.latest().At(source.Instances, "blue/web-1").Complaint() == "" && !strings.Contains(l.events(), "ipAddress") {
				t.Error("no event")
			}
		})
	}
}

func onW2(instance string) string {
	return strings.Replace(instance, "nodeName: w1", "nodeName: w2", 1)
}

func TestAnInvalidElementOfAnAnnotationCostsOnlyItsInterfaceANewPort(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), `{kind: VirtualMachineInstance, metadata: {name: v, annotations: {
	    interfaces: '[{"network":"app","ipAddress":7},{"network":"db","ipAddress":"10.20.0.9"}]'}},
	  spec: {domain: {devices: {interfaces: [{name: app, macAddress: "02:00:00:00:00:01"}, {name: db, macAddress: "02:00:00:00:00:02"}]}}}}`)
	l.wantPorts("v", "blue/db 02:00:00:00:00:02 10.20.0.9 nowhere")
	l.refused(l.events(), `interface "app": annotation interfaces is invalid, so the interface has no port`)
}

func TestAnInvalidAnnotationKeepsNoPortInANetworkThatTheVMHasLeft(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", instanceYAML("web-1", "db", web1MAC, true, `annotations: {interfaces: '[{"network":"db","ipAddress":"x"}]'}`))
	l.wantPorts("web-1", "")
}

func TestAnUnreadableListOfGroupsKeepsTheStoredOnes(t *testing.T) {
	c := newCluster(t)
	c.apply(appIn(t, "blue", 1, ""), webIn(t, "blue", "app", 1, `securityGroups: '["a","b"]'`))
	for _, step := range [][2]string{{`'["a",'`, "[a b]"}, {`'["a",7,""]'`, "[a]"}} {
		c.apply(webIn(t, "blue", "app", 1, "securityGroups: "+step[0]))
		wantEqual(t, step[0], c.db.Snapshot().PortByKey(macOf(1)).SecurityGroups, step[1])
	}
}

func TestARefusedChangeOfAVMPreservesNeitherGroupsNorAccess(t *testing.T) {
	l := newTeamLab(t)
	const mac = "02:00:00:00:02:01"
	l.populate("blue", 1)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, namespaceSelector: {matchLabels: {team: red}}}"))
	l.apply("red", example(t, "team.yaml"), instanceYAML("guest", "blue/app", mac, true, webLabel))
	l.apply("red", instanceYAML("guest", "app", web1MAC, true, "labels: {}"))
	l.refused(l.events(), "its MAC "+web1MAC)
	wantEqual(t, "groups", l.port("red", "guest").SecurityGroups, "[blue/app:egress blue/app:ingress]")
	l.apply("", namespaceYAML("red", "{}"))
	l.wantPorts("guest", "")
}

func TestAnInvalidProviderNetworkOffersItsFormerTermsToNobodyNew(t *testing.T) {
	const onlyBlue, typo = "namespaceSelector: {matchLabels: {team: blue}}, ", "namespaceSelector: {}, mtu: typo, "
	l := newTeamLab(t)
	outside := func(fields string) {
		l.apply("", teamYAML(team.KindProviderNetwork, "wan", "{physicalNetwork: wan, cidr: 198.51.100.0/24, pool: {start: 198.51.100.100, end: 198.51.100.199}, external: true, "+fields+"}"))
	}
	users := func() (names []string) {
		for _, namespace := range seededTeams {
			names = append(names, fmt.Sprint(l.port(namespace, "vm") != nil, l.db.Snapshot().Router(namespace+"/edge").External != nil))
		}
		return names
	}
	l.offerLAN(onlyBlue + "ipv4Mode: External")
	outside(onlyBlue)
	for i, namespace := range seededTeams {
		l.apply(namespace, instanceYAML("vm", "lan", macOf(i+1), true, ""), teamYAML(team.KindRouter, "edge", "{networks: [], external: wan}"))
	}
	l.offerLAN(typo)
	outside(typo + "blockedPrefixes: [10.0.0.0/8]")
	wantEqual(t, "with stricter terms", users(), "[true true false false]")
	l.offerLAN(typo + "ipv4Mode: External")
	outside(typo)
	wantEqual(t, "with the same terms", users(), "[true true true true]")
}

func TestAnInvalidServiceThatMayBeInternalPublishesNothingNew(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", serviceYAML("web", "", "selector: {app: web}, ports: [{port: 80}], loadBalancerSourceRanges: [192.0.2.0/24]"))
	before := l.writes
	l.apply("blue", serviceYAML("web", "kvnet.io/internal: ture", "selector: {app: web}, ports: [{port: 80}, {port: 22}]"))
	wantEqual(t, "writes", l.writes-before, "0")
	l.apply("blue", instanceYAML("web-3", "app", macOf(9), true, webLabel))
	wantEqual(t, "members", len(l.db.Snapshot().LoadBalancer("blue/web").Members), "2")
}

func TestAStaticRouteWithoutItsNextHopStaysOffTheDefaultRoute(t *testing.T) {
	l := newTeamLab(t)
	l.addBlue()
	routes := func(hop, hop6 string) {
		l.apply("blue", edgeYAML(fmt.Sprintf("external: outside, routes: [{destination: 10.99.0.0/24, nextHop: %s}, {destination: 'fd00:99::/64', nextHop: '%s'}]", hop, hop6)))
		l.wantStatus(team.KindRouter, "blue/edge", `"reason":"Invalid"`, "routes[0].nextHop")
	}
	routes("10.11.0.9", "fd00:11::9")
	l.wantOffDefaultRoute("blue/edge", true, "10.99.0.5", "fd00:99::5")
	routes("10.10.0.1", "fd00:10::1")
	l.wantOffDefaultRoute("blue/edge", true, "10.99.0.5", "fd00:99::5")
	routes("203.0.113.9", "fd00:10::9")
	l.wantOffDefaultRoute("blue/edge", false, "10.99.0.5")
}
