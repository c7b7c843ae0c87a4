package tenants

import (
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/netip"
	"strconv"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testseed"
)

// The peering oracle draws two networks, and runs each path twice: behind one router, and between two peered routers.

// neighbourhood is what the oracle draws.
type neighbourhood struct {
	layouts            layoutPair
	wideMTU, narrowMTU int
	// hubWorker runs the hub's VM. The other one is on w1.
	hubWorker string
	hubIsWide bool
}

func (n neighbourhood) String() string {
	return fmt.Sprintf("%s with MTUs %d and %d and the hub on %s", n.layouts, n.wideMTU, n.narrowMTU, n.hubWorker)
}

// drawNeighbourhoods puts the VMs on one worker and on two, and in the long suite gives one pair equal MTUs.
func drawNeighbourhoods(t *testing.T) (all []neighbourhood) {
	dice := mathrand.New(mathrand.NewPCG(testseed.Get(t), 0))
	for _, worker := range []string{w2, w1, w2} {
		all = append(all, neighbourhood{
			layouts: peeringLayouts[dice.IntN(len(peeringLayouts))], hubWorker: worker, hubIsWide: dice.IntN(2) == 0,
			wideMTU: firstMTU - dice.IntN(50), narrowMTU: secondMTU + dice.IntN(91),
		})
	}
	if testing.Short() {
		return all[:2]
	}
	all[2].narrowMTU = all[2].wideMTU
	return all
}

// neighbour is a VM at one end of a path.
type neighbour struct {
	routedVM
	network *testsite.Network
	mtu     int
	// address is the IPv4 address at which clients reach it: its own, or a VIP.
	address netip.Addr
}

// addNeighbours returns a VM in each of two networks. These are behind one router, or behind two that are not peered yet.
func (s *site) addNeighbours(n neighbourhood, oneRouter bool) (red, hub neighbour) {
	s.T.Helper()
	red.mtu, hub.mtu = n.wideMTU, n.narrowMTU
	if n.hubIsWide {
		red.mtu, hub.mtu = hub.mtu, red.mtu
	}
	if oneRouter {
		red.network = s.AddNetwork("red", n.layouts.first, spokeSubnets[0], object{"mtu": red.mtu})
		hub.network = s.AddNetwork("hub", n.layouts.second, hubSubnets[0], object{"mtu": hub.mtu})
		red.tenant = &testsite.Tenant{Router: s.AddRouter("both", s.NewMAC(), red.network, hub.network), First: red.network, Second: hub.network}
		hub.tenant = red.tenant
	} else {
		red.tenant = s.addTenantIn("red", n.layouts, spokeSubnets, object{"mtu": red.mtu})
		hub.tenant = s.addTenantIn("hub", layoutPair{n.layouts.second, n.layouts.first}, hubSubnets, object{"mtu": hub.mtu})
		red.network, hub.network = red.tenant.First, hub.tenant.First
	}
	for vm, worker := range []string{w1, n.hubWorker} {
		end := []*neighbour{&red, &hub}[vm]
		*end = s.beside(*end, worker, 11)
		s.UpdatePort(end.host, object{"allowedAddresses": around(end.network.Address4(silentHost), 26)})
	}
	return red, hub
}

// beside adds a VM with a UDP echo service to a neighbour's network.
func (s *site) beside(n neighbour, worker string, last int) neighbour {
	s.T.Helper()
	n.routedVM = s.addRoutedVM(n.tenant, n.network, worker, last, func(v *testsite.VMSpec) { v.Guest.MTU = n.mtu })
	n.address = n.V4.Addr
	for _, f := range families {
		harness.ServeUDP(s.T, n.NS, netip.AddrPortFrom(f.host(n.host).Addr, testsite.UDPPort))
	}
	return n
}

