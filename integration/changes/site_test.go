package changes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/vishvananda/netlink"
	vishnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/server"
	"kvnet/model"
)

var workers = []string{"w1", "w2"}

// site is a lab of two gateways and two workers, with its tenants and their traffic.
type site struct {
	*harness.Bare
	t   *testing.T
	ctx context.Context
	// The changes have a source of their own, so that they depend on the seed alone.
	random, sampling *rand.Rand

	tenants  []*tenant
	hub      *hub
	floating []*floatingIP
	drained  string // a gateway, or empty
	written  []stored
	touched  map[*tenant]bool // by the changes since the last check

	distributes bool // the external network has distributedFloatingIps

	policies       []*policy
	policiesMade   int
	denied, opened int // how many new flows policies have decided

	outside *machine // the upstream router, and the Internet behind it
	paths   []*path
	ledger  *ledger

	framesMade int // for plain networks

	spareNICs map[uplink]*spareNIC
	inbound   func(*path) bool // of the uplink that has moved since the last check; nil: none has
	silent    atomic.Bool      // the old flows send only what is checked
}

// planSite returns a site that has its tenants' objects, but no lab.
func planSite(t *testing.T, seed uint64) *site {
	s := &site{t: t, ctx: t.Context(), random: rand.New(rand.NewPCG(seed, 0)), sampling: rand.New(rand.NewPCG(seed, 1))}
	s.ledger, s.touched = newLedger(), map[*tenant]bool{}
	s.spareNICs = map[uplink]*spareNIC{}
	s.addTenant("red", model.NetworkVXLAN, model.NetworkGENEVE)
	s.addTenant("blue", model.NetworkVLAN, model.NetworkVXLAN)
	s.floating = []*floatingIP{
		{address: testbed.External.Address(201), vm: s.tenants[0].servers[0]},
		{address: testbed.External.Address(202), balancer: s.tenants[1].web},
	}
	s.addHub()
	s.addFirstPolicies(s.tenants[1])
	s.addPaths()
	return s
}

func newSite(t *testing.T, seed uint64) *site {
	s := planSite(t, seed)
	s.Bare = harness.StartBare(t, s.ctx, lab.BareConfig{Gateways: 2, Workers: len(workers)}, harness.Options{SecurityGroups: server.Default})
	s.must(s.AddDataAddresses(s.ctx, model.IPv6))
	s.setUpOutside()
	s.WriteNodes(s.ctx)
	for _, v := range s.vms() {
		mobile, err := s.AddMobile(s.ctx, lab.HostConfig{Name: v.name, MAC: v.mac.String()})
		s.must(err)
		v.guest = s.newGuest(mobile, v.mac)
	}
	for _, t := range s.tenants {
		s.setUpGuests(t)
	}
	s.write()
	for _, t := range s.tenants {
		s.routeUpstream(t)
	}
	for _, v := range s.vms() {
		s.plug(v)
	}
	s.restartFlows()
	t.Cleanup(s.closeFlows)
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) addTenant(name string, front, back model.NetworkType) {
	t := &tenant{name: name, number: len(s.tenants) + 1, closed: map[traffic]bool{}, snat: true, nested: true, admitsCluster: true}
	t.externalHost, t.routed = 100+10*t.number, map[model.Family]bool{model.IPv6: true}
	modes := []model.IPv6Mode{model.ModeSLAAC, model.ModeDHCPv6}
	newNetwork := func(role string, i int, kind model.NetworkType) *network {
		return &network{
			ID: name + "-" + role, CIDR: fmt.Sprintf("10.1.%d.0/24", i+1), Type: kind, Segment: uint32(100*t.number + i), MTU: testbed.TunnelMTU,
			tenant: t, attached: true, gatewayHost: 1, prefix6: t.prefixes6()[i], mode: modes[(i+t.number)%2],
			domain: domains[1], clusterIngress: true,
			dnses: []netip.Addr{nameServers[0], nameServers[2]}, hostRoutes: []netip.Prefix{hostRoutes[0], hostRoutes[2]},
		}
	}
	t.front, t.back = newNetwork("front", 0, front), newNetwork("back", 1, back)
	t.client, t.neighbour = s.addVM(t.front, "cli"), s.addVM(t.back, "nbr")
	t.servers = []*vm{s.addVM(t.back, "s1"), s.addVM(t.back, "s2"), s.addVM(t.back, "s3")}
	s.addVM(t.front, "new1").newcomer = true
	s.addVM(t.back, "new2").newcomer = true
	t.client.restricted, t.servers[0].restricted, t.nextHop = true, true, t.servers[1]
	t.web = &balancer{name: name + "-web", network: t.back, host: 100, port: webPort, targetPort: webTarget}
	t.web.members = []*vm{t.servers[0], t.servers[1]}
	t.forwardTo(t.servers[2])
	t.plain = newPlainNetwork(t)
	s.tenants = append(s.tenants, t)
}

// vms returns those of all tenants and of the hub.
func (s *site) vms() (all []*vm) {
	for _, t := range s.tenants {
		all = append(all, t.vms...)
	}
	return slices.Concat(all, s.hub.vms)
}

func (s *site) setUpGuests(t *tenant) {
	for _, v := range t.servers {
		for _, f := range families {
			s.must(v.addLoopback(t.behind(f).Addr().Next()))
		}
	}
	s.addNestedMachine(t)
	s.addPod(t)
	s.startPlainGuests(t.plain)
}

