package kubernetes

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

var update = flag.Bool("update", false, "rewrite testdata/seeded.txt")

// seededValues are what the variables of seededManifests stand for.
var seededValues = map[string][]string{
	"NET":    {"app", "db"},
	"ANY":    {"app", "app", "db", "lan", "blue/app", "other", "blue/old"},
	"NETS":   {"app", "db", "app, db", "app, far", "app, db, far"},
	"ROUTER": {"edge", "edge", "second"},
	"NAME":   {"web", "second"},
	"VM":     {"web-1", "web-2", "db-1", "two"},
	"APP":    {"web", "db"},
	"TEAM":   {"blue", "red"},
	"NODE":   {"w1", "w2", "gw1"},
	"PORT":   {"80", "8080"},
	"CIDR":   {"10.10.0.0/24", "10.20.0.0/24"},
	"IP":     {"10.10.0.9", "10.10.0.10", "10.20.0.9", "192.168.7.9"},
	"SELECT": {"{}", "{}", "{matchLabels: {team: blue}}"},
	"PEER":   {"", "network: app", "securityGroup: web", "securityGroup: second", "cidr: 10.10.0.0/24", "cluster: true", "cluster: false", "cidr: 0.0.0.0/32"},
	"OF_NETWORK": {"", "dnsDomain: corp", "namespaceSelector: {}", "cidr6: 'fd00:1::/64'", "defaultRoute: false", "clusterIngress: true", "mtu: 1450",
		"namespaceSelector: {matchLabels: {team: red}}", "dnsServers: [127.0.0.53]", "ipv6Mode: typo", "ipv4Mode: External",
		"ipv4Mode: External, evpn: rack"},
	"VNI": {"10100", "10200"},
	"OF_ROUTER": {"", "external: outside", "external: outside, evpn: {instance: rack, cidrs: [198.51.100.0/24]}", "external: outside", "external: outside, routeExternal: true",
		"external: outside, routes: [{destination: 10.99.0.0/24, nextHop: 10.10.0.9}]", "external: outside, routes: [{destination: 10.99.0.0/24, nextHop: 10.20.0.9}]"},
	"PEERS":      {"10.50.0.0/15", "10.50.0.0/15", "10.50.0.0/15, 'fd00:1::/64'", "10.51.0.0/16"},
	"KEY":        {"4f9c27d1", "4f9c27d1", "4f9c27d1", "77e01b3a"},
	"CLIENTS":    {"", "198.51.100.0/24", "192.0.2.0/24"},
	"DIRECTION":  {"ingress", "egress"},
	"OF_SERVICE": {"", `kvnet.io/internal: "true"`, "kvnet.io/network: db", "kvnet.io/share-address: router", "kvnet.io/internal: typo"},
	"OF_OUTSIDE": {"", "dnsServers: [192.0.2.53]", "floatingPool: {start: 198.18.0.1, end: 198.18.0.250}", "routedPrefixes: [10.0.0.0/8]",
		"blockedPrefixes: [198.51.100.0/24]"},
	"OF_LAN": {"", "ipv4Mode: External", "dnsDomain: lan", `grantedMacs: [{start: "52:54:00:00:00:00", end: "52:54:00:00:00:ff"}]`},
	"OF_OLD": {"", `,"sharedWith":["red"]`, `,"sharedWith":[]`, `,"grantedAddresses":["10.10.0.0/24"]`, ",typo"},
	"ASKS": {`"ipAddress":"10.10.0.9"`, `"ipAddress":"10.10.0.1"`, `"allowedAddresses":["10.10.0.10"]`, `"allowedAddresses":["10.10.0.0/28"]`,
		`"allowedMacs":["52:54:00:00:00:01"]`, `"bandwidth":{"egress":"1M"}`, `"ipAddress":7`},
}

var seededTeams = []string{"blue", "red"}

