package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// tenant is a namespace with deploy/examples/team.yaml, in a cluster with switches.
type tenant struct {
	*Cluster
	t         testing.TB
	ctx       context.Context
	namespace string
}

func (k *Cluster) newTenant(ctx context.Context, t testing.TB, namespace string) tenant {
	k.must(t, ctx, fmt.Sprintf("kubectl create namespace %s; kubectl -n %[1]s apply -f ../../deploy/examples/team.yaml", namespace))
	return tenant{k, t, ctx, namespace}
}

func (n tenant) kubectl(arguments string) string {
	n.t.Helper()
	return n.must(n.t, n.ctx, "kubectl -n "+n.namespace+" "+arguments)
}

func (n tenant) apply(manifest string) {
	n.t.Helper()
	if _, err := n.Feed(n.ctx, manifest, "kubectl -n "+n.namespace+" apply -f -"); err != nil {
		n.t.Fatal(err)
	}
}

// create creates a VM with the label app=web and the interface "net". mac may be empty.
func (n tenant) create(name, network, mac, runStrategy string) *kubevirt.VM {
	n.t.Helper()
	if mac != "" {
		mac = ", macAddress: '" + mac + "'"
	}
	n.apply(fmt.Sprintf(`
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: %s}
spec:
  runStrategy: %s
  template:
    metadata: {labels: {app: web}}
    spec:
      domain: {devices: {interfaces: [{name: net, bridge: {}%s}]}}
      networks: [{name: net, multus: {networkName: %s}}]`, name, runStrategy, mac, network))
	return n.vm(n.ctx, n.t, n.namespace, name)
}

// serve lets a guest that has started get its address and listen on port 8080.
func (n tenant) serve(v *kubevirt.VM) netip.Addr {
	n.t.Helper()
	lease, err := v.Boot(n.ctx)
	if err != nil {
		n.t.Fatal(err)
	}
	served, err := probe.ServeTCP(v.NS(), netip.AddrPortFrom(netip.IPv4Unspecified(), 8080))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = served.Close() })
	return netip.MustParseAddr(lease["ip"])
}

func (n tenant) start(name, node string) (*kubevirt.VM, netip.Addr) {
	n.t.Helper()
	v := n.create(name, "app", "", "Always")
	n.run(v.Start(node))
	return v, n.serve(v)
}

func (n tenant) run(s *kubevirt.Sequence) {
	n.t.Helper()
	finish(n.ctx, n.t, s)
}

func (n tenant) eventually(what string, f func() error) {
	n.t.Helper()
	harness.Eventually(n.t, limit, what, f)
}

// has waits until a text has all the parts, and none of those that begin with "!".
func (n tenant) has(what string, read func() (string, error), parts ...string) {
	n.t.Helper()
	n.eventually(what, func() error {
		text, err := read()
		for _, x := range parts {
			if x, not := strings.CutPrefix(x, "!"); err == nil && strings.Contains(text, x) == not {
				err = fmt.Errorf("%s, want %q", text, parts)
			}
		}
		return err
	})
}

func (n tenant) condition(object string, parts ...string) {
	n.t.Helper()
	n.has(object, func() (string, error) {
		return n.Sh(n.ctx, "kubectl -n "+n.namespace+" get "+object+" -o jsonpath='{.status.conditions}'")
	}, parts...)
}

// stored waits for an object of kvnet's REST API.
func (n tenant) stored(path string, parts ...string) {
	n.t.Helper()
	n.has(path, func() (string, error) {
		_, body, err := n.Servers[0].Do(n.ctx, "GET", networking+path, nil)
		return string(body), err
	}, parts...)
}

func (n tenant) balancer(service string, parts ...string) {
	n.t.Helper()
	n.stored("/loadbalancer/"+n.namespace+"%2F"+service, parts...)
}

func (n tenant) connect(to netip.AddrPort, within time.Duration) error {
	ctx, cancel := context.WithTimeout(n.ctx, within)
	defer cancel()
	_, err := probe.AskTCP(ctx, n.Host(lab.External).NS, 0, to)
	return err
}

