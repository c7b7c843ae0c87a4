package agent

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/released"
	"kvnet/integration/internal/routing"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/server"
	"kvnet/model"
)

// The destination ports of the workload.
const (
	portAllowed  = 80
	portDenied   = 81 // no group admits it
	portRevoked  = 82 // a Deny comes when its flows are open
	portBalanced = 83
	portOpening  = 84 // of the connections that keep opening
	portTarget   = 85 // some load balancers translate portBalanced to it

	// These are like portDenied and portRevoked, but the client's rules stop them.
	portDeniedEgress  = 86
	portRevokedEgress = 87

	portShared = 88 // one source port reaches it by every path
)

var (
	appNetwork      = testbed.Network{ID: "app", CIDR: "10.10.0.0/24", Type: model.NetworkVXLAN, Segment: 1, MTU: testbed.TunnelMTU}
	backNetwork     = testbed.Network{ID: "back", CIDR: "10.20.0.0/24", Type: model.NetworkGENEVE, Segment: 2, MTU: testbed.TunnelMTU}
	providerNetwork = testbed.Network{ID: "provider", CIDR: "10.30.0.0/24"}

	webVIP         = appNetwork.Address(201)
	idleVIP        = appNetwork.Address(202)
	databaseVIP    = backNetwork.Address(201)
	providerHostIP = providerNetwork.Address(5)
	narrowClientIP = netip.MustParseAddr("198.51.100.2")

	upstreamIP         = testbed.External.Address(1)
	lanHostIP          = testbed.External.Address(2)
	routerIP           = testbed.External.Address(10)
	webFloatingIP      = testbed.External.Address(11)
	balancerFloatingIP = testbed.External.Address(12)
	idleFloatingIP     = testbed.External.Address(13)
	deadHostIP         = testbed.External.Address(100) // more dead hosts precede it, and the silent ones follow
)

// workloadSite has agents, and dual-stack VMs that admit only their services. Its layout is drawn.
//
//	consumer, web ── app ──┐          ┌── upstream router ── the internet, narrowClient
//	                     router ── external
//	database ─────── back ─┘          └── lanHost, and the silent hosts
//
//	appliance ───── provider ── providerHost
//
//	metal ── leaf ── app; office ── leaf ── the router, through a VRF
//
//	peer ────────── shared ── hub, which is peered with the router
//
//	public ──────── its router ── a second external network, with distributed floating IPs
type workloadSite struct {
	*site
	layout siteLayout
	vms    []*workloadVM
	// members has those of each load balancer.
	members map[string][]*workloadVM
	// Those behind the router are each the member of a load balancer, and web has a floating IP.
	consumer, web, database, appliance            *workloadVM
	upstream, lanHost, narrowClient, providerHost *netns.NS
	// addedRoutes are those of the features that have a file of their own.
	addedRoutes []route
	// addedPaths have their own kinds of traffic.
	addedPaths []workload.Path

	traffic *workload.Workload
	// These pass from one step to a later one.
	stopSwitch    func()
	failedGateway string
}

type workloadVM struct {
	*lab.Mobile
	mac    string
	ip     netip.Addr
	worker string
	// isPlain says that its network is plain, so it has no security group.
	isPlain bool
}

func newWorkloadSite(t *testing.T, d disturbance) *workloadSite {
	t.Helper()
	binary := server.Binary
	if d.released {
		binary = func() (string, error) { return released.Last(t), nil }
	}
	layout := drawLayout(t)
	if d.arrange != nil {
		d.arrange(&layout)
	}
	t.Log(layout)
	flags := []string{agentListen, tlsOnly}
	if !d.noFabric {
		flags = append(flags, routing.LeafPeer(t))
	}
	s := &workloadSite{layout: layout, site: newSiteWithBinary(t, binary, d.nodes, max(d.servers, 1), flags...)}
	s.Ctx = harness.Context(t, time.Hour)
	s.StartAgentsOn(s.Nodes())
	if d.prepare != nil {
		d.prepare(s)
	}
	s.waitComplete(s.Nodes()...)
	s.addOutside(len(d.steps))
	s.addNetworks()
	s.addGroup()
	s.addVMs()
	s.addServices()
	s.addPlainNetwork()
	s.addPeer()
	s.addDistributedFloatingIP(d)
	s.addOneSourcePort(d)
	s.addStoppingMember()
	if !d.noFabric {
		s.addFabric()
	}
	s.settle()
	s.traffic = s.StartWorkload(workload.Config{Checks: len(d.steps), Listening: s.waitMembersUp, Revoke: s.revoke}, s.paths()...)
	if d.nodes.Combined > 0 { // a dedicated gateway may die, and then relays nothing
		s.ignoreAnnouncements()
	}
	return s
}