// seededManifests returns objects of a namespace, whose number is $N and whose peer is $OTHER, and objects of the cluster.
func seededManifests() (namespaced, global []string) {
	const asks = `labels: {app: $APP}, annotations: {interfaces: '[{"network":"app",$ASKS}]'}`
	const twoInterfaces = `{domain: {devices: {interfaces: [{name: a}, {name: b}]}},
		networks: [{name: default, pod: {}}, {name: a, multus: {networkName: app}}, {name: b, multus: {networkName: $ANY}}]}`
	namespaced = []string{
		teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, $OF_NETWORK}"),
		teamYAML(team.KindNetwork, "db", "{cidr: $CIDR, $OF_NETWORK}"),
		teamYAML(team.KindRouter, "$ROUTER", "{networks: [$NETS], $OF_ROUTER}"),
		teamYAML(team.KindRouter, "edge", "{networks: [$NETS], peerings: [{namespace: $OTHER, router: edge, key: $KEY, cidrs: [$PEERS]}], $OF_ROUTER}"),
		teamYAML(team.KindFloatingIP, "web-1", "{vm: $VM}"),
		teamYAML(team.KindFloatingIP, "second", "{vm: $VM, externalAddress: 203.0.113.150}"),
		teamYAML(team.KindFloatingIP, "second", "{network: $NET, address: $IP}"),
		teamYAML(team.KindSecurityGroup, "$NAME", "{vmSelector: {matchLabels: {app: $APP}}, $DIRECTION: [{protocol: TCP, port: $PORT, $PEER}]}"),
		serviceYAML("$NAME", "$OF_SERVICE", "selector: {app: $APP}, ports: [{port: $PORT}], loadBalancerSourceRanges: [$CLIENTS]"),
		serviceYAML("$NAME", `kvnet.io/internal: "true"`, "selector: {app: $APP}, ports: [{port: $PORT}], loadBalancerIP: $IP"),
		instanceYAML("web-1", "$ANY", "02:00:00:00:0$N:01", true, "labels: {app: $APP}"),
		instanceYAML("web-2", "app", "02:00:00:00:0$N:02", true, asks),
		instanceYAML("db-1", "$ANY", "02:00:00:00:01:03", false, "labels: {app: $APP}"),
		instanceYAML("db-1", "blue/old", "02:00:00:00:0$N:03", true, `annotations: {securityGroups: '["o"]', interfaces: '[{"network":"old",$ASKS}]'}`),
		"{kind: VirtualMachine, metadata: {name: two}, spec: {template: {metadata: {" + asks + "}, spec: " + twoInterfaces + "}}}",
		"{kind: VirtualMachineInstance, metadata: {name: two, " + asks + "}, spec: " + twoInterfaces + ", status: {nodeName: $NODE, activePods: {pod$N: w1}}}",
		`{kind: NetworkAttachmentDefinition, metadata: {name: other}, spec: {config: '{"type":"bridge"}'}}`,
	}
	global = []string{
		teamYAML(team.KindProviderNetwork, "outside", `{physicalNetwork: outside, cidr: 203.0.113.0/24, pool: {start: 203.0.113.100, end: 203.0.113.199},
			external: true, namespaceSelector: $SELECT, $OF_OUTSIDE}`),
		teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: external, vlan: 7, cidr: 192.168.7.0/24, pool: {start: 192.168.7.2, end: 192.168.7.254}, namespaceSelector: $SELECT, $OF_LAN}"),
		namespaceYAML("$TEAM", "{team: $TEAM}"),
		teamYAML("EVPNInstance", "rack", "{namespace: $TEAM, vni: $VNI, routedPrefixes: [$CIDR]}"),
		definitionText("blue", "old", 10, "$OF_OLD", "kvnet"),
		teamYAML(team.KindFirewallPolicy, "deny", "{priority: 1, action: Deny, namespaceSelector: $SELECT, $DIRECTION: [{protocol: TCP, port: $PORT}]}"),
		"{kind: Node, metadata: {name: w2}, status: {addresses: [{type: InternalIP, address: 192.168.0.12}]}}",
		onosYAML("SecurityGroup", "id: o, name: o"),
		onosYAML("SecurityGroupRule", "id: r, securityGroupId: o, direction: $DIRECTION, protocol: TCP, portRangeMin: $PORT"),
		onosYAML("LoadBalancer", "name: o, networkId: old, vip: 10.10.0.200, members: [$IP], rules: [{protocol: TCP, portRangeMin: $PORT, portRangeMax: 8080}]"),
		onosYAML("FloatingIP", "id: o, routerName: none, networkName: none, floatingIp: 192.0.2.9, fixedIp: $IP"),
		onosYAML("VirtualRouter", `name: o, mac: "fe:00:00:00:00:01", internal: [old], peerings: [{router: p, key: $KEY, cidrs: [$PEERS]}]`),
		onosYAML("VirtualRouter", `name: o, mac: "fe:00:00:00:00:01", internal: [old], routes: [{destination: 10.99.0.0/24, nexthop: $IP}]`),
	}
	return namespaced, global
}

