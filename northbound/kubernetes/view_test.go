package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/model/defaults"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// guest describes a VM whose interface has no macAddress.
type guest struct {
	name, network string
	// meta has further fields of the metadata of its template, iface of its interface, and multus of its network.
	meta, iface, multus string
	podNetwork          bool
}

func (g guest) spec() string {
	var iface, network string
	if g.podNetwork {
		iface, network = "{name: default}, ", "{name: default, pod: {}}, "
	}
	return fmt.Sprintf("{domain: {devices: {interfaces: [%s{name: net, %s}]}}, networks: [%s{name: net, multus: {networkName: %s, %s}}]}",
		iface, g.iface, network, g.network, g.multus)
}

func (g guest) machine() string {
	return fmt.Sprintf("{kind: VirtualMachine, metadata: {name: %s}, spec: {template: {metadata: {%s}, spec: %s}}}", g.name, g.meta, g.spec())
}

func (g guest) instance(status string) string {
	return fmt.Sprintf("{kind: VirtualMachineInstance, metadata: {name: %s, %s}, spec: %s, status: {%s}}", g.name, g.meta, g.spec(), status)
}

func runningOn(node, mac string) string {
	return fmt.Sprintf(`phase: Running, nodeName: %s, activePods: {pod: %[1]s}, interfaces: [{name: net, mac: %q}], conditions: [{type: Ready, status: "True"}]`, node, mac)
}

func requesting(network, ip string) string {
	return fmt.Sprintf(`annotations: {interfaces: '[{"network":%q,"ipAddress":%q}]'}`, network, ip)
}

// shownPort returns the columns of a Port, or "none".
func (l *teamLab) shownPort(path string) string {
	o := l.latest().At(source.PortViews, path)
	if o == nil {
		return "none"
	}
	var s team.PortStatus
	if err := json.Unmarshal(o.RawStatus, &s); err != nil {
		l.t.Fatal(err)
	}
	mac := "-"
	if !s.MAC.IsZero() {
		mac = s.MAC.String()
	}
	return strings.Join(strings.Fields(fmt.Sprintln(s.Network, s.State, s.Addresses, s.ExternalAddresses, mac, s.Node, s.SecurityGroups)), " ")
}

func (l *teamLab) paths(k *source.Kind) (paths []string) {
	for _, o := range l.latest().All(k) {
		paths = append(paths, o.Path())
	}
	return paths
}

func TestAPortFollowsItsVM(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"))
	const mac = "02:00:00:00:00:07"
	g := guest{name: "web-1", network: "app", meta: webLabel + ", " + requesting("app", "10.10.0.7")}
	addresses := fmt.Sprintf("[10.10.0.7] [%s]", l.db.Snapshot().FloatingIP("blue/web-1").FloatingIP)
	l.apply("blue", g.machine())
	chosen := l.port("blue", "web-1").MAC.String()
	down := g
	down.iface = "state: down"
	for _, step := range []struct{ manifest, state, where string }{
		{g.machine(), "Stopped", chosen},
		{g.instance("phase: Scheduled, nodeName: w1, activePods: {pod: w1}"), "Starting", chosen + " w1"},
		{g.instance(runningOn("w1", mac)), "Running", mac + " w1"},
		{g.instance(runningOn("w1", mac) + ", migrationState: {targetNode: w2}"), "Migrating", mac + " w1"},
		{g.instance(runningOn("w1", mac) + ", migrationState: {targetNode: w2, failed: true}"), "Running", mac + " w1"},
		{g.instance(runningOn("w2", mac) + ", migrationState: {targetNode: w2, completed: true}"), "Running", mac + " w2"},
		{down.instance(runningOn("w2", mac)), "LinkDown", mac + " w2"},
		{g.instance("phase: Succeeded, nodeName: w2"), "Stopped", mac},
	} {
		l.apply("blue", step.manifest)
		wantEqual(t, step.manifest, l.shownPort("blue/web-1.net"), fmt.Sprintf("app %s %s %s [default:egress web]", step.state, addresses, step.where))
	}
	l.delete(source.Instances, "blue/web-1")
	l.delete(source.TeamKinds[team.KindFloatingIP], "blue/web-1")
	l.delete(source.TeamKinds[team.KindSecurityGroup], "blue/web")
	wantEqual(t, "stopped", l.shownPort("blue/web-1.net"), "app Stopped [10.10.0.7] [] "+mac+" [default:egress default:ingress]")
	l.apply("blue", "{kind: VirtualMachine, metadata: {name: web-1}, spec: {template: {spec: {}}}}")
	wantEqual(t, "unplugged", l.shownPort("blue/web-1.net"), "none")
	l.apply("blue", g.machine())
	l.delete(source.Machines, "blue/web-1")
	wantEqual(t, "deleted", l.paths(source.PortViews), "[blue/web]")
}