// reachable waits until a Service serves a client of the external network, and returns its address.
func (n tenant) reachable(service string) (to netip.AddrPort) {
	n.t.Helper()
	n.condition("service/"+service, `"status":"True"`)
	to = netip.AddrPortFrom(netip.MustParseAddr(n.kubectl("get service/"+service+" -o jsonpath='{.status.loadBalancer.ingress[0].ip}'")), 80)
	n.eventually("the Service "+service, func() error { return n.connect(to, time.Second) })
	return to
}

// allConnect opens so many connections that each member of a Service would get some.
func (n tenant) allConnect(when string, to netip.AddrPort) {
	n.t.Helper()
	for range 20 {
		if err := n.connect(to, 2*soon); err != nil {
			n.t.Fatalf("%s: %v", when, err)
		}
	}
}

// withoutLeader runs f while no server does.
func (n tenant) withoutLeader(f func()) {
	n.t.Helper()
	if err := n.Servers[0].Stop(); err != nil {
		n.t.Fatal(err)
	}
	defer func() {
		if err := n.Servers[0].Start(n.ctx); err != nil {
			n.t.Error(err)
		}
	}()
	f()
}

func (n tenant) neverLogged(text string) {
	n.t.Helper()
	log, err := os.ReadFile(n.Servers[0].LogFile())
	if err != nil {
		n.t.Fatal(err)
	}
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, text) {
			n.t.Fatalf("the server logged %s", line)
		}
	}
}

// settled waits until the leader has seen all that was written to an instance, by a label that it acts on.
func (n tenant) settled(v *kubevirt.VM, mark string) {
	n.t.Helper()
	n.apply(fmt.Sprintf("---\n{apiVersion: kvnet.io/v1alpha1, kind: SecurityGroup, metadata: {name: %s}, spec: {vmSelector: {matchLabels: {mark: %[1]s}}}}", mark))
	n.kubectl("label --overwrite virtualmachineinstance " + v.Name + " mark=" + mark)
	n.stored("/port/"+v.MAC("net"), n.namespace+"/"+mark)
}

func quoted(ip netip.Addr) string { return `"` + ip.String() + `"` }

func TestVMsThroughTheSequencesOfKubeVirt(t *testing.T) {
	ctx := harness.Context(t, 30*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	k.must(t, ctx, `kubectl apply -f ../../deploy/examples/provider-network.yaml
		kubectl annotate node w1 w2 'sonaproject.github.io/physnet-config=[{"network":"flt","interface":"`+lab.IntfFlat+`"}]'`)
	tenant{k, t, ctx, "default"}.apply(`
apiVersion: kvnet.io/v1alpha1
kind: ProviderNetwork
metadata: {name: lan}
spec: {physicalNetwork: flt, cidr: 198.51.100.0/24, pool: {start: 198.51.100.2, end: 198.51.100.254}, namespaceSelector: {}}`)
	for _, c := range []struct {
		name string
		test func(tenant)
	}{
		{"selectors", selectorsSeeTheLauncherPod}, {"booting", aBootingGuestGetsNoConnection}, {"links", onlyWorkingInterfacesAreMembers},
		{"permanent", interfacesKeepTheirMACs},
		{"migration", aMigrationRefusesNoConnection}, {"conflicts", aMigrationLogsNoConflict}, {"stopped", aStoppedVMsFloatingIPIsNotReady},
		{"source-first", aSourceThatEndsFirstRefusesNoConnection}, {"never-ready", aTargetThatNeverGetsReadyLeavesItsService},
		{"no-domain", anUnreportedInterfaceRefusesNoConnection},
		{"rename", aChangedNetworkNameAppliesOnAFormerNode}, {"handover", aSilentGuestIsFoundInAnotherNamespace}, {"mac", aReceiverIsInNoMACConflict},
		{"uplink", aVMDoesNotMigrateToANodeWithoutItsUplink},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(k.newTenant(ctx, t, c.name)) })
	}
}