// seededLab makes random changes to two teams, in a store of its own.
type seededLab struct {
	*restoreLab
	random *rand.Rand
}

func newSeededLab(t *testing.T, seed uint64) *seededLab {
	l := &seededLab{restoreLab: newRestoreLab(t), random: rand.New(rand.NewPCG(seed, 1))}
	l.storeDecision(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.apply("", file(t, "nodes.yaml"))
	l.populate("blue", 1)
	l.populate("red", 2)
	l.converge()
	return l
}

func (l *seededLab) pick(list []string) string { return list[l.random.IntN(len(list))] }

// draw returns the manifest of an object of the cluster, or of one in a team's namespace.
func (l *seededLab) draw(isGlobal bool) (namespace, manifest string) {
	n := l.random.IntN(len(seededTeams))
	manifests, global := seededManifests()
	if namespace = seededTeams[n]; isGlobal {
		namespace, manifests = "", global
	}
	return namespace, os.Expand(l.pick(manifests), func(name string) string {
		switch name {
		case "N":
			return fmt.Sprint(n + 1)
		case "OTHER":
			return seededTeams[1-n]
		}
		return l.pick(seededValues[name])
	})
}

// change makes one change, reconciles what that queues, and describes it.
func (l *seededLab) change() string {
	x := l.random.IntN(30)
	if x == 0 {
		agent := model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: 1400 + 100*l.random.IntN(2)}}}
		l.db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: agent}}})
		l.drain()
		return fmt.Sprint("an agent reports ", agent.MTUs)
	}
	namespace, text := l.draw(x < 9)
	o := manifestIn(l.t, namespace, text)[0]
	if l.random.IntN(7) == 0 && o.Kind != source.Namespaces {
		l.delete(o.Kind, o.Path())
		return "delete " + o.String()
	}
	l.apply(namespace, text)
	return "apply " + o.String() + ": " + strings.Join(strings.Fields(text), " ")
}

// incidental matches what differs between runs, and the fields of a patch that remove something.
var incidental = regexp.MustCompile(`"(lastTransitionTime|salt)":"[^"]*",?|"observedGeneration":\d+,?|"\w+":null,?`)

// picture has a sorted line for each stored object, view, status and event.
func (l *teamLab) picture() []string {
	lines := map[string]bool{}
	add := func(format string, args ...any) {
		lines[incidental.ReplaceAllString(fmt.Sprintf(format, args...), "")] = true
	}
	for _, kind := range model.WantedKinds {
		for o := range l.db.Snapshot().Objects(kind) {
			add("stored %s %s: %s", kind, o.Key(), asJSON(l.t, o))
		}
	}
	for _, k := range source.Kinds {
		for _, o := range l.latest().All(k) {
			if len(o.RawStatus) > 0 {
				add("status %s: %s", o, o.RawStatus)
			}
			if k == source.NetworkDefinitions {
				add("config %s: %s", o, o.Plugin.Text)
			}
			if !o.Allocated.IsZero() {
				raw, _ := json.Marshal(o.Allocated)
				add("record %s: %s", o, raw)
			}
		}
	}
	for _, e := range l.lastingEvents() {
		add("event %s %s: %s: %s", e.Kind, path.Join(e.Namespace, e.Name), e.Reason, e.Text)
	}
	return slices.Sorted(maps.Keys(lines))
}

// difference returns the lines that only one of two pictures has.
func difference(before, after []string) string {
	var out strings.Builder
	for _, line := range before {
		if !slices.Contains(after, line) {
			fmt.Fprintln(&out, "-", line)
		}
	}
	for _, line := range after {
		if !slices.Contains(before, line) {
			fmt.Fprintln(&out, "+", line)
		}
	}
	return out.String()
}

// The recording shows a reviewer what a change of the code does to users.
func TestASeededClusterIsAsRecorded(t *testing.T) {
	l := newSeededLab(t, 1)
	for range 60 {
		l.change()
		l.converge()
	}
	if *update {
		l.must(os.WriteFile("testdata/seeded.txt", []byte(strings.Join(l.picture(), "\n")+"\n"), 0o644))
	}
	if d := difference(strings.Split(strings.TrimSpace(file(t, "seeded.txt")), "\n"), l.picture()); d != "" {
		t.Errorf("if this is intended, run the test with -update:\n%s", d)
	}
}