func TestAPortShowsTheVIPOfAServiceAndNothingOfAnotherTeam(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.populate("red", 2)
	for _, ns := range []string{"blue", "red"} { // with the same VIP, because it is chosen
		l.apply(ns, serviceYAML("same", `kvnet.io/internal: "true"`, "loadBalancerIP: 10.10.0.9, selector: {app: web}, ports: [{port: 80}]"))
	}
	l.apply("red", teamYAML(team.KindFloatingIP, "same", "{network: app, address: 10.10.0.9}"))
	db := l.db.Snapshot()
	wantEqual(t, "Service", l.shownPort("blue/web"), fmt.Sprintf("app VIP [%s] [%s] - []", db.LoadBalancer("blue/web").VIP, db.FloatingIP("blue/web:service").FloatingIP))
	wantEqual(t, "internal Service", l.shownPort("blue/same"), "app VIP [10.10.0.9] [] - []")
	wantEqual(t, "red's", l.shownPort("red/same"), fmt.Sprintf("app VIP [10.10.0.9] [%s] - []", db.FloatingIP("red/same").FloatingIP))
	l.delete(source.TeamKinds[team.KindRouter], "red/edge")
	wantEqual(t, "without router", l.shownPort("red/same"), "app VIP [10.10.0.9] [] - []")
	l.delete(source.TeamKinds[team.KindService], "blue/web")
	wantEqual(t, "deleted", l.shownPort("blue/web"), "none")
}

func TestViewsThatAreEditedDeletedOrForgedAreRestored(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	for k, name := range map[*source.Kind]string{source.PortViews: "web-1.net", source.ProviderViews: "outside"} {
		all, status := l.paths(k), string(l.latest().At(k, "blue/"+name).RawStatus)
		forged := "{apiVersion: kvnet.io/v1alpha1, kind: " + k.Name + ", metadata: {name: %s}, status: {vm: web-2, mtu: 9}}"
		for _, change := range []func(){
			func() { l.delete(k, "blue/"+name) },
			func() { l.apply("blue", fmt.Sprintf(forged, name)) },
			func() { l.apply("blue", fmt.Sprintf(forged, "web-1.other"), fmt.Sprintf(forged, "other")) },
		} {
			change()
			wantEqual(t, k.Name, l.paths(k), fmt.Sprint(all))
			wantEqual(t, k.Name, string(l.latest().At(k, "blue/"+name).RawStatus), status)
		}
	}
}

func TestEveryInterfaceHasAValidPortName(t *testing.T) {
	for iface, want := range map[string]string{"app": "a.b.app", "App_1": "a.b." + defaults.HashedInterfaceName("App_1"), "x.y": "a.b." + defaults.HashedInterfaceName("x.y")} {
		o := &source.Object{}
		o.Namespace, o.Name = "blue", source.PortViewName("a.b", iface)
		wantEqual(t, iface, o.Name+" "+source.PortViewSource(o), want+" blue/a.b")
	}
	wantEqual(t, "too long", source.PortViewName(strings.Repeat("a", 250), "app"), "")
}

