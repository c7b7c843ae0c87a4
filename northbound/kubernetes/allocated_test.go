package kubernetes

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/vmport"
)

// stoppedYAML is a VirtualMachine without macAddress.
func stoppedYAML(name, network string) string {
	return fmt.Sprintf(`{kind: VirtualMachine, metadata: {name: %s}, spec: {template: {metadata: {labels: {app: web}},
  spec: {domain: {devices: {interfaces: [{name: net}]}}, networks: [{name: net, multus: {networkName: %s}}]}}}}`, name, network)
}

// startedYAML is its instance, in the pod "pod-NAME". status has further fields.
func startedYAML(name, network, status string) string {
	return fmt.Sprintf(`{kind: VirtualMachineInstance, metadata: {name: %s},
  spec: {domain: {devices: {interfaces: [{name: net}]}}, networks: [{name: net, multus: {networkName: %s}}]},
  status: {nodeName: w1, activePods: {pod-%[1]s: w1}, %[3]s}}`, name, network, status)
}

// withRecord adds the annotation to a manifest whose metadata has only a name.
func withRecord(manifest, record string) string {
	return strings.Replace(manifest, "}", fmt.Sprintf(", annotations: {%s: %q}}", team.AllocatedAnnotation, record), 1)
}

func officeYAML(more string) string {
	return teamYAML(team.KindProviderNetwork, "office",
		"{physicalNetwork: lan, vlan: 100, cidr: 198.51.100.0/24, pool: {start: 198.51.100.100, end: 198.51.100.102}, namespaceSelector: {}, "+more+"}")
}

func (l *teamLab) identity(namespace, vm string) string {
	if p := l.port(namespace, vm); p != nil {
		return fmt.Sprint(p.MAC, " ", p.IP)
	}
	return "no port"
}

func (l *teamLab) wantIdentity(when, namespace, vm, want string) {
	l.t.Helper()
	if got := l.identity(namespace, vm); got != want {
		l.t.Errorf("%s: %s/%s has %s, want %s\n%s", when, namespace, vm, got, want, l.events())
	}
}

// loseStore writes all statuses, empties the store, and starts a new leader.
func (l *teamLab) loseStore() {
	l.writeStatuses()
	emptyStore(l.t)
	l.replaceSession(l.writer.store)
	if err := l.restorer().restore(l.t.Context(), store.Freshness{}); err != nil {
		l.t.Fatal(err)
	}
	l.restart()
}

func (l *teamLab) macOf(namespace, id string) (model.MAC, bool) {
	return vmport.MACOf(l.latest(), l.ledger.At(l.latest()), namespace, id)
}

func TestThePluginIsToldTheMACThatThePortHasOrWillHave(t *testing.T) {
	l := newTeamLab(t)
	id := "pod-vm/" + defaults.HashedInterfaceName("net")
	l.apply("blue", stoppedYAML("vm", "app"))
	if _, known := l.macOf("blue", id); known {
		t.Error("a pod that no instance lists has got a response")
	}
	l.apply("blue", startedYAML("vm", "app", "phase: Scheduling"))
	early, _ := l.macOf("blue", id)
	l.apply("blue", example(t, "team.yaml"))
	if mac, _ := l.macOf("blue", id); mac != early || l.port("blue", "vm").MAC != early {
		t.Errorf("the plugin got %s before the port existed, and %s for the port %s", early, mac, l.identity("blue", "vm"))
	}
	if _, known := l.macOf("red", id); known {
		t.Error("a pod of another namespace has got a response")
	}

	const chosenByOldPlugin = "02:00:00:00:00:07"
	l.apply("blue", startedYAML("vm", "app", "phase: Running, interfaces: [{name: net, mac: '"+chosenByOldPlugin+"'}]"))
	l.delete(source.Instances, "blue/vm")
	l.apply("blue", startedYAML("vm", "app", "phase: Scheduling"))
	if mac, _ := l.macOf("blue", id); mac.String() != chosenByOldPlugin {
		t.Errorf("a guest that has run with %s gets %s", chosenByOldPlugin, mac)
	}
}

