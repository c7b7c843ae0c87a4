package kubernetes

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

// definitionText is a definition of the VXLAN network 10.SEGMENT.0.0/24, with more fields in its annotation.
func definitionText(namespace, name string, segment int, fields, plugin string) string {
	return fmt.Sprintf(`
kind: NetworkAttachmentDefinition
metadata:
  name: %s
  namespace: %s
  annotations:
    network-config: '{"type":"VXLAN","segmentId":%d,"mtu":1450,"gatewayIp":"10.%[3]d.0.1","cidr":"10.%[3]d.0.0/24","ipPool":{"start":"10.%[3]d.0.10","end":"10.%[3]d.0.99"}%s}'
spec: {config: '{"type":"%s","mtu":1450}'}
`, name, namespace, segment, fields, plugin)
}

// appIn defines the network app in a namespace.
func appIn(t *testing.T, namespace string, segment int, fields string) *source.Object {
	return one(t, definitionText(namespace, "app", segment, fields, "kvnet"))
}

// plainCopy is a definition of app without the annotation.
func plainCopy(t *testing.T, namespace string) *source.Object {
	return one(t, `{kind: NetworkAttachmentDefinition, metadata: {name: app, namespace: `+namespace+`}, spec: {config: '{"type":"kvnet"}'}}`)
}

func macOf(n int) string { return fmt.Sprintf("02:00:00:00:00:%02x", n) }

// webText is an instance web with the MAC macOf(n) in a network, and with these annotations.
func webText(namespace, network string, n int, annotations string) string {
	return fmt.Sprintf(`
kind: VirtualMachineInstance
metadata: {name: web, namespace: %s, annotations: {%s}}
spec: {domain: {devices: {interfaces: [{name: i, macAddress: "%s"}]}}, networks: [{name: i, multus: {networkName: %s}}]}
`, namespace, annotations, macOf(n), network)
}

func webIn(t *testing.T, namespace, network string, n int, annotations string) *source.Object {
	return one(t, webText(namespace, network, n, annotations))
}

func askingFor(ip string) string {
	return `interfaces: '[{"network":"app","ipAddress":"` + ip + `"}]'`
}

func securityGroupNamed(t *testing.T, id string) *source.Object {
	return one(t, fmt.Sprintf("kind: SecurityGroup\nmetadata: {name: %s}\nspec: {id: %[1]s, name: %[1]s}", id))
}

// asEarlierRelease removes from the stored objects what earlier releases did not store.
func (c *cluster) asEarlierRelease() {
	for n := range c.db.Snapshot().Networks() {
		earlier := *n
		earlier.Origin.Namespace, earlier.Origin.Name = "", ""
		c.byREST(&earlier)
	}
	for p := range c.db.Snapshot().Ports() {
		earlier := *p
		earlier.Origin.Namespace, earlier.Origin.Name, earlier.NetworkNamespace = "", "", ""
		c.byREST(&earlier)
	}
}

func TestADeletedDefinitionLeavesItsPortsToNoOtherNamespace(t *testing.T) {
	for name, x := range map[string]struct {
		segment int
		fields  string
		earlier bool
	}{
		"the same network":          {1, "", false},
		"another network":           {2, "", false},
		"one that invites everyone": {2, `,"sharedWith":["*"]`, false},
		"after an upgrade":          {2, `,"sharedWith":["*"]`, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			first, web := appIn(t, "blue", 1, ""), webIn(t, "blue", "app", 1, askingFor("10.1.0.11"))
			c.refused(c.apply(first, web))
			c.refused(c.apply(appIn(t, "green", x.segment, x.fields), webIn(t, "green", "app", 2, "")), `VirtualMachineInstance green/web: interface "i": access denied`)
			if x.earlier {
				c.asEarlierRelease()
			}
			c.refused(c.delete(first), "green/app: the name app is still in use by VMs of an earlier definition in namespace blue", "blue/app was deleted", `green/web: interface "i": NetworkAttachmentDefinition green/app is refused`)
			c.has(model.KindNetwork)
			c.has(model.KindPort, macOf(1))

			c.apply(appIn(t, "blue", 1, "")) // although it is the younger one now
			c.has(model.KindNetwork, "app")
			c.wantPorts("web", "app "+macOf(1)+" 10.1.0.11 nowhere")

			c.refused(c.delete(first, web))
			c.has(model.KindPort, macOf(2))
		})
	}
}