func TestATeamSeesOnlyItsProviderNetworksAndHowFullTheyAre(t *testing.T) {
	l := newTeamLab(t)
	lan := func(selector string) string {
		return teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, cidr: 192.0.2.0/24, pool: {start: 192.0.2.1, end: 192.0.2.21}, namespaceSelector: "+selector+"}")
	}
	l.apply("", lan("{matchLabels: {team: blue}}"))
	wantEqual(t, "views", l.paths(source.ProviderViews), "[blue/lan blue/outside red/outside]")
	for i := 1; i <= 20; i++ {
		l.apply("blue", instanceYAML(fmt.Sprint("vm", i), "lan", fmt.Sprintf("02:00:00:00:00:%02x", i), true, "labels: {}"))
		l.refused(string(l.latest().At(source.ProviderViews, "blue/lan").RawStatus), fmt.Sprintf(`"usedPercent":%d}`, i/2*10), `"external":false`)
		l.wantStatus(team.KindProviderNetwork, "lan", fmt.Sprintf(`"poolUsage":[{"cidr":"192.0.2.0/24","used":%d,"free":%d}]`, i, 20-i))
	}
	l.delete(source.Instances, "blue/vm1")
	l.refused(string(l.latest().At(source.ProviderViews, "blue/lan").RawStatus), `"usedPercent":90}`)
	l.apply("", namespaceYAML("blue", "{}"), namespaceYAML("green", "{team: blue}"))
	wantEqual(t, "after relabelling", l.paths(source.ProviderViews), "[blue/outside green/lan green/outside red/outside]")
	l.apply("", lan("{matchLabels: {team: red}}"))
	l.delete(source.TeamKinds[team.KindProviderNetwork], "outside")
	wantEqual(t, "after a new selector", l.paths(source.ProviderViews), "[red/lan]")
}

func TestTheWorkForViewsDoesNotGrowWithOtherVMs(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	var first [2]int
	for i := range 20 {
		l.viewLooks, l.viewWrites = 0, 0
		l.apply("blue", instanceYAML(fmt.Sprint("vm", i), "app", fmt.Sprintf("02:00:00:00:09:%02x", i), true, webLabel))
		if i == 0 {
			first = [2]int{l.viewLooks, l.viewWrites}
		}
	}
	if first[1] != 1 || l.viewWrites != 1 || l.viewLooks > first[0] {
		t.Errorf("the first VM took %v reconciliations and writes, the last [%d %d]", first, l.viewLooks, l.viewWrites)
	}
	l.viewWrites = 0
	l.restart()
	wantEqual(t, "writes of a new leader", l.viewWrites, "0")
}

func TestViewsWaitQuietlyForTheirKinds(t *testing.T) {
	l := newTeamLab(t)
	l.unsynced(source.ProviderViews)
	l.unsynced(source.PortViews)
	l.viewWrites = 0
	l.populate("blue", 1)
	wantEqual(t, "events and writes", fmt.Sprint(l.events(), " ", l.viewWrites), "<nil> 0")
	l.relist()
	l.drain()
	wantEqual(t, "once the kind is there", l.paths(source.PortViews), "[blue/db-1.net blue/web blue/web-1.net blue/web-2.net]")
}

func TestAVMWithoutAMACReservesItsAddress(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"))
	first := guest{name: "first", network: "app", meta: requesting("app", "10.10.0.7")}
	later := guest{name: "later", network: "app", meta: first.meta}
	auto := guest{name: "auto", network: "app"}
	l.apply("blue", first.machine(), auto.machine())
	l.apply("blue", later.instance(runningOn("w1", "02:00:00:00:00:02")))
	l.refused(l.events(), `its address 10.10.0.7 is in use by VM "first"`)

	l.apply("blue", auto.instance("phase: Scheduled, nodeName: w1, activePods: {pod: w1}"))
	reserved := l.port("blue", "auto")
	if reserved == nil || !reserved.IP.IsValid() || len(reserved.InterfaceIDs) != 1 {
		t.Fatalf("the reservation is %+v", reserved)
	}
	l.apply("blue", auto.instance(runningOn("w1", "02:00:00:00:00:03")))
	p := l.port("blue", "auto")
	wantEqual(t, "port", fmt.Sprint(p.MAC, p.IP, len(p.InterfaceIDs), l.db.Snapshot().Port(reserved.MAC)), fmt.Sprint("02:00:00:00:00:03 ", reserved.IP, " 1 <nil>"))

	hotplug, receiver := guest{name: "hotplug", network: "app"}, guest{name: "receiver", network: "app"}
	l.apply("blue", hotplug.instance("phase: Running"), guest{name: "typo", network: "app", iface: "macAddress: nonsense"}.machine(),
		strings.Replace(receiver.machine(), "spec: {template", "spec: {runStrategy: WaitAsReceiver, template", 1), receiver.instance("phase: Pending"))
	wantEqual(t, "other reservations", fmt.Sprint(l.port("blue", "hotplug"), l.port("blue", "typo"), l.port("blue", "receiver")), "<nil> <nil> <nil>")
}