func selectorsSeeTheLauncherPod(n tenant) {
	n.apply(`
apiVersion: v1
kind: Service
metadata: {name: exposed}
spec: {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, selector: {vmi.kubevirt.io/id: web-1}, ports: [{port: 80, targetPort: 8080}]}`)
	v, _ := n.start("web-1", "w1")
	n.reachable("exposed")
	ping := func() error {
		ctx, cancel := context.WithTimeout(n.ctx, time.Second)
		defer cancel()
		return probe.Ping(ctx, v.NS(), PeerIP)
	}
	n.eventually("the external network", ping)

	const closed = "---\n{apiVersion: kvnet.io/v1alpha1, kind: SecurityGroup, metadata: {name: closed}, spec: {egress: [], vmSelector: {matchLabels: {vm.kubevirt.io/name: %s}}}}"
	n.apply(fmt.Sprintf(closed, "web-2"))
	n.condition("ksg/closed", "selects no VM")
	n.apply(fmt.Sprintf(closed, "web-1"))
	n.condition("ksg/closed", "!selects no VM")
	n.stored("/port/"+v.MAC("net"), "selectors/closed")
	n.eventually("egress is closed", func() error {
		if ping() == nil {
			return errors.New("the VM reaches the external network")
		}
		return nil
	})
}

func aBootingGuestGetsNoConnection(n tenant) {
	n.start("web-1", "w1")
	v, ip := n.start("web-2", "w2")
	to := n.reachable("web")
	for _, leader := range []func(func()){func(f func()) { f() }, n.withoutLeader} {
		restart := v.Start("w2")
		leader(func() {
			n.run(v.Stop())
			through(n.ctx, n.t, restart, kubevirt.PodListed)
		})
		n.run(restart)
		n.balancer("web", quoted(ip), `"DOWN"`)
		n.allConnect("while one member boots", to)
		if again := n.serve(v); again != ip {
			n.t.Fatalf("the address changed from %s to %s", ip, again)
		}
		n.balancer("web", quoted(ip), `!"DOWN"`, `!"UNKNOWN"`)
	}
	n.kubectl("delete virtualmachines,virtualmachineinstances web-1")
	n.balancer("web", `"members":[`+quoted(ip)+`]`)
	n.reachable("web")
	n.kubectl("annotate service web kvnet.io/health-check=false")
	n.balancer("web", "!healthCheck")
}

func onlyWorkingInterfacesAreMembers(n tenant) {
	n.kubectl("annotate service web kvnet.io/health-check=false")
	v, ip := n.start("web-1", "w1")
	n.balancer("web", quoted(ip))
	n.run(v.SetLink("net", "down"))
	n.balancer("web", "!"+quoted(ip))
	n.run(v.SetLink("net", "up"))
	n.reachable("web")

	n.kubectl("annotate service web kvnet.io/network=db")
	const mac = "02:00:00:00:db:01"
	hotplug := v.Hotplug("db", "db", mac, "w2")
	through(n.ctx, n.t, hotplug, kubevirt.Ready)
	n.stored("/port/"+mac, "10.20.0.")
	n.settled(v, "plugging")
	n.balancer("web", "links/db", "!members")
	n.run(hotplug)
	n.balancer("web", `"members":["10.20.0.`)
	through(n.ctx, n.t, v.Unplug("db", "w1"), kubevirt.InterfaceChanged)
	n.balancer("web", "!members")
}

func aMigrationRefusesNoConnection(n tenant) {
	v, _ := n.start("web-1", "w1")
	n.connectThroughout(v, v.Migrate("w2"), kubevirt.NotReady)
}

func aSourceThatEndsFirstRefusesNoConnection(n tenant) {
	v, _ := n.start("web-1", "w1")
	n.connectThroughout(v, v.MigrateEndingSourceFirst("w2"), kubevirt.SourceNotReady)
}