func TestAnAnnotationGrantsNothingAndDisplacesNobody(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", officeYAML(""))
	l.apply("blue", example(t, "team.yaml"), stoppedYAML("vm", "office"))
	victim := l.port("blue", "vm")
	before := l.identity("blue", "vm")
	forged := func(mac model.MAC, ip string) string {
		return withRecord(stoppedYAML("vm", "office"), fmt.Sprintf(
			`{"kind":"VirtualMachine","namespace":"red","name":"vm","interfaces":{"net":{"mac":"%s","network":%q,"address":%q}}}`, mac, victim.NetworkID, ip))
	}
	for ip, mac := range map[string]model.MAC{
		victim.IP.String(): victim.MAC,
		"198.51.100.7":     l.db.Snapshot().Router("blue/edge").MAC, // outside the pool
		"198.51.100.1":     {0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	} {
		l.apply("red", forged(mac, ip))
		if p := l.port("red", "vm"); p == nil || p.MAC == mac || p.IP.String() == ip {
			t.Errorf("an annotation with %s and %s gives %s", mac, ip, l.identity("red", "vm"))
		}
		l.delete(source.Machines, "red/vm")
	}

	l.delete(source.TeamKinds[team.KindProviderNetwork], "office")
	l.wantIdentity("without its network", "blue", "vm", "no port")
	l.apply("red", example(t, "team.yaml"), forged(victim.MAC, victim.IP.String()), stoppedYAML("new", "office"),
		instanceYAML("thief", "app", victim.MAC.String(), true, ""))
	l.apply("", officeYAML(""))
	l.wantIdentity("its network is back", "blue", "vm", before)
}

func TestAWaitingRequestDoesNotWinWhenItsNetworkReturns(t *testing.T) {
	for _, names := range [][2]string{{"blue", "red"}, {"red", "blue"}} {
		holder, rival := names[0], names[1]
		t.Run(holder, func(t *testing.T) {
			l := newTeamLab(t)
			l.apply("", officeYAML(""))
			l.populate(holder, 1)
			l.apply(holder, stoppedYAML("vm", "office"))
			before := l.identity(holder, "vm")
			external := l.db.Snapshot().FloatingIP(holder + "/web-1").FloatingIP
			l.apply(rival, teamYAML(team.KindRouter, "edge", fmt.Sprintf("{networks: [], external: outside, externalAddress: %s}", external)),
				instanceYAML("vm", "office", "02:00:00:00:00:09", true, addressAnnotation("office", l.port(holder, "vm").IP.String())))

			l.delete(source.TeamKinds[team.KindProviderNetwork], "office")
			l.delete(source.TeamKinds[team.KindProviderNetwork], "outside")
			l.clock = time.Now().Add(time.Hour) // the networks stay new, however slow the test is
			l.apply("", officeYAML(""), example(t, "provider-network.yaml"))
			l.wantIdentity("its network is back", holder, "vm", before)
			l.wantStatus(team.KindFloatingIP, holder+"/web-1", `"`+external.String()+`"`)
		})
	}
}

func addressAnnotation(network, ip string) string {
	return fmt.Sprintf(`annotations: {interfaces: '[{"network":%q,"ipAddress":%q}]'}`, network, ip)
}

func TestAnAddressThatNoHostCanHaveGetsAnEvent(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", officeYAML("ipv4Mode: External"))
	l.apply("blue", example(t, "team.yaml"),
		instanceYAML("own", "app", "02:00:00:00:00:01", true, addressAnnotation("app", "10.10.0.255")),
		instanceYAML("guest", "office", "02:00:00:00:00:02", true, addressAnnotation("office", "198.51.100.255")))
	l.refused(l.told(), "10.10.0.255 is the broadcast address", "198.51.100.255 is not a host address")
}

func TestARestoredVMGetsItsValuesAndACloneDoesNot(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), stoppedYAML("vm", "app"))
	before := l.identity("blue", "vm")
	record := l.annotations["VirtualMachine blue/vm"]
	l.delete(source.Machines, "blue/vm")
	l.apply("blue", withRecord(stoppedYAML("clone", "app"), record))
	if got := l.annotations["VirtualMachine blue/clone"]; !strings.Contains(got, `"name":"clone"`) || l.identity("blue", "clone") == before {
		t.Errorf("the clone of %s has %s", record, got)
	}
	if events := fmt.Sprint(l.session.events.Queued()); strings.Contains(events, reasonValueChanged) {
		t.Errorf("the clone has events: %s", events)
	}
	l.apply("red", withRecord(stoppedYAML("vm", "app"), record), example(t, "team.yaml"))
	l.wantIdentity("restored into another namespace", "red", "vm", before)
	if !l.port("red", "vm").IPGiven {
		t.Error("the address counts as requested, so it would not follow a new prefix")
	}
}