func TestInAnONOSStyleNetworkAReservationYieldsToARunningVM(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", file(t, "networks.yaml"))
	network := l.latest().By(source.NetworkDefinitions, source.ByKey, "tenant-a")[0]
	running := guest{name: "running", network: "tenant-a", meta: requesting("tenant-a", "10.10.0.7")}
	l.apply(network.Namespace, guest{name: "clone", network: "tenant-a", meta: running.meta}.machine(), guest{name: "auto", network: "tenant-a"}.machine(),
		guest{name: "stopped", network: "tenant-a", meta: requesting("tenant-a", "10.10.0.8")}.machine(), running.instance(runningOn("w1", "02:00:00:00:00:01")))
	got := map[string]netip.Addr{}
	for p := range l.db.Snapshot().Ports() {
		got[p.VMName] = p.IP
	}
	wantEqual(t, "ports", got, "map[running:10.10.0.7 stopped:10.10.0.8]")
	wantEqual(t, "view", l.shownPort(network.Namespace+"/running.net"), "tenant-a Running [10.10.0.7] [] 02:00:00:00:00:01 w1 []")
}

func TestAVMThatCannotStartGetsAnEventBeforeItHasAMAC(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", file(t, "nodes.yaml"))
	l.apply("blue", example(t, "team.yaml"), guest{name: "a", network: "app"}.instance("phase: Scheduling, activePods: {pod: gw1}"))
	l.refused(l.events(), `blue/a: interface "net": node gw1 is a gateway`)
	l.apply("blue", guest{name: "b", network: "app", multus: "default: true"}.machine(), guest{name: "c", network: "later", multus: "default: true"}.machine())
	l.apply("blue", teamYAML(team.KindNetwork, "later", "{cidr: 10.30.0.0/24}"))
	l.refused(l.events(), `blue/b: interface "net": multus.default is not supported`, `blue/c: interface "net": multus.default`)
}

func TestAVMThatMayRespondByThePodNetworkGetsOneEvent(t *testing.T) {
	l := newTeamLab(t)
	advised := func() (names []string) {
		for _, n := range l.session.events.Queued() {
			if n.Tenant == "blue" && n.Reason == diagnosis.AsymmetricRouting.Name {
				names = append(names, n.Name)
			}
		}
		return names
	}
	router := func(networks string) string {
		return teamYAML(team.KindRouter, "edge", "{external: outside, networks: "+networks+"}")
	}
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindNetwork, "db", "{cidr: 10.20.0.0/24}"), router("[app]"))
	for i, name := range []string{"floating", "public", "internal", "plain", "kvnet-only"} {
		g := guest{name: name, network: "app", meta: "labels: {app: " + name + "}", podNetwork: name != "kvnet-only"}
		l.apply("blue", g.instance(runningOn("w1", fmt.Sprintf("02:00:00:00:00:%02x", i))))
	}
	l.apply("blue", serviceYAML("internal", `kvnet.io/internal: "true"`, "selector: {app: internal}, ports: [{port: 80}]"), teamYAML(team.KindFloatingIP, "b", "{vm: kvnet-only}"))
	wantEqual(t, "with local clients", advised(), "[]")
	l.apply("blue", teamYAML(team.KindFloatingIP, "a", "{vm: floating}"))
	l.apply("blue", serviceYAML("public", "", "selector: {app: public}, ports: [{port: 80}]"))
	l.apply("blue", router("[app, db]"))
	l.apply("blue", serviceYAML("second", "", "selector: {app: floating}, ports: [{port: 80}]"))
	wantEqual(t, "events", advised(), "[floating public internal]")
	if strings.Contains(l.events(), "pod network") {
		t.Errorf("the advice is a refusal: %s", l.events())
	}
}