func anUnreportedInterfaceRefusesNoConnection(n tenant) {
	v, _ := n.start("web-1", "w1")
	n.condition("kfip/web-1", `"status":"True"`)
	n.reachable("web")
	migration := v.MigrateLosingDomain("w2")
	through(n.ctx, n.t, migration, kubevirt.DomainUnreported)
	n.settled(v, "unreported")
	n.condition("kfip/web-1", `"status":"True"`)
	n.connectThroughout(v, migration, kubevirt.NotReady)
}

// connectThroughout uses a Service after each step of its only member's migration. The leader changes after the step dip.
func (n tenant) connectThroughout(v *kubevirt.VM, migration *kubevirt.Sequence, dip kubevirt.Step) {
	to := n.reachable("web")
	for !migration.Done() {
		step, err := migration.Next(n.ctx)
		if errors.Is(err, kubevirt.ErrRetry) {
			continue
		} else if err != nil {
			n.t.Fatal(err)
		}
		if step == dip {
			n.settled(v, "dip")
			n.allConnect("while Ready is false", to)
			n.withoutLeader(func() {})
			n.settled(v, "successor")
		}
		n.allConnect(fmt.Sprint("after ", step), to)
	}
}

func aTargetThatNeverGetsReadyLeavesItsService(n tenant) {
	v, ip := n.start("web-1", "w1")
	n.reachable("web")
	migration := v.MigrateEndingSourceFirst("w2")
	through(n.ctx, n.t, migration, kubevirt.NotReady)
	n.settled(v, "dip")
	n.balancer("web", quoted(ip))
	n.balancer("web", "!"+quoted(ip))
	n.run(migration)
	n.reachable("web")
}

func aMigrationLogsNoConflict(n tenant) {
	v, _ := n.start("web-1", "w1")
	n.reachable("web")
	n.run(v.Migrate("w2"))
	n.settled(v, "moved")
	n.reachable("web")
	n.neverLogged("two owners have conflicting")
}

func aStoppedVMsFloatingIPIsNotReady(n tenant) {
	v, _ := n.start("web-1", "w1")
	n.condition("kfip/web-1", `"status":"True"`)
	n.run(v.Stop())
	n.condition("kfip/web-1", `"status":"False"`, "waits for VM stopped/web-1 to run")
	n.run(v.Start("w2"))
	n.condition("kfip/web-1", `"status":"True"`)
}

func aChangedNetworkNameAppliesOnAFormerNode(n tenant) {
	v, _ := n.start("web-1", "w2")
	n.run(v.Migrate("w1"))
	n.settled(v, "moved")
	n.run(v.ChangeNetwork("net", "db", "w2"))
	n.stored("/port/"+v.MAC("net"), "rename/db")
	if lease, err := v.Lease(n.ctx, "net"); err != nil || !strings.HasPrefix(lease["ip"], "10.20.0.") {
		n.t.Errorf("lease %v, %v", lease, err)
	}
}

// The guest sends nothing, and the machine in the LAN no ARP, so only a RARP can tell the physical switch.
func aSilentGuestIsFoundInAnotherNamespace(n tenant) {
	const hostMAC, hostIP = "02:00:00:00:fe:01", "198.51.100.250"
	host, err := n.AddLANHost(n.ctx, lab.HostConfig{Name: "pc", MAC: hostMAC, Address: hostIP + "/24"})
	if err != nil {
		n.t.Fatal(err)
	}
	v := n.create("web-1", "lan", "", "Always")
	n.run(v.Start("w1"))
	ip := n.serve(v)
	if err := errors.Join(host.IP(n.ctx, "neigh", "replace", ip.String(), "lladdr", v.MAC("net"), "dev", "eth0"),
		v.NS().IP(n.ctx, "neigh", "replace", hostIP, "lladdr", hostMAC, "dev", v.Device("net"))); err != nil {
		n.t.Fatal(err)
	}
	ping := func() error {
		ctx, cancel := context.WithTimeout(n.ctx, time.Second)
		defer cancel()
		return probe.Ping(ctx, host.NS, ip)
	}
	n.eventually("before", ping)

	receiver := n.newTenant(n.ctx, n.t, "handover-2").create("web-1", "lan", "", "WaitAsReceiver")
	migration := v.MigrateTo(receiver, "w2")
	through(n.ctx, n.t, migration, kubevirt.Completed)
	n.eventually("before the receiver reports its MAC", ping)
	n.run(migration)
	n.stored("/port/"+receiver.MAC("net"), "handover-2", quoted(ip))

	migration = receiver.MigrateTo(n.create("web-2", "lan", "", "WaitAsReceiver"), "w1")
	through(n.ctx, n.t, migration, kubevirt.Scheduled)
	n.withoutLeader(func() { through(n.ctx, n.t, migration, kubevirt.Ready) })
	n.eventually("after the hypervisor's RARP was dropped", ping)
}