// memberBeside adds a load balancer with one member to a neighbour's network, and returns that member at its VIP.
func (s *site) memberBeside(n neighbour) neighbour {
	s.T.Helper()
	member := s.beside(n, n.Worker, 12)
	s.balancerOf(n.network, member.V4)
	member.address = n.network.Address4(200)
	return member
}

func (n neighbour) isVIP() bool { return n.address != n.V4.Addr }

// silentHost ends an allowed address that its holder never announces.
const silentHost = 158

type pathCheck func(s *site, f family, from, to neighbour)

// privatePaths work between two networks of one router. Each runs from either end, to a VM and to a VIP, in both families.
var privatePaths = []struct {
	name  string
	check pathCheck
}{
	{"TCP", tcpBetween},
	{"large UDP responses", largeResponses},
	{"datagrams without DF", fragmentedByRouter},
	{"MTU errors", mtuErrorsBetween},
	{"a container with an MTU of 1500", containerDownload},
	{"an expiring TTL", expiryBetween},
}

func TestPeersAreNeighbours(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t).overIPv6()
	for _, n := range drawNeighbourhoods(t) {
		s.run(n.String(), true, func(s *site) {
			s.run("one router", true, func(s *site) { s.checkPrivatePaths(s.addNeighbours(n, true)) })
			s.run("peered", true, func(s *site) {
				red, hub := s.addNeighbours(n, false)
				s.peer(red.tenant, hub.tenant)
				s.checkPrivatePaths(red, hub)
			})
		})
	}
}

func (s *site) checkPrivatePaths(red, hub neighbour) {
	redVIP, hubVIP := s.memberBeside(red), s.memberBeside(hub)
	s.Settle()
	for _, path := range privatePaths {
		s.run(path.name, true, func(s *site) { s.fromEitherEnd(red, hub, path.check) })
		s.run(path.name+" at a VIP", true, func(s *site) {
			s.inBothFamilies(red, hubVIP, path.check)
			s.inBothFamilies(hub, redVIP, path.check)
		})
	}
	s.run("a silent holder", true, func(s *site) { s.fromEitherEnd(red, hub, silentNeighbour(silentHost)) })
}

func (s *site) fromEitherEnd(a, b neighbour, check pathCheck) {
	s.inBothFamilies(a, b, check)
	s.inBothFamilies(b, a, check)
}

// inBothFamilies runs a check. No run profits from the path MTU that another has found.
func (s *site) inBothFamilies(from, to neighbour, check pathCheck) {
	for _, f := range families {
		for _, end := range []neighbour{from, to} {
			s.RunIP(end.host, "-4", "route", "flush", "cache")
			s.RunIP(end.host, "-6", "route", "flush", "cache")
		}
		check(s, f, from, to)
	}
}

func tcpBetween(s *site, f family, from, to neighbour) {
	s.ExpectConnection(f.host(from.host), f.address(to.address), f.host(to.host), f.host(from.host).Addr)
	s.expectTransfer("full segments from "+from.Name, f.host(from.host), f.address(to.address))
}

// opening returns the lengths of a flow's datagrams. The userspace datapath sees no port in a fragment, so there a flow to a VIP
// begins with a short one.
func opening(to neighbour, lengths ...int) []int {
	if to.isVIP() && !ovs.InKernel() {
		return append([]int{100}, lengths...)
	}
	return lengths
}

func largeResponses(s *site, f family, from, to neighbour) {
	if f.isIPv6 && to.isVIP() && from.tenant == to.tenant && !ovs.InKernel() {
		return // a gateway with the userspace datapath loses them
	}
	service := netip.AddrPortFrom(f.address(to.address), testsite.UDPPort)
	s.Eventually("large datagrams to "+service.String(), func() error { // the socket reports an MTU error once
		return probe.AskUDPAtLength(s.Within(timeout), from.NS, service, opening(to, 3000, from.mtu-testsite.HeadersLen, 4000)...)
	})
}