func TestStatusesCountForMoreThanSpecsAndPoolsAfterALostStore(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", officeYAML(""))
	l.populate("red", 1)
	l.apply("red", stoppedYAML("vm", "office"))
	l.populate("blue", 2)
	l.apply("blue", teamYAML(team.KindRouter, "edge",
		fmt.Sprintf("{networks: [app, db], external: outside, externalAddress: %s}", l.db.Snapshot().FloatingIP("red/web-1").FloatingIP)))
	l.wantStatus(team.KindRouter, "blue/edge", "is in use")
	l.apply("red", strings.Replace(stoppedYAML("a-copy", "app"), "{name: net}", "{name: net, macAddress: '02:00:00:00:01:01'}", 1))
	l.apply("", strings.ReplaceAll(officeYAML(""), "100.10", "100.20"), strings.ReplaceAll(example(t, "provider-network.yaml"), "113.199", "113.100"))
	values := func() (out []string) {
		db := l.db.Snapshot()
		for _, ns := range []string{"blue", "red"} {
			r := db.Router(ns + "/edge")
			out = append(out, fmt.Sprintln(r.MAC, r.SNATIP(), db.Network(ns+"/app").SegmentID, db.LoadBalancer(ns+"/web").VIP,
				l.identity(ns, "web-1"), l.identity(ns, "vm"), l.identity(ns, "a-copy")))
		}
		for f := range db.FloatingIPs() {
			out = append(out, fmt.Sprintln(f.ID, f.FloatingIP, f.FixedIP))
		}
		return out
	}
	before := fmt.Sprint(values())
	l.loseStore()
	if after := fmt.Sprint(values()); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// These are samples of the annotation's first format.
func TestAnOldObjectKeepsItsDefaults(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue",
		withRecord(teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, cidr6: auto, dnsServers: ['2001:db8::53']}"),
			`{"kind":"Network","namespace":"blue","name":"app","mtu":1400}`),
		teamYAML(team.KindRouter, "edge", "{networks: [app]}"),
		serviceYAML("web", `kvnet.io/allocated: '{"kind":"Service","namespace":"blue","name":"web","vip":{"network":"blue/app","address":"10.10.0.77"}}'`,
			"selector: {app: web}, ports: [{port: 80}]"))
	check := func(when string) {
		n := l.db.Snapshot().Network("blue/app")
		lb := l.db.Snapshot().LoadBalancer("blue/web")
		if n.MTU != 1400 || n.DHCPOptions.HostName || n.NoDefaultDNS || lb.HealthCheck != nil || lb.VIP.String() != "10.10.0.77" {
			t.Errorf("%s: %+v\n%+v", when, n, lb)
		}
	}
	check("from a backup")
	l.loseStore()
	check("after a lost store")
}

func TestARouterGetsTheExternalAddressThatItRequests(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	for _, ip := range []string{"203.0.113.100", "203.0.113.7"} {
		l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside, externalAddress: "+ip+"}"))
		l.wantStatus(team.KindRouter, "blue/edge", `"externalAddress":"203.0.113.100"`)
	}
	l.wantStatus(team.KindRouter, "blue/edge", "203.0.113.7 is outside the pool")
}

func TestExternalIPv4LeavesAddressesToGuests(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", officeYAML(""))
	static := func(name, mac string) string {
		return startedYAML(name, "office", "phase: Running, interfaces: [{name: net, mac: '"+mac+"', ipAddresses: ['fe80::1', 198.51.100.7]}]")
	}
	l.apply("blue", static("old", "02:00:00:00:00:01"))
	l.refused(l.events(), "the guest has the address 198.51.100.7", "ipv4Mode: External")
	before := l.identity("blue", "old")

	l.apply("", officeYAML("ipv4Mode: External"))
	l.apply("blue", teamYAML(team.KindSecurityGroup, "all", "{vmSelector: {}, ingress: [{securityGroup: all}]}"))
	l.apply("blue", static("imported", "02:00:00:00:00:02"),
		instanceYAML("pinned", "office", "02:00:00:00:00:03", true, `annotations: {interfaces: '[{"network":"office","ipAddress":"198.51.100.8"}]'}`))
	l.refused(l.events(), "selects several namespaces", "ingress[0] does not match VM imported", `"ipAddress":"198.51.100.7"`)
	l.loseStore()
	l.wantIdentity("an existing VM", "blue", "old", before)
	l.wantIdentity("a request outside the pool", "blue", "pinned", "02:00:00:00:00:03 198.51.100.8")
	shown := l.latest().ShownPort(l.latest().VM("blue/imported"), "imported.net")
	if !l.port("blue", "imported").Addressless() || !slices.Equal(shown.GuestAddresses, []netip.Addr{netip.MustParseAddr("198.51.100.7")}) {
		t.Errorf("the imported VM has %+v", shown)
	}

	l.apply("blue", stoppedYAML("b", "office"), stoppedYAML("c", "office")) // more than the pool holds
	l.apply("", officeYAML(""))
	for p := range l.db.Snapshot().Ports() {
		if p.Addressless() {
			t.Errorf("%s may still use any address", p.VMName)
		}
	}
}

func TestANetworkWithExternalIPv4IsNotShared(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, ipv4Mode: External}"), stoppedYAML("own", "app"))
	if p := l.port("blue", "own"); !p.Addressless() {
		t.Errorf("the VM has the address %s", p.IP)
	}
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, ipv4Mode: External, namespaceSelector: {}}"))
	l.wantStatus(team.KindNetwork, "blue/app", "excludes namespaceSelector")
	l.apply("red", stoppedYAML("guest", "blue/app"))
	for p := range l.db.Snapshot().Ports() {
		if p.Origin.Namespace != "blue" {
			t.Errorf("%s has a port", p.VMName)
		}
	}
}