func aVMDoesNotMigrateToANodeWithoutItsUplink(n tenant) {
	setUplink := func(network string) {
		n.kubectl(fmt.Sprintf(`annotate --overwrite node w2 'sonaproject.github.io/physnet-config=[{"network":%q,"interface":%q}]'`, network, lab.IntfFlat))
		n.has("the bridges of w2", func() (string, error) { return n.Node("w2").Shell(n.ctx, "ovs-vsctl port-to-br "+lab.IntfFlat) }, "br-"+network)
	}
	hasEvent := func(vm, text string) {
		n.has("the events of "+vm, func() (string, error) {
			return n.Sh(n.ctx, "kubectl -n "+n.namespace+" get events --field-selector involvedObject.name="+vm)
		}, text, "[NoUplink]")
	}
	host, err := n.AddLANHost(n.ctx, lab.HostConfig{Name: "client", MAC: "02:00:00:00:fe:02", Address: "198.51.100.251/24"})
	requireNil(n.t, err)
	v := n.create("web-1", "lan", "", "Always")
	n.run(v.Start("w1"))
	ip := n.serve(v)
	ping := func() error { return probe.Ping(harness.Context(n.t, time.Second), host.NS, ip) }
	n.eventually("before the migration", ping)

	setUplink("storage")
	migration := v.Migrate("w2")
	through(n.ctx, n.t, migration, kubevirt.PodListed)
	const reason = "node w2 does not have the uplink flt"
	if _, err := migration.Next(n.ctx); err == nil || !strings.Contains(err.Error(), reason) {
		n.t.Errorf("ADD on the target: got %v, want %q", err, reason)
	}
	hasEvent("web-1", reason)
	n.eventually("after the refusal", ping)

	n.run(n.create("web-2", "lan", "", "Always").Start("w2"))
	hasEvent("web-2", "the VM reaches only VMs on that worker")

	setUplink("flt")
	n.run(migration)
	n.eventually("after the migration", ping)
}

func aReceiverIsInNoMACConflict(n tenant) {
	const mac = "02:00:00:00:aa:01"
	v := n.create("web-1", "lan", mac, "Always")
	n.run(v.Start("w1"))
	n.stored("/port/"+mac, `"vmNamespace":"mac"`)
	other := n.newTenant(n.ctx, n.t, "mac-2")
	receiver := other.create("web-1", "lan", mac, "WaitAsReceiver")
	n.run(v.MigrateTo(receiver, "w2"))
	other.settled(receiver, "received")
	n.neverLogged("its MAC " + mac)
}

func interfacesKeepTheirMACs(n tenant) {
	v, _ := n.start("web-1", "w1")
	n.run(v.Hotplug("db", "db", "", "w2"))
	before := v.NICs()
	n.run(v.Stop())
	n.run(v.Start("w1"))
	n.serve(v)
	if after := v.NICs(); !slices.Equal(after, before) {
		n.t.Errorf("the guest had %v, and has %v after a restart", before, after)
	}
}