// twin returns the IPv6 address that goes with an IPv4 one. Each /24 has a /64.
func twin(ip netip.Addr) netip.Addr {
	b := ip.As4()
	return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, b[0], b[1], 0, b[2], 12: b[0], b[1], b[2], b[3]})
}

func twinPrefix(n testbed.Network) netip.Prefix {
	return netip.PrefixFrom(twin(n.Address(0)), 64).Masked()
}

func (s *workloadSite) ip(ns *netns.NS, format string, args ...any) {
	s.T.Helper()
	s.NoError(ns.Batch(s.Ctx, fmt.Sprintf(format+"\n", args...)))
}

func (s *workloadSite) sysctl(ns *netns.NS, name string, value int64) {
	s.T.Helper()
	s.NoError(ns.Do(func() error { return os.WriteFile("/proc/sys/net/"+name, fmt.Append(nil, value), 0o600) }))
}

func (s *workloadSite) addIPv6(ns *netns.NS, mac string, ip netip.Addr) {
	s.T.Helper()
	parsed, err := model.ParseMAC(mac)
	s.NoError(err)
	s.sysctl(ns, "ipv6/conf/eth0/accept_ra", 0)
	s.ip(ns, "address add %s/64 dev eth0 nodad\naddress add %s/64 dev eth0 nodad", model.WithMAC(model.LinkLocal, parsed), twin(ip))
}

func (s *workloadSite) addHost(name, segment string, ip netip.Addr) *netns.NS {
	s.T.Helper()
	mac := fmt.Sprintf("02:00:00:00:01:%02x", ip.As4()[3])
	host, err := s.AddSegmentHost(s.Ctx, segment, lab.HostConfig{Name: name, MAC: mac, Address: ip.String() + "/24"})
	s.NoError(err)
	s.addIPv6(host.NS, mac, ip)
	return host.NS
}

func (s *workloadSite) addOutside(checks int) {
	s.T.Helper()
	s.setUpUpstreamRouter()
	s.addNarrowClient()
	s.providerHost = s.addHost("host", lab.SegmentProvider, providerHostIP)
	s.lanHost = s.addHost("lan", lab.SegmentExternal, lanHostIP)
	for _, ns := range []*netns.NS{s.upstream, s.lanHost} {
		s.ip(ns, "route add %s via %s", twinPrefix(appNetwork), twin(routerIP))
	}
	var commands strings.Builder
	silent := deadHostIP
	for range checks * workload.HostsPerCheck {
		silent = silent.Next()
		fmt.Fprintf(&commands, "address add %s/24 dev eth0\naddress add %s/64 dev eth0 nodad preferred_lft 0\n", silent, twin(silent))
	}
	s.NoError(s.lanHost.Batch(s.Ctx, commands.String()))
}

// setUpUpstreamRouter makes it behave as many firewalls do. It keeps ARP entries for hours, and forwards nothing back into the external network.
func (s *workloadSite) setUpUpstreamRouter() {
	s.T.Helper()
	s.upstream = s.Lab.Host(lab.External).NS
	s.addIPv6(s.upstream, lab.PeerMAC, upstreamIP)
	s.sysctl(s.upstream, "ipv4/conf/all/forwarding", 1)
	s.sysctl(s.upstream, "ipv6/conf/all/forwarding", 1)
	const arpTimeout = 4 * time.Hour
	s.sysctl(s.upstream, "ipv4/neigh/eth0/base_reachable_time_ms", arpTimeout.Milliseconds())
	s.sysctl(s.upstream, "ipv4/neigh/eth0/delay_first_probe_time", int64(arpTimeout.Seconds()))
	s.ip(s.upstream, "address add %s dev lo\nrule add iif eth0 to %s blackhole", twin(internet), testbed.External.CIDR)
	s.NoError(s.upstream.IP(s.Ctx, "-6", "rule", "add", "iif", "eth0", "to", twinPrefix(testbed.External).String(), "blackhole"))
}

