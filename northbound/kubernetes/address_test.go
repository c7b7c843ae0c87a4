package kubernetes

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// providerYAML is a ProviderNetwork in 203.0.113.0/24, whose pool goes from the host first to the host last.
func providerYAML(name, physical string, first, last int, fields string) string {
	return teamYAML(team.KindProviderNetwork, name, fmt.Sprintf(
		"{physicalNetwork: %s, cidr: 203.0.113.0/24, pool: {start: 203.0.113.%d, end: 203.0.113.%d}, namespaceSelector: {}, %s}",
		physical, first, last, fields))
}

// flatYAML is an ONOS-style FLAT network like that of providerYAML. It names no physical network.
func flatYAML(name string, first, last int) string {
	return fmt.Sprintf(`{kind: NetworkAttachmentDefinition, metadata: {name: %s, annotations: {network-config:
  '{"type":"FLAT","mtu":1500,"gatewayIp":"203.0.113.1","cidr":"203.0.113.0/24","ipPool":{"start":"203.0.113.%d","end":"203.0.113.%d"}}'}},
  spec: {config: '{"type":"kvnet","mtu":1500}'}}`, name, first, last)
}

// vmYAML is a running VM with the MAC macOf(n). asks are fields of its annotation interfaces.
func vmYAML(name, network string, n int, asks string) string {
	if asks == "" {
		return instanceYAML(name, network, macOf(n), true, webLabel)
	}
	return instanceYAML(name, network, macOf(n), true,
		fmt.Sprintf(`%s, annotations: {interfaces: '[{"network":%q,%s}]'}`, webLabel, network, asks))
}

func asksFor(ip any) string { return fmt.Sprintf(`"ipAddress":"%s"`, ip) }

func floatingIPYAML(id, network string, ip any) string {
	return fmt.Sprintf("{apiVersion: kubevirt.io/v1, kind: FloatingIP, metadata: {name: %s}, "+
		"spec: {id: %[1]s, routerName: none, networkName: %q, floatingIp: %s}}",
		id, network, ip)
}

var outsideID = team.Ref{Kind: team.KindProviderNetwork, Name: "outside"}.ID()

// sharedWire returns a lab in which blue has three external addresses, of a pool of four that the network
// direct offers to VMs too.
func sharedWire(t *testing.T) (l *teamLab, snat, floating netip.Addr) {
	l = newTeamLab(t)
	l.apply("", providerYAML("outside", "outside", 100, 103, "external: true"), providerYAML("direct", "outside", 100, 103, ""))
	l.populate("blue", 1)
	db := l.db.Snapshot()
	return l, db.Router("blue/edge").SNATIP(), db.FloatingIP("blue/web-1").FloatingIP
}

func TestNobodyGetsTheAddressOfAnotherNetworkOnTheWire(t *testing.T) {
	l, snat, floating := sharedWire(t)
	const elsewhere = " in another network on the same physical network"
	l.apply("red", flatYAML("flat", 100, 103))
	for ip, what := range map[netip.Addr]string{snat: "the external address of a router", floating: "a floating IP"} {
		for _, network := range []string{"direct", "flat"} {
			l.apply("red", vmYAML("vm", network, 1, asksFor(ip)))
			l.refused(l.events(), fmt.Sprintf(`red/vm: interface "net": its address %s is %s%s, so the interface has no port`, ip, what, elsewhere))
			wantEqual(t, "the port", l.port("red", "vm") == nil, "true")
		}
		l.apply("", floatingIPYAML("onos", "flat", ip))
		l.refused(l.events(), fmt.Sprintf("FloatingIP onos: spec: address %s of network flat is in use: it is %s%s", ip, what, elsewhere))
		l.apply("", floatingIPYAML("onos", outsideID, ip))
		l.has(model.KindFloatingIP, "blue/web-1", "blue/web:service")
	}
	l.apply("red", vmYAML("vm", "flat", 1, fmt.Sprintf(`"allowedAddresses":["%s","203.0.113.9"]`, snat)))
	l.refused(l.events(), fmt.Sprintf("allowedAddresses: %s is refused: it is the external address of a router", snat))
	vm := l.port("red", "vm")
	wantEqual(t, "allowed addresses", vm.AllowedAddresses, "[203.0.113.9/32]")

	l.apply("red", vmYAML("late", "direct", 2, ""))
	l.refused(l.events(), `red/late: interface "net": no address for the port`, "203.0.113.100 to 203.0.113.103, are taken")
	l.apply("blue", teamYAML(team.KindFloatingIP, "grab", fmt.Sprintf("{vm: web-2, externalAddress: %s}", vm.IP)))
	l.wantStatus(team.KindFloatingIP, "blue/grab", "AddressUnavailable", "it is the address of a VM"+elsewhere)
	l.delete(source.Instances, "red/vm")
	wantEqual(t, "the request, after the release", l.db.Snapshot().FloatingIP("blue/grab").FloatingIP, vm.IP.String())
}

