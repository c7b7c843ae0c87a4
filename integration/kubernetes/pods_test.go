package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"golang.org/x/sync/errgroup"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/dedup"
	"kvnet/internal/test/testenv"
)

const podSeeds = 3

// oracleTeam is equal for all teams. A workload's label app is its role.
const oracleTeam = `---
{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: app}, spec: {cidr: 10.10.0.0/24, cidr6: "fd00:10::/64"}}
---
{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: db}, spec: {cidr: 10.20.0.0/24, cidr6: "fd00:20::/64"}}
---
{apiVersion: kvnet.io/v1alpha1, kind: Router, metadata: {name: edge}, spec: {networks: [app, db], external: outside}}
---
{apiVersion: kvnet.io/v1alpha1, kind: SecurityGroup, metadata: {name: open}, spec: {vmSelector: {matchLabels: {app: open}}, ipFamilies: [IPv4, IPv6], ingress: [{}]}}
---
{apiVersion: kvnet.io/v1alpha1, kind: SecurityGroup, metadata: {name: picky},
  spec: {vmSelector: {matchLabels: {app: picky}}, ipFamilies: [IPv4, IPv6], ingress: [{securityGroup: open}]}}
---
{apiVersion: kvnet.io/v1alpha1, kind: FirewallPolicy, metadata: {name: denied},
  spec: {priority: 1, action: Deny, namespaceSelector: {}, vmSelector: {matchLabels: {app: denied}}, ingress: [{protocol: TCP}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: open},
  spec: {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, allocateLoadBalancerNodePorts: false, selector: {app: open}, ports: [{port: 8080}]}}`

const (
	oraclePort = 8080
	// silence is how long a connection that must fail is given, beside those that succeed.
	silence = 2 * time.Second
)

var oracleRoles = []string{"open", "picky", "plain", "denied"}

// workload is a VM or a pod.
type workload struct {
	team                      tenant
	name, role, network, node string
	addresses                 []netip.Addr
	ns                        *netns.NS
	// allowed are the allowedAddresses of a VM.
	allowed []netip.Addr
	// One of these is nil.
	vm  *kubevirt.VM
	pod *labPod
}

func (w *workload) String() string { return w.team.namespace + "/" + w.name }

// admits does not ask which of the two are pods.
func (w *workload) admits(from *workload) bool {
	return w.team.namespace == from.team.namespace &&
		(w.role == "open" || w.role == "picky" && from.role == "open" || w.role == "plain" && w.network == from.network)
}

// serveName tells each client of either family who has accepted its connection.
func serveName(t testing.TB, ns *netns.NS, name string) {
	for _, family := range []string{"tcp4", "tcp6"} {
		var listener net.Listener
		requireNil(t, ns.Do(func() (err error) {
			listener, err = net.Listen(family, fmt.Sprint(":", oraclePort))
			return err
		}))
		var serving sync.WaitGroup
		t.Cleanup(func() {
			requireNil(t, listener.Close())
			serving.Wait()
		})
		serving.Go(func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				_, _ = io.WriteString(conn, name) // the client decides
				_ = conn.Close()
			}
		})
	}
}

// askName returns who responds at an address, or "".
func askName(ctx context.Context, from *netns.NS, to netip.Addr) string {
	ctx, cancel := context.WithTimeout(ctx, silence)
	defer cancel()
	conn, err := from.Dial(ctx, "tcp", netip.AddrPortFrom(to, oraclePort).String())
	if err != nil {
		return ""
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(silence))
	name, _ := io.ReadAll(conn)
	return string(name)
}

// podOracle has two teams with the same prefixes, and at first the same addresses.
type podOracle struct {
	podLab
	random    *rand.Rand
	teams     []tenant
	workloads []*workload
	// twin is a pod without a network of kvnet.
	twin *labPod
	jobs int
}