func TestAnInvalidDefinitionKeepsItsNetworkFromAYoungerOne(t *testing.T) {
	c := newCluster(t)
	c.apply(appIn(t, "blue", 1, ""), appIn(t, "green", 2, ""))
	c.apply(appIn(t, "blue", 1, ",typo"))
	if n := c.db.Snapshot().Network("app"); n.SegmentID != "1" {
		t.Errorf("network %+v", n)
	}
}

func TestAPortThatAnEarlierReleaseLeftInAnotherNamespacesNetworkIsDeleted(t *testing.T) {
	c := newCluster(t)
	web := webIn(t, "blue", "app", 1, "")
	c.apply(appIn(t, "green", 2, ""), web)
	stray := &model.Port{VMName: "web", NetworkID: "app", MAC: model.MAC{2, 0, 0, 0, 0, 1}, IP: netip.MustParseAddr("10.1.0.11")}
	stray.Origin = model.Origin{Kind: source.Instances.Name, UID: string(web.UID), Part: "i"}
	c.byREST(stray)
	c.refused(c.settle(), "blue/app does not exist")
	c.has(model.KindPort)
}

func TestAVMDoesNotInheritThePortOfAnotherNamespacesVM(t *testing.T) {
	c := newCluster(t)
	first := webIn(t, "blue", "app", 1, askingFor("10.1.0.200"))
	c.refused(c.apply(appIn(t, "blue", 1, ""), first))
	c.inputs.Cache.Delete(first) // nothing is reconciled in between
	c.refused(c.apply(webIn(t, "green", "blue/app", 2, "")))
	if got := c.ports("web"); !strings.Contains(got, macOf(2)) || strings.Contains(got, "10.1.0.200") {
		t.Errorf("ports %s", got)
	}
}

func TestCopiesOfADefinitionWorkWhereTheOriginalPermits(t *testing.T) {
	const shared = `,"sharedWith":["green"]`
	for name, duplicate := range map[string]*source.Object{"plain": plainCopy(t, "green"), "annotated": appIn(t, "green", 1, "")} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			original := appIn(t, "blue", 1, "")
			c.refused(c.apply(original, duplicate, webIn(t, "green", "app", 1, "")), "whose sharedWith does not list namespace green")
			c.has(model.KindPort)
			c.refused(c.apply(appIn(t, "blue", 1, shared)))
			c.has(model.KindPort, macOf(1))
			c.delete(original)
			c.apply(appIn(t, "red", 3, `,"sharedWith":["*"]`))
			c.has(model.KindNetwork)
			c.apply(appIn(t, "blue", 1, shared))
			c.has(model.KindNetwork, "app")
			c.has(model.KindPort, macOf(1))
			c.apply(appIn(t, "blue", 1, `,"sharedWith":[]`))
			c.has(model.KindPort)
		})
	}
}

func TestWhoMayUseANetworkOfAnotherNamespace(t *testing.T) {
	for _, x := range []struct {
		legacy source.LegacyNamespaces
		fields string
		port   bool
	}{
		{nil, "", true},
		{nil, `,"sharedWith":["red"]`, false},
		{source.LegacyNamespaces{"blue"}, "", false},
		{source.LegacyNamespaces{"blue", "green"}, "", true},
		{source.LegacyNamespaces{"blue"}, `,"sharedWith":["green"]`, true},
		{source.LegacyNamespaces{"blue"}, `,"sharedWith":["*"]`, true},
	} {
		c := newCluster(t)
		c.inputs.Legacy = x.legacy
		told := c.apply(appIn(t, "blue", 1, x.fields), webIn(t, "green", "blue/app", 1, ""))
		if has := c.ports("web") != ""; has != x.port || has != (told == "") {
			t.Errorf("%+v: ports %q, refused %q", x, c.ports("web"), told)
		}
	}
}

func TestAnInvalidVMDoesNotKeepRevokedAccess(t *testing.T) {
	c := newCluster(t)
	c.refused(c.apply(appIn(t, "blue", 1, `,"sharedWith":["green"]`), webIn(t, "green", "blue/app", 1, "")))
	c.apply(webIn(t, "green", "blue/app", 1, "interfaces: broken"))
	c.has(model.KindPort, macOf(1))
	c.apply(appIn(t, "blue", 1, `,"sharedWith":[]`))
	c.has(model.KindPort)
}