// forwardTo gives the forwarded port to a new load balancer.
func (t *tenant) forwardTo(v *vm) {
	t.forwards++
	t.forward = &balancer{
		name: fmt.Sprintf("%s-forward-%d", t.name, t.forwards), network: t.back, host: 110 + t.forwards%3,
		port: forwardedPort, targetPort: forwardTarget, members: []*vm{v},
	}
}

func (s *site) addVM(n *network, role string) *vm {
	t := n.tenant
	i := len(t.vms)
	name, mac := t.name+"-"+role, net.HardwareAddr{2, 0, 0, byte(t.number), 0, byte(i + 1)}
	v := &vm{guest: &guest{machine: &machine{name: name}, mac: mac}, network: n, host: 11 + i, worker: workers[i%len(workers)], hasGroup: true}
	t.vms = append(t.vms, v)
	return v
}

// plug attaches a VM to its worker, and lets it run there.
func (s *site) plug(v *vm) {
	s.t.Helper()
	node := s.Node(v.worker)
	port, err := v.mobile.Plug(s.ctx, node, lab.BrInt)
	s.must(err)
	if v.network.Type == model.NetworkVLAN {
		s.must(node.Vsctl(s.ctx, "set", "port", port, fmt.Sprint("tag=", v.network.Segment)))
	}
	if t := v.network.tenant; v.isFirstServer() {
		s.plugPod(t.pod, node, port)
	}
	s.must(v.mobile.Run(s.ctx, node))
}

func (s *site) unplug(v *vm, worker string) {
	s.t.Helper()
	s.must(v.mobile.Unplug(s.ctx, s.Node(worker)))
	if t := v.network.tenant; v.isFirstServer() {
		s.must(t.pod.Unplug(s.ctx, s.Node(worker)))
	}
}

// setUpOutside gives the upstream router IPv6, and makes its switch snoop MLD.
func (s *site) setUpOutside() {
	s.outside = s.newMachine(lab.External, s.Lab.Host(lab.External).NS)
	for _, ip := range []netip.Addr{model.LinkLocal.Addr().Next(), external6.Addr().Next()} {
		s.must(s.outside.ns.IP(s.ctx, "addr", "add", ip.String()+"/64", "dev", "eth0", "nodad"))
	}
	s.must(s.outside.addLoopback(internet[model.IPv6]))
	for _, v := range s.hub.vms {
		for _, f := range families {
			s.must(s.outside.addLoopback(v.address(f)))
		}
	}
	if !*snooping {
		return
	}
	// In hundredths of a second. A group ends unless its member answers queries, and a busy machine may miss several.
	const timers = "mcast_query_response_interval 100 mcast_startup_query_interval 100 mcast_query_interval 300 mcast_membership_interval 2000"
	fabric, _ := s.SegmentPort(lab.Gateway, lab.SegmentExternal)
	s.must(fabric.Batch(s.ctx, fmt.Sprintf(`addr add fe80::2/64 dev %[1]s nodad
		link set %[1]s type bridge mcast_snooping 1 mcast_mld_version 2 %[2]s
		link set %[1]s type bridge mcast_querier 1
`, lab.SegmentExternal, timers)))
}

// routeUpstream points the upstream router's routes at a tenant's router, whether or not that accepts the packets.
func (s *site) routeUpstream(t *tenant) {
	s.t.Helper()
	prefixes := t.sites6()
	if t == s.tenants[0] {
		prefixes = append(prefixes, netip.MustParsePrefix("10.1.0.0/16"))
	}
	for _, p := range prefixes {
		s.must(s.outside.netlink.RouteReplace(&netlink.Route{Dst: ipNet(p), Gw: t.external(familyOf(p.Addr())).AsSlice()}))
	}
}

// machine is a namespace with the interface eth0. It echoes on all ports that paths lead to.
type machine struct {
	name    string
	ns      *netns.NS
	netlink *netlink.Handle
	eth0    netlink.Link

	inside, home vishnetns.NsHandle
}

// do is ns.Do without a switch to another thread, which takes long on a busy machine.
func (m *machine) do(f func() error) error {
	runtime.LockOSThread()
	if err := vishnetns.Set(m.inside); err != nil {
		runtime.UnlockOSThread()
		return err
	}
	err := f()
	if err := vishnetns.Set(m.home); err != nil {
		return err // the thread ends with its goroutine
	}
	runtime.UnlockOSThread()
	return err
}

func (s *site) newMachine(name string, ns *netns.NS) *machine {
	m := &machine{name: name, ns: ns}
	var err error
	m.home, err = vishnetns.Get()
	s.must(err)
	m.inside, err = vishnetns.GetFromName(ns.Name)
	s.must(err)
	s.t.Cleanup(func() { s.must(errors.Join(m.home.Close(), m.inside.Close())) })
	s.must(m.do(func() (err error) {
		if m.netlink, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
			return err
		}
		s.t.Cleanup(func() { m.netlink.Close() })
		m.eth0, err = m.netlink.LinkByName("eth0")
		return err
	}))
	for _, port := range []uint16{directPort, webPort, webTarget, webTarget + 1, forwardTarget} {
		s.must(s.serve(m, port))
	}
	return m
}

// addLoopback gives a machine an address that it does not choose as a source.
func (m *machine) addLoopback(ip netip.Addr) error {
	const forever = 1<<31 - 1
	lo, err := m.netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return m.netlink.AddrAdd(lo, &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(ip, ip.BitLen())), ValidLft: forever})
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