// addNarrowClient adds a host behind the upstream router. Only that router knows of the small MTU, so the host announces a large MSS.
func (s *workloadSite) addNarrowClient() {
	s.T.Helper()
	var err error
	s.narrowClient, err = s.AddNamespace(s.Ctx, "narrow")
	s.NoError(err)
	s.NoError(lab.Veth(s.Ctx, s.upstream, "narrow", s.narrowClient, "eth0"))
	gateway := narrowClientIP.Prev()
	s.ip(s.upstream, `address add %s/24 dev narrow
		address add fe80::1/64 dev narrow nodad
		route add %s dev narrow mtu lock 1200
		route add %s dev narrow mtu lock 1280`, gateway, narrowClientIP, twin(narrowClientIP))
	s.ip(s.narrowClient, `address add %s/24 dev eth0
		address add %s/64 dev eth0 nodad
		route add default via %s
		route add default via fe80::1 dev eth0`, narrowClientIP, twin(narrowClientIP), gateway)
}

func (s *workloadSite) addNetworks() {
	s.T.Helper()
	for _, n := range []testbed.Network{testbed.External, appNetwork, backNetwork, providerNetwork} {
		s.addDualStackNetwork(n)
	}
	s.Create(s.Ctx, "router", workloadRouter())
}

func (s *workloadSite) addDualStackNetwork(n testbed.Network) {
	s.T.Helper()
	body := n.Body()
	body["cidr6"] = twinPrefix(n)
	body["gatewayIp6"] = twin(n.Address(1))
	if n.Type.IsTunnel() {
		body["dedicatedBridge"] = false
	}
	if n == testbed.External {
		body["ipv6Mode"] = model.ModeExternal
	}
	s.Create(s.Ctx, "network", body)
}

func workloadRouter() testbed.Object {
	router := testbed.RouterBody("router", "fa:16:3e:01:00:01", testbed.External.ID, routerIP.String(), appNetwork.ID, backNetwork.ID)
	router["routeExternal6"] = true
	return router
}

func (s *workloadSite) addVMs() {
	s.T.Helper()
	s.consumer = s.addVM("consumer", appNetwork, 11)
	s.web = s.addVM("web", appNetwork, 12)
	s.database = s.addVM("database", backNetwork, 13)
	s.appliance = s.addVM("appliance", providerNetwork, 14)
	s.members = map[string][]*workloadVM{"web": {s.web}, "idle": {s.consumer}, "database": {s.database}}
	if _, drawn := s.layout.workers["replica"]; drawn {
		s.members["web"] = append(s.members["web"], s.addVM("replica", appNetwork, 15))
	}
}

func (s *workloadSite) addVM(name string, n testbed.Network, host int) *workloadVM {
	s.T.Helper()
	worker := s.layout.workers[name]
	vm := &workloadVM{mac: fmt.Sprintf("fa:16:3e:00:00:%02x", host), ip: n.Address(host), worker: worker}
	var err error
	vm.Mobile, err = s.AddMobile(s.Ctx, n.Guest(name, vm.mac, vm.ip.String()))
	s.NoError(err)
	s.addIPv6(vm.NS, vm.mac, vm.ip)
	s.ip(vm.NS, "link set eth0 mtu %d\nroute add default via %s", testbed.TunnelMTU, twin(n.Address(1)))
	s.startVM(vm, testbed.PortBody(name, n.ID, vm.mac, vm.ip.String(), "", "team"))
	return vm
}

func (s *workloadSite) startVM(vm *workloadVM, port testbed.Object) {
	s.T.Helper()
	_, err := vm.Plug(s.Ctx, s.Node(vm.worker), lab.BrInt)
	s.NoError(err)
	s.Create(s.Ctx, "port", port)
	s.NoError(vm.Run(s.Ctx, s.Node(vm.worker)))
	s.vms = append(s.vms, vm)
}

// settle waits until packets follow the last change. By the virtual clock, a pause lasts until all processes have done their work.
func (s *workloadSite) settle() {
	s.T.Helper()
	time.Sleep(time.Second)
	s.WaitInstalled(s.Ctx)
}