func TestLegacyNamespacesKeepWhatIsStoredAndAdmitNothingNew(t *testing.T) {
	c := newCluster(t)
	const member = `securityGroups: '["usual"]', `
	c.refused(c.apply(securityGroupNamed(t, "usual"), appIn(t, "blue", 1, ""), webIn(t, "green", "blue/app", 1, member+askingFor("10.1.0.200"))))
	c.asEarlierRelease()
	c.inputs.Legacy = source.LegacyNamespaces{"kvnet"}
	c.refused(c.settle())
	c.wantPorts("web", "app "+macOf(1)+" 10.1.0.200 nowhere")
	if p := c.db.Snapshot().PortByKey(macOf(1)); !slices.Equal(p.SecurityGroups, []string{"usual"}) {
		t.Errorf("security groups %v", p.SecurityGroups)
	}
	c.refused(c.apply(webIn(t, "blue", "app", 2, member), appIn(t, "blue", 1, `,"dnses":["10.1.0.2"]`)))
	c.has(model.KindPort, macOf(1), macOf(2))

	c.refused(c.apply(appIn(t, "blue", 7, "")), "segmentId, physicalNetwork and cidr cannot change")
	if n := c.db.Snapshot().Network("app"); n.SegmentID != "1" || len(n.DNSes) != 1 {
		t.Errorf("network %+v", n)
	}
	c.refused(c.apply(one(t, definitionText("blue", "new", 2, "", "kvnet")), webIn(t, "red", "blue/new", 3, "")),
		"blue/new: annotation network-config has no effect, because namespace blue is not in --legacy-namespaces", `red/web: interface "i": NetworkAttachmentDefinition blue/new is refused`)
	c.byREST(&model.Network{ID: "manual"})
	c.refused(c.apply(webIn(t, "red", "manual", 3, "")), "created through REST")
	c.has(model.KindNetwork, "app", "manual")
	c.has(model.KindPort, macOf(1), macOf(2))
}

func TestAGuestInANetworkCannotChooseWhatOthersDependOn(t *testing.T) {
	c := newCluster(t)
	c.inputs.Legacy = source.LegacyNamespaces{"blue"}
	c.refused(c.apply(securityGroupNamed(t, "open"), securityGroupNamed(t, "admins"), appIn(t, "blue", 1, `,"sharedWith":["*"],"grantedSecurityGroups":["open"]`),
		webIn(t, "blue", "app", 1, `interfaces: '[{"network":"app","ipAddress":"10.1.0.11","allowedAddresses":["10.1.0.12"]}]'`)))
	c.byREST(&model.Router{Name: "r", MAC: model.MAC{2, 0, 0, 0, 0, 9}, External: &model.External{IPText: "10.1.0.13", NetworkID: "app"}, Peer: &model.PeerRouter{IP: netip.MustParseAddr("10.1.0.14")}})
	c.byREST(&model.FloatingIP{ID: "f", RouterName: "r", FloatingIP: netip.MustParseAddr("10.1.0.15")})
	c.byREST(&model.LoadBalancer{Name: "l", NetworkID: "app", VIP: netip.MustParseAddr("10.1.0.16")})
	for ip, want := range map[string]string{
		"10.1.0.1": "outside of the pool", "192.0.2.1": "outside of the pool", "10.1.0.11": "in use by a VM in another namespace", "10.1.0.12": "is reserved",
		"10.1.0.13": "the external address of a router", "10.1.0.14": "is reserved", "10.1.0.15": "a floating IP", "10.1.0.16": "the VIP",
	} {
		c.refused(c.apply(webIn(t, "green", "blue/app", 2, askingFor(ip))), want)
		c.has(model.KindPort, macOf(1))
	}
	for n, want := range map[int]string{1: "in use by a VM in another namespace", 9: "in use by a router"} {
		c.refused(c.apply(webIn(t, "green", "blue/app", n, "")), want)
		c.wantPorts("web", "app "+macOf(1)+" 10.1.0.11 nowhere")
	}
	c.refused(c.apply(webIn(t, "green", "blue/app", 2, `securityGroups: '["open","admins"]', `+askingFor("10.1.0.20"))), "admins is refused: it is not in the grantedSecurityGroups")
	if p := c.db.Snapshot().PortByKey(macOf(2)); p == nil || p.IPGiven || !slices.Equal(p.SecurityGroups, []string{"open"}) {
		t.Errorf("port %+v", p)
	}
}