func TestADuplicateOfAnEarlierReleaseStaysAndIsReported(t *testing.T) {
	for _, requested := range []bool{true, false} {
		l, snat, _ := sharedWire(t)
		host, asks := int(snat.As4()[3]), ""
		if requested {
			asks = asksFor(snat)
		}
		l.apply("", providerYAML("direct", "elsewhere", host, host, ""))
		l.apply("red", vmYAML("vm", "direct", 1, asks))
		l.apply("", providerYAML("direct", "outside", host, host, ""))
		l.refused(l.events(), "is the external address of a router in another network on the same physical network")
		moved := *l.db.Snapshot().Network("kvnet.io/direct")
		moved.PhysicalNetwork = "outside"
		l.byREST(&moved) // as an earlier release has stored it
		l.drain()
		wantEqual(t, "writes of a new leader", l.restart(), "0")
		wantEqual(t, "addresses", []netip.Addr{l.port("red", "vm").IP, l.db.Snapshot().Router("blue/edge").SNATIP()},
			fmt.Sprint([]netip.Addr{snat, snat}))
		l.refused(l.events(), "on the same physical network, which is older")
		l.close()
	}
}

func TestSeparateFLATNetworksReuseAPrefix(t *testing.T) {
	l := newTeamLab(t)
	l.byREST(&model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1",
		PhysIntfs: []model.PhysicalIntf{{Network: "a"}, {Network: "b"}}})
	l.apply("red", flatYAML("a", 9, 9), flatYAML("b", 9, 9), vmYAML("one", "a", 1, ""), vmYAML("two", "b", 2, ""),
		vmYAML("three", "a", 3, asksFor("203.0.113.20")), vmYAML("four", "b", 4, asksFor("203.0.113.20")))
	l.has(model.KindPort, macOf(1), macOf(2), macOf(3), macOf(4))
	wantEqual(t, "events", l.events(), "<nil>")
}