func drawOne[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func (l podLab) startVM(w *workload, ip string) {
	allowed, err := json.Marshal(w.allowed)
	requireNil(l.t, err)
	w.team.apply(testcluster.Manifest(w.name, w.network,
		fmt.Sprintf(`{labels: {app: %s}, annotations: {interfaces: '[{"network":%q,"ipAddress":%q,"allowedAddresses":%s}]'}}`, w.role, w.network, ip, allowed)))
	w.vm = l.vm(l.ctx, l.t, w.team.namespace, w.name)
	ip4 := boot(l.ctx, l.t, w.vm, w.node)
	ip6, err := l.Address(l.ctx, "-n "+w.team.namespace+" kport/"+w.name+".net", ".status.addresses[1]")
	requireNil(l.t, err)
	w.addresses = []netip.Addr{ip4, ip6}
	w.ns = w.vm.NS()
	requireNil(l.t, w.ns.Command(l.ctx, "sysctl", "-qw", "net.ipv6.conf.eth0.accept_ra=0", "net.ipv6.conf.eth0.disable_ipv6=0").Run())
	gateway := netip.PrefixFrom(ip6, 64).Masked().Addr().Next()
	requireNil(l.t, w.ns.Batch(l.ctx, fmt.Sprintf("address add %s/64 dev eth0 nodad\nroute replace default via %s\n", ip6, gateway)))
	serveName(l.t, w.ns, w.String())
}

func (o *podOracle) startPod(w *workload, ip string) {
	w.pod = o.runPod(w.team.namespace, w.name, w.node, w.network, podTemplate(w.role, w.network, ip))
	o.serve(w)
}

// serve requires that a new sandbox has the workload's addresses, and that its first connections succeed.
func (o *podOracle) serve(w *workload) {
	if len(w.pod.addresses) != 2 || w.addresses != nil && !slices.Equal(w.addresses, w.pod.addresses) {
		o.t.Fatalf("%s has the addresses %v, and had %v", w, w.pod.addresses, w.addresses)
	}
	w.addresses = w.pod.addresses
	w.ns = w.pod.NS
	serveName(o.t, w.ns, w.String())
	within := silence
	if ovs.VirtualClock() {
		within = 900 * time.Millisecond // no time for a retransmission
	}
	for _, peer := range o.workloads {
		for _, ip := range w.addresses { // which the peer may know with an earlier MAC
			if w.admits(peer) && askName(harness.Context(o.t, within), peer.ns, ip) != w.String() {
				o.t.Errorf("the first connection of %s to %s at %s has failed", peer, w, ip)
			}
		}
		for _, ip := range peer.addresses {
			if peer.admits(w) && askName(harness.Context(o.t, within), w.ns, ip) != peer.String() {
				o.t.Errorf("the first connection of %s to %s at %s has failed", w, peer, ip)
			}
		}
	}
}

func (o *podOracle) replaceWithPod(w *workload) {
	w.team.run(w.vm.Stop())
	w.vm = nil
	// kvnet deletes no port with its VM in the first minute of a CRD.
	w.team.kubectl("patch virtualmachine " + w.name + ` --type merge -p '{"spec":{"template":{"metadata":null,"spec":{"networks":[],"domain":{"devices":{"interfaces":[]}}}}}}'`)
	w.team.kubectl("wait --for delete kport/" + w.name + ".net")
	o.startPod(w, w.addresses[0].String())
}

func (o *podOracle) pods() []*workload {
	return slices.DeleteFunc(slices.Clone(o.workloads), func(w *workload) bool { return w.pod == nil })
}

// checkReach connects from everybody to every address of either team. Only a missing response is tried again.
func (o *podOracle) checkReach(when string) {
	var addresses []netip.Addr
	for _, w := range o.workloads {
		addresses = append(addresses, w.addresses...)
	}
	harness.Eventually(o.t, limit, "who reaches whom "+when, func() error {
		var all errgroup.Group
		expect := func(who string, from *netns.NS, to netip.Addr, want string) {
			all.Go(func() error {
				got := askName(o.ctx, from, to)
				if got != "" && got != want {
					o.t.Errorf("%s: %s reaches %s at %s, want %q", when, who, got, to, want)
				} else if got != want {
					return fmt.Errorf("%s does not reach %s at %s", who, want, to)
				}
				return nil
			})
		}
		for _, from := range o.workloads {
			for _, ip := range dedup.List(slices.Clone(addresses)) {
				expect(from.String(), from.ns, ip, o.responder(from, ip))
			}
		}
		for _, w := range append(o.pods(), &workload{name: "twin", ns: o.twin.NS, pod: o.twin}) {
			for family := range clusterIPs {
				expect(w.String(), w.ns, clusterIPs[family], "cluster")
				expect(w.String(), w.ns, o.twin.podIPs[family], "/twin")
				expect("the kubelet", o.network, w.pod.podIPs[family], w.String())
			}
		}
		return all.Wait()
	})
}

func (o *podOracle) responder(from *workload, ip netip.Addr) string {
	for _, w := range o.workloads {
		if slices.Contains(w.addresses, ip) && (w == from || w.admits(from)) {
			return w.String()
		}
	}
	return ""
}

// checkServices has a client outside, to which no pod has a route through its Network, reach each team's members.
func (o *podOracle) checkServices() {
	for _, team := range o.teams {
		team.eventually("the Service of "+team.namespace, func() error {
			ip, err := o.Address(o.ctx, "-n "+team.namespace+" service/open", ".status.loadBalancer.ingress[0].ip")
			if got := askName(o.ctx, o.Host(lab.External).NS, ip); err == nil && !strings.HasPrefix(got, team.namespace+"/open") {
				err = fmt.Errorf("%q responds", got)
			}
			return err
		})
	}
}

// checkPorts waits until the store and the Ports have the addresses of the live workloads, each once, and no others.
func (o *podOracle) checkPorts(when string) {
	for _, team := range o.teams {
		var want []string
		holders := map[netip.Addr]*workload{}
		for _, w := range o.workloads {
			if w.team.namespace != team.namespace {
				continue
			}
			if other := holders[w.addresses[0]]; other != nil {
				o.t.Fatalf("%s: %s and %s have the same address", when, w, other)
			}
			holders[w.addresses[0]] = w
			if w.pod != nil {
				want = append(want, fmt.Sprint("pod:", w.name, "=", w.addresses[0]))
			}
		}
		slices.Sort(want)
		team.eventually("the ports "+when, func() error {
			var list struct {
				Ports []struct{ VMName, VMNamespace, IPAddress string }
			}
			err := o.Servers[0].Read(o.ctx, networking+"/port", &list)
			var stored []string
			for _, p := range list.Ports {
				if p.VMNamespace == team.namespace && strings.HasPrefix(p.VMName, "pod:") {
					stored = append(stored, p.VMName+"="+p.IPAddress)
				}
			}
			shown := strings.Fields(team.kubectl("get kport -l kvnet.io/pod -o 'jsonpath={range .items[*]}pod:{.status.pod}={.status.addresses[0]} {end}'"))
			slices.Sort(stored)
			slices.Sort(shown)
			if err == nil && (!slices.Equal(stored, want) || !slices.Equal(shown, want)) {
				err = fmt.Errorf("stored %v and shown %v, want %v", stored, shown, want)
			}
			return err
		})
	}
}

// churn starts pods, ends one and gives its address to another, and restarts a sandbox.
func (o *podOracle) churn() {
	add := func(team tenant, network, ip string) {
		o.jobs++
		w := &workload{team: team, role: drawOne(o.random, oracleRoles...), network: network, node: drawOne(o.random, o.Workers...)}
		w.name = fmt.Sprint(w.role, "-job-", o.jobs)
		o.startPod(w, ip)
		o.workloads = append(o.workloads, w)
	}
	add(drawOne(o.random, o.teams...), drawOne(o.random, "app", "db"), "")

	ended := drawOne(o.random, slices.DeleteFunc(o.pods(), func(w *workload) bool { return w.name == "open" })...)
	requireNil(o.t, ended.pod.complete())
	o.workloads = slices.DeleteFunc(o.workloads, func(w *workload) bool { return w == ended })
	o.checkPorts("after a completion")
	add(ended.team, ended.network, ended.addresses[0].String()+"/24")

	restarted := drawOne(o.random, o.pods()...)
	if drawOne(o.random, true, false) { // or else the old sandbox is left over
		requireNil(o.t, restarted.pod.detach())
	}
	restarted.pod.mustStart()
	o.serve(restarted)
	o.checkPorts("after a new sandbox")
}

// checkNoTransit has a pod's neighbours in both networks use it as their router. It is open to all.
func (o *podOracle) checkNoTransit(through, vm, stranger *workload) {
	const text = "in transit"
	captures := []*probe.Capture{captureArrivals(o.t, vm.ns), captureArrivals(o.t, stranger.ns)}
	// Responses are routed by source, so only one-way traffic shows what the pod accepts.
	var servers []*probe.Service
	for _, ip := range slices.Concat(through.addresses, through.pod.podIPs) {
		servers = append(servers, harness.ServeUDP(o.t, through.ns, netip.AddrPortFrom(ip, 9)))
	}
	try := func(from *workload, via, to netip.Addr) {
		requireNil(o.t, from.ns.IP(o.ctx, "route", "add", to.String(), "via", via.String()))
		conn, err := from.ns.Dial(o.ctx, "udp", netip.AddrPortFrom(to, 9).String())
		requireNil(o.t, err)
		_, err = io.WriteString(conn, text)
		requireNil(o.t, errors.Join(err, conn.Close()))
		connected, err := probe.ConnectsBefore(from.ns, netip.AddrPortFrom(to, oraclePort), func() {
			testenv.Until(o.t, "the marker", func() bool { return askName(o.ctx, from.ns, via) == through.String() })
		})
		if connected || err != nil {
			o.t.Errorf("%s connects to %s through %s: %t, %v", from, to, through, connected, err)
		}
		requireNil(o.t, from.ns.IP(o.ctx, "route", "del", to.String()))
	}
	// Some meshes and VPNs masquerade, and then port security stops nothing.
	requireNil(o.t, through.ns.Command(o.ctx, "nft", "add table inet mesh; add chain inet mesh out { type nat hook postrouting priority 100; }; add rule inet mesh out masquerade").Run())
	for family := range vm.addresses {
		try(vm, through.addresses[family], through.pod.podIPs[family])
		try(vm, through.addresses[family], stranger.pod.podIPs[family])
		try(stranger, through.pod.podIPs[family], through.addresses[family])
		try(stranger, through.pod.podIPs[family], vm.addresses[family])
	}
	requireNil(o.t, through.ns.Command(o.ctx, "nft", "delete table inet mesh").Run())
	for _, s := range servers {
		if peers := s.Peers(); len(peers) > 0 {
			o.t.Errorf("%s accepts datagrams for %s from %v in its other network", through, s.Address, peers)
		}
	}
	for _, c := range captures {
		if passed := c.Matching(func(p gopacket.Packet) bool { return carries(p, text) }); len(passed) > 0 {
			o.t.Errorf("%s has forwarded %s", through, passed[0])
		}
	}
}

func (o *podOracle) addTeam(namespace string) {
	o.must(o.t, o.ctx, "kubectl create namespace "+namespace)
	team := tenant{o.Cluster, o.t, o.ctx, namespace}
	team.apply(oracleTeam)
	team.kubectl("wait --timeout 2m --for condition=Ready knet/app knet/db krouter/edge kfw/denied")
	o.teams = append(o.teams, team)
	for i, role := range oracleRoles {
		w := &workload{team: team, name: role, role: role, network: "app", node: drawOne(o.random, o.Workers...)}
		ip := fmt.Sprint("10.10.0.", 11+i)
		if i > 1 && drawOne(o.random, true, false) {
			w.network = "db"
			ip = fmt.Sprint("10.20.0.", 11+i)
		}
		o.startVM(w, ip)
		o.workloads = append(o.workloads, w)
	}
}

func (o *podOracle) check(when string) {
	o.checkPorts(when)
	o.checkReach(when)
	o.checkServices()
	o.t.Log("checked", when)
}

func (o *podOracle) run(seed int) {
	o.addTeam(fmt.Sprint("blue-", seed))
	o.addTeam(fmt.Sprint("red-", seed))
	red := o.teams[1]
	o.twin = o.runPod(red.namespace, "twin", "w1", "", podTemplate("open", "", ""))
	serveName(o.t, o.twin.NS, "/twin")
	o.check("among VMs")

	for i, w := range o.workloads {
		if i == 0 || i > 1 && drawOne(o.random, true, true, false) { // checkNoTransit needs a pod and a VM
			o.replaceWithPod(w)
		}
	}
	stranger := &workload{team: red, name: "stranger", role: "plain", network: "db", node: "w2"}
	o.startPod(stranger, "")
	o.workloads = append(o.workloads, stranger)
	o.check("with pods")
	// An attached pod would route by source, past the routes that the check adds.
	o.checkNoTransit(o.workloads[0], o.workloads[1], &workload{team: red, name: "twin", ns: o.twin.NS, pod: o.twin})
	if o.t.Failed() {
		return
	}

	restore := o.backUp(o.ctx, o.t)
	o.churn()
	restore()
	o.check("after a restore")
	o.churn() // which shows that the switches follow that store

	s := o.Servers[0]
	requireNil(o.t, errors.Join(s.Stop(), os.RemoveAll(s.DataDir()), s.Launch()))
	o.checkPorts("in an empty store")
	o.waitCheckSays(o.ctx, o.t, "kvnet adopt")
	o.must(o.t, o.ctx, fmt.Sprintf("%[1]s adopt --yes; %[1]s wait nodes --all; %[1]s wait routers --all", o.clientCommand()))
	o.churn()
	o.check("after a lost store")

	red.kubectl("delete knet/db")
	red.kubectl("wait --timeout 2m --for delete net-attach-def/db")
	red.stored("/port", `!"`+red.namespace+`/db"`)
	red.apply(oracleTeam)
	o.check("after a Network was applied again")
}

// TestPodsReachWhatVMsReach replaces VMs with pods, and requires that who reaches whom stays the same.
func TestPodsReachWhatVMsReach(t *testing.T) {
	ctx := harness.Context(t, 30*time.Minute)
	k := startPodCluster(ctx, t)
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml")
	if got := k.must(t, ctx, "kubectl auth can-i --list --as system:serviceaccount:kvnet:kvnet"); strings.Contains(got, "pods") {
		t.Errorf("without attachPods the server may:\n%s", got)
	}
	l := k.attachPods(ctx, t)
	serveName(t, l.network, "cluster")
	for seed := 1; seed <= podSeeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			if seed == 1 {
				testenv.Repeat(t, testenv.KernelDatapath)
			}
			l.t = t
			(&podOracle{podLab: l, random: rand.New(rand.NewPCG(uint64(seed), 0))}).run(seed)
		})
	}
}