func TestONOSStyleObjectsDoNotReachIntoTeams(t *testing.T) {
	c := newCluster(t)
	for _, k := range source.TeamKinds {
		c.unsynced(k) // or objects without a source would be deleted
	}
	team := func(kind string) model.Written {
		return model.Written{Origin: model.Origin{Kind: kind + ".kvnet.io", UID: kind, Namespace: "blue", Name: "x"}}
	}
	c.byREST(&model.Network{ID: "blue/x", Written: team("Network")})
	c.byREST(&model.Router{Name: "blue/x", Written: team("Router")})
	c.byREST(&model.SecurityGroup{ID: "blue/x", Written: team("SecurityGroup")})
	c.apply(appIn(t, "green", 1, ""))
	const mac = `mac: "fe:00:00:00:00:01"`
	for text, want := range map[string]string{
		`kind: VirtualRouter, spec: {name: blue/x, ` + mac + `}`:                                     `router "blue/x" is in use by Router.kvnet.io blue/x`,
		`kind: VirtualRouter, spec: {name: r, internal: [blue/x], ` + mac + `}`:                      "internal: network blue/x belongs to namespace blue",
		`kind: FloatingIP, spec: {id: f, routerName: blue/x, networkName: n, floatingIp: 192.0.2.1}`: "routerName: router blue/x belongs to namespace blue",
		`kind: LoadBalancer, spec: {name: l, networkId: blue/x, vip: 10.0.0.9}`:                      "networkId: network blue/x belongs to namespace blue",
		`kind: SecurityGroup, spec: {id: blue/x, name: g}`:                                           "is in use by SecurityGroup.kvnet.io blue/x",
		`kind: SecurityGroupRule, spec: {id: r, securityGroupId: blue/x, direction: ingress}`:        "security group blue/x belongs to namespace blue",
	} {
		o, before := one(t, "{metadata: {name: o}, "+text+"}"), c.writes
		c.refused(c.apply(o), want)
		if c.refused(c.delete(o)); c.writes != before {
			t.Errorf("%s: %d writes", text, c.writes-before)
		}
	}
	c.apply(webIn(t, "green", "green/blue/x", 1, ""))
	c.has(model.KindPort)
	c.refused(c.apply(webIn(t, "green", "app", 1, `securityGroups: '["blue/x","red/later"]'`)), "blue/x is refused", "red/later is refused")
	if p := c.db.Snapshot().PortByKey(macOf(1)); p == nil || p.SecurityGroups != nil {
		t.Errorf("port %+v", p)
	}
}

func TestASegmentThatIsUsedTwiceIsReportedAndNotTakenAway(t *testing.T) {
	c := newCluster(t)
	c.refused(c.apply(appIn(t, "blue", 1, "")))
	c.refused(c.apply(one(t, definitionText("green", "mine", 1, "", "kvnet")), webIn(t, "green", "mine", 1, "")),
		"green/mine: the network has no effect as long as the older network of another namespace has segmentId 1", `green/web: interface "i": network mine: the network has no effect`)
	c.delete(webIn(t, "green", "mine", 1, "")) // its address is not in the next prefix
	c.refused(c.apply(one(t, definitionText("green", "mine", 2, "", "kvnet"))))
	c.refused(c.apply(appIn(t, "blue", 2, "")), "blue/app: segmentId 2 is in use by a network of another namespace")
	if n := c.db.Snapshot().NetworkBySegment(2); n.ID != "mine" {
		t.Errorf("segment 2 is that of %s", n.ID)
	}
	vlan := func(name string) *source.Object {
		return one(t, strings.Replace(definitionText("red", name, 9, "", "kvnet"), "VXLAN", "VLAN", 1))
	}
	c.apply(vlan("first"))
	c.refused(c.apply(vlan("second")), "red/second: segmentId 9 is the VLAN id of the older network first")
}

// untilTold waits for an event about an object that contains a text.
func (s *apiServer) untilTold(name, want string) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); !strings.Contains(strings.Join(s.told(name), "\n"), want); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("events of %s: %q, want %q", name, s.told(name), want)
		}
	}
}