// The leader sees each network only before its deletion and after its return.
func TestARecreatedNetworkRenumbersWhatWasAllocated(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", vmYAML("fixed", "app", 9, asksFor("10.10.0.9")),
		teamYAML(team.KindFloatingIP, "fixed", "{vm: db-1, externalAddress: 203.0.113.150}"))
	db := l.port("blue", "db-1")
	l.unset(l.latest().At(source.TeamKinds[team.KindNetwork], "blue/app"))
	l.unset(l.latest().At(source.TeamKinds[team.KindProviderNetwork], "outside"))
	for _, o := range manifestIn(t, "", strings.ReplaceAll(example(t, "provider-network.yaml"), "203.0.113", "198.51.100")) {
		l.set(o)
	}
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.99.0.0/24}"))
	// The ProviderNetwork may be mistyped, so its addresses change only for objects that are created again.
	l.wantExternalAddresses("blue", "203.0.113.")
	for _, o := range manifestIn(t, "blue", example(t, "team.yaml")) {
		if o.Kind != source.TeamKinds[team.KindNetwork] {
			l.delete(o.Kind, o.Path())
			l.set(o)
		}
	}
	l.drain()

	s := l.db.Snapshot()
	lb, vm := s.LoadBalancer("blue/web"), l.port("blue", "web-1").IP
	for prefix, all := range map[string][]netip.Addr{
		"10.99.0.0/24":    {vm, l.port("blue", "web-2").IP, lb.VIP, lb.Members[len(lb.Members)-1]},
		"198.51.100.0/24": {s.Router("blue/edge").SNATIP(), s.FloatingIP("blue/web-1").FloatingIP, s.FloatingIP("blue/web:service").FloatingIP},
	} {
		for _, ip := range all {
			if !netip.MustParsePrefix(prefix).Contains(ip) {
				t.Errorf("%s of %v is not in %s", ip, all, prefix)
			}
		}
	}
	wantEqual(t, "the target of the floating IP", s.FloatingIP("blue/web-1").FixedIP, vm.String())
	wantEqual(t, "the VM of another network", l.port("blue", "db-1").IP, db.IP.String())
	l.refused(l.told(), "ipAddress 10.10.0.9 is outside of network blue/app, 10.99.0.0/24")
	l.wantStatus(team.KindFloatingIP, "blue/fixed", "AddressUnavailable", "no longer in the floatingPool or cidr")

	l.unset(l.latest().At(source.TeamKinds[team.KindNetwork], "blue/app"))
	l.apply("blue", teamYAML(team.KindNetwork, "app", fmt.Sprintf("{cidr: 10.99.0.0/24, gateway: %s}", vm)))
	if got := l.port("blue", "web-1").IP; got == vm {
		t.Errorf("the VM keeps %s, which is the gateway now", got)
	}
}

func TestAVMOfAnEditedDefinitionIsRenumberedOnlyWhileItIsStopped(t *testing.T) {
	c := newCluster(t)
	instance := webIn(t, "blue", "app", 1, "")
	machine := one(t, fmt.Sprintf(`{kind: VirtualMachine, metadata: {name: web, namespace: blue}, spec: {template: {spec:
  {domain: {devices: {interfaces: [{name: i, macAddress: %q}]}}, networks: [{name: i, multus: {networkName: app}}]}}}}`, macOf(1)))
	c.refused(c.apply(appIn(t, "blue", 1, ""), machine, instance))
	before := c.db.Snapshot().PortByKey(macOf(1)).IP
	c.refused(c.apply(appIn(t, "blue", 2, "")), "it gets another one when the VM is stopped")
	wantEqual(t, "the running VM", c.db.Snapshot().PortByKey(macOf(1)).IP, before.String())
	c.refused(c.delete(instance))
	wantEqual(t, "the stopped VM", netip.PrefixFrom(c.db.Snapshot().PortByKey(macOf(1)).IP, 24).Masked(), "10.2.0.0/24")
}

func TestAReleasedAddressReconcilesOneWaitingObject(t *testing.T) {
	var looks [2]int
	for i, waiting := range []int{3, 30} {
		l, _, _ := sharedWire(t)
		l.apply("red", vmYAML("vm", "direct", 1, ""))
		for j := range waiting {
			l.apply("blue", teamYAML(team.KindFloatingIP, fmt.Sprint("f", j), "{vm: none}"))
		}
		before := l.looks
		l.delete(source.Instances, "red/vm")
		looks[i] = l.looks - before
		l.has(model.KindFloatingIP, "blue/f0", "blue/web-1", "blue/web:service")
		l.close()
	}
	if looks[0] != looks[1] {
		t.Errorf("%d reconciliations with 3 waiting objects, and %d with 30", looks[0], looks[1])
	}
}