// fragmentedByRouter has a sender that ignores the path MTU, which only IPv4 allows.
func fragmentedByRouter(s *site, f family, from, to neighbour) {
	if f.isIPv6 {
		return
	}
	client, echo := s.openUDP(from.V4, 0), netip.AddrPortFrom(to.address, testsite.UDPPort)
	for _, length := range opening(to, from.mtu-testsite.HeadersLen, 1500, 3000) {
		data := make([]byte, length)
		_, _ = rand.Read(data) // it never fails
		s.expectDatagram(fmt.Sprintf("%d bytes from %s", length, from.Name), client, echo, client, data)
	}
}

func mtuErrorsBetween(s *site, f family, from, to neighbour) {
	d := s.datagramTo(f, from.routedVM, to.address)
	s.expectArrival("a datagram that just fits", d.WithDF(min(from.mtu, to.mtu)), to.host)
	if from.mtu <= to.mtu {
		return
	}
	reporter := d.To.IP
	if from.tenant == to.tenant && (f.isIPv6 || !to.isVIP()) { // the gateway has not translated it
		reporter = f.address(gatewayAddress(from.routedVM))
	}
	for _, length := range []int{to.mtu + 1, from.mtu} {
		s.expectICMPError(fmt.Sprintf("%d bytes to %s", length, d.To.IP), d.WithDF(length), tooLargeAt(reporter, uint16(to.mtu)), to.host)
	}
}

// containerDownload lets a VM ask for larger segments than its network takes, as a container inside it would.
func containerDownload(s *site, f family, from, to neighbour) {
	const mss = 1440
	server := f.address(to.address)
	route := []string{testsite.HostPrefix(server), "via", f.address(gatewayAddress(from.routedVM)).String(), "dev", "eth0", "advmss", strconv.Itoa(mss)}
	s.RunIP(from.host, append([]string{"route", "add"}, route...)...)
	defer s.RunIP(from.host, "route", "del", route[0])
	s.expectTransfer("a download from "+server.String(), f.host(from.host), server)
}

func expiryBetween(s *site, f family, from, to neighbour) {
	d := s.datagramTo(f, from.routedVM, to.address).WithTTL(1)
	s.expectICMPError("TTL 1", d, ttlExceededAt(f.address(gatewayAddress(from.routedVM))), to.host)
}

// silentNeighbour connects to a new address near silentHost.
func silentNeighbour(number int) pathCheck {
	return func(s *site, f family, from, to neighbour) {
		address := f.address(to.network.Address4(number))
		s.AddAddress(to.host, address)
		s.ExpectConnection(f.host(from.host), address, f.host(to.host), f.host(from.host).Addr)
	}
}

// A worker's agent does what a gateway's does, so different MTUs need neither a gateway nor a server.
func TestPeersNeedNoGatewayForTheirMTUs(t *testing.T) {
	t.Parallel()
	s := newAgentSite(t, gatewayAndWorkers).overIPv6()
	red, hub := s.addNeighbours(neighbourhood{layouts: peeringLayouts[0], wideMTU: 1450, narrowMTU: 1390, hubWorker: w2, hubIsWide: true}, false)
	near := s.beside(red, w2, 12)
	s.isolate(red.tenant, hub.tenant)
	s.isolate(hub.tenant, red.tenant)
	s.Settle()
	unused := silentHost
	check := func() {
		s.fromEitherEnd(red, hub, silentNeighbour(unused))
		unused--
		s.whileLeaderPauses(func() {
			s.fromEitherEnd(red, hub, largeResponses)
			for _, client := range []neighbour{red, near} {
				s.fromEitherEnd(client, hub, fragmentedByRouter)
				s.fromEitherEnd(client, hub, containerDownload)
			}
		})
	}
	s.withoutGateway(red.tenant.Router, check, check)
}

func (s *site) whileLeaderPauses(test func()) {
	s.T.Helper()
	s.NoError(s.Signal(syscall.SIGSTOP))
	defer func() { s.NoError(s.Signal(syscall.SIGCONT)) }()
	test()
}