func TestVMsThatAskForOneAddressAtOnceGetItOnce(t *testing.T) {
	const n = 24
	s := newAPIServer(t)
	s.apply(definitionText("default", "app", 1, "", "kvnet"))
	for i := range n {
		s.apply(strings.Replace(webText("default", "app", i+1, askingFor("10.1.0.11")), "name: web", fmt.Sprint("name: web", i), 1))
	}
	watching(t, s.kubeconfig())
	until(t, "one VM has the address", func(s state.Snapshot) bool { return s.Len(model.KindPort) > 0 })
	holder := slices.Collect(engine.db.Snapshot().Ports())[0]
	for i := range n {
		if name := fmt.Sprint("web", i); name != holder.VMName {
			s.untilTold(name, fmt.Sprintf("its address 10.1.0.11 is in use by VM %q, so the interface has no port", holder.VMName))
		}
	}
	if ports := engine.db.Snapshot().Keys(model.KindPort); len(ports) != 1 {
		t.Errorf("ports %v", ports)
	}
}

// electGateway stores what the leader decides for a router that works.
func electGateway(t *testing.T, router string) {
	t.Helper()
	node := &model.Node{Hostname: "gw1", Type: model.NodeGateway, IntegrationBridge: "of:00000000000000a1"}
	if _, err := engine.Put(t.Context(), []store.Write{{New: node}}); err != nil {
		t.Fatal(err)
	}
	r := engine.db.Snapshot().Router(router)
	status := &model.RouterStatus{Name: router, Life: r.Created, Gateway: "gw1", PeerIP: r.Peer.IP, PeerMAC: upstreamMAC}
	status.PeerWrite = r.Peer.Write
	if _, err := engine.Decide(t.Context(), engine.term, []store.Decision{{New: status}}); err != nil {
		t.Fatal(err)
	}
}

func TestDeletingWhatIsInUseShowsOnWhatDependsOnIt(t *testing.T) {
	s := newAPIServer(t)
	for _, name := range []string{"networks.yaml", "onos.yaml", "vm.yaml"} {
		s.apply(file(t, name))
	}
	watchingWith(t, Config{Kubeconfig: s.kubeconfig(), patience: time.Millisecond})
	s.untilReady(source.FloatingIPs, "fip-vm1", "False Waiting waits for VM default/vm1 to run")
	s.apply(file(t, "vmi/2-running.yaml"))
	s.untilReady(source.FloatingIPs, "fip-vm1", "False Waiting waits for a gateway node to run router router-1")
	electGateway(t, "router-1")
	s.untilReady(source.FloatingIPs, "fip-vm1", "True Ready")

	s.delete(source.SecurityGroups, "sg-web")
	s.untilReady(source.FloatingIPs, "fip-vm1", "False Waiting waits for security group sg-web of VM default/vm1")
	s.untilTold("vm1", "security group sg-web does not exist")

	s.delete(source.NetworkDefinitions, "tenant-a")
	s.untilReady(source.Routers, "router-1", "False Waiting waits for network tenant-a")
	s.untilReady(source.LoadBalancers, "web", "False Waiting waits for network tenant-a")
	s.untilTold("vm1", "default/tenant-a was deleted")

	s.delete(source.Routers, "router-1")
	s.untilTold("fip-vm1", "router router-1, whose VirtualRouter was deleted")
}

// overtaken is a Store in which another write comes just before the first one.
type overtaken struct {
	Store
	first func()
}

// PutUnder implements Store.
func (s *overtaken) PutUnder(ctx context.Context, t store.Term, changes []store.Write, a store.Allocation) (int64, error) {
	if first := s.first; first != nil {
		s.first = nil
		first()
	}
	return s.Store.PutUnder(ctx, t, changes, a)
}

func TestARequestedAddressThatIsTakenMeanwhileIsNotStored(t *testing.T) {
	c := newCluster(t)
	c.refused(c.apply(appIn(t, "blue", 1, "")))
	c.writer.store = &overtaken{c, func() {
		c.byREST(&model.Port{VMName: "quick", NetworkID: "app", MAC: model.MAC{2, 0, 0, 0, 0, 2}, IP: netip.MustParseAddr("10.1.0.11")})
	}}
	c.inputs.Cache.Put(webIn(t, "blue", "app", 1, askingFor("10.1.0.11")))
	c.refused(fmt.Sprint(c.reconcile(t.Context(), subject{model.KindPort, "blue/web"})), `10.1.0.11 is in use by VM "quick"`)
	c.has(model.KindPort, macOf(2))
}