// The lab reconciles only what is queued, so this fails if a decision reads something without recording it.
func TestAfterEachChangeAFullPassChangesNothing(t *testing.T) {
	steps := 1500
	if testing.Short() {
		steps = 150
	}
	l := newSeededLab(t, testseed.Get(t))
	for i := range steps {
		change := l.change()
		for revision := int64(-1); revision != l.db.Snapshot().Revision(); { // a prefix is released before it is claimed
			revision = l.db.Snapshot().Revision()
			l.decideRoutes()
			l.drain()
		}
		l.writeStatuses()
		before := l.picture()
		l.expectNoForeignNames()
		events := len(l.session.events.Queued())
		for _, x := range l.allSubjects() {
			l.add(x)
		}
		l.converge()
		if d := difference(before, l.picture()); d != "" || len(l.session.events.Queued()) != events {
			t.Fatalf("step %d, %s: a full pass adds %d events, and changes:\n%s", i, change, len(l.session.events.Queued())-events, d)
		}
	}
}

func TestAChangeReconcilesOnlyWhatItConcerns(t *testing.T) {
	l := newSeededLab(t, 0)
	for i := range 5 {
		name := fmt.Sprint("other", i)
		selector := "{app: " + name + "}"
		l.apply("blue", instanceYAML(name, "app", nthMAC(i), true, "labels: "+selector), serviceYAML(name, "", "ports: [{port: 80}], selector: "+selector),
			teamYAML(team.KindSecurityGroup, name, "{ingress: [{}], vmSelector: {matchLabels: "+selector+"}}"))
	}
	l.apply("red", vmYAML("new", "app", 1, asksFor("10.10.0.9")), teamYAML(team.KindFloatingIP, "new", "{vm: new}"))
	for _, text := range []string{
		vmYAML("new", "app", 2, asksFor("10.10.0.9")),
		onW2(vmYAML("new", "app", 2, asksFor("10.10.0.9"))),
		teamYAML(team.KindFloatingIP, "new", "{vm: new}"),
		teamYAML(team.KindNetwork, "new", "{cidr: 10.30.0.0/24}"),
		teamYAML(team.KindSecurityGroup, "new", "{vmSelector: {matchLabels: {app: web}}, ingress: []}"),
		serviceYAML("shop", "", "ports: [{port: 8080}], selector: {app: web}"),
	} {
		clear(l.errs)
		l.apply("blue", text)
		for x := range l.errs {
			if x.Tenant() == "red" && x.kind != providerViewKind || strings.Contains(x.key, "other") {
				t.Errorf("%s is reconciled after %s", x, text)
			}
		}
	}
}

func TestNothingIsFollowedForWhatIsGone(t *testing.T) {
	l := newTeamLab(t)
	before := l.tracker.Len()
	l.populate("blue", 1)
	l.empty("blue")
	wantEqual(t, "followed subjects", l.tracker.Len(), fmt.Sprint(before))
}

var namespacedName = regexp.MustCompile(`\b(blue|red)/[\w:-]+`)

// expectNoForeignNames allows a VM only the networks that it names itself, and a Router its peers. In an ONOS-style network, names are global.
func (l *seededLab) expectNoForeignNames() {
	for _, line := range l.picture() {
		names := namespacedName.FindAllStringSubmatch(line, -1)
		if len(names) == 0 || strings.HasPrefix(line, "status FirewallPolicy ") || !strings.HasPrefix(line, "event ") && !strings.HasPrefix(line, "status ") {
			continue
		}
		var written []string
		if strings.HasSuffix(strings.TrimSuffix(names[0][0], ":"), "/edge") {
			written = []string{"blue/edge", "red/edge"}
		}
		if vm := l.latest().VM(strings.TrimSuffix(names[0][0], ":")); vm != nil {
			written = append(written, "blue/app") // where it may be until it restarts
			for _, i := range vm.VM.Interfaces {
				written = append(written, i.Definition())
			}
		}
		for _, name := range names[1:] {
			if name[1] != names[0][1] && !slices.Contains(written, strings.TrimSuffix(name[0], ":")) && !slices.Contains(written, "blue/old") {
				l.t.Fatalf("%s is named in: %s", name[0], line)
			}
		}
	}
}
