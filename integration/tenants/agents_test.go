package tenants

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/internal/pause"
	"kvnet/internal/test/testenv"
)

var gatewayAndWorkers = lab.BareConfig{Gateways: 1, Workers: 2}

// newAgentSite is newRouterSite with an agent on each node.
func newAgentSite(t *testing.T, hosts lab.BareConfig) *site {
	t.Helper()
	s := newSiteWith(t, hosts, harness.Options{Members: 1, Args: []string{harness.AgentListen}})
	s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
	s.setIPv4Option(s.Upstream.NS, "icmp_ratemask", "0")
	s.StartAgentsOn(s.Nodes())
	for _, node := range s.Nodes() {
		s.WaitTLSOnly(node)
	}
	s.WaitHealthy(s.Ctx)
	s.AfterSettle = (*testsite.Site).WaitForAgents
	return s
}

// withoutLeader pauses the server once a case has settled, which it must do only once.
func withoutLeader(test func(*site, layoutPair)) func(*site, layoutPair) {
	return func(s *site, l layoutPair) {
		s.AfterSettle = func(s *testsite.Site) {
			s.WaitForAgents()
			s.NoError(s.Signal(syscall.SIGSTOP))
		}
		defer func() {
			s.AfterSettle = (*testsite.Site).WaitForAgents
			s.NoError(s.Signal(syscall.SIGCONT))
			s.WaitHealthy(s.Ctx)
		}()
		test(s, l)
	}
}

func TestAgentsRespond(t *testing.T) {
	t.Parallel()
	runAgentCases(newAgentSite(t, gatewayAndWorkers))
}

func TestAgentsRespondOnACombinedNode(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	runAgentCases(newAgentSite(t, lab.BareConfig{Workers: 2, Combined: 1}))
}

// runAgentCases runs each case in tunnel and VLAN networks. The short suite runs those that are marked short, in the former.
func runAgentCases(s *site) {
	const short, long = true, false
	run := func(name string, short bool, test func(*site, layoutPair)) {
		s.run(name, short, func(s *site) {
			for i, l := range drawn(s, []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}}) {
				s.run(l.String(), i == 0, func(s *site) { test(s, l) })
			}
		})
	}
	run("guests get leases", short, withoutLeader(leasesOfTwoTenants))
	run("a lease follows its port", long, func(s *site, l layoutPair) { renewalOfFormerAddress(s, l.first) })
	s.run("the leader learns of a declined lease", long, func(s *site) { declinedLease(s, flat) })
	run("large datagrams arrive", long, withoutLeader(largeDatagrams))
	run("the largest datagrams do no harm", short, withoutLeader(largestDatagrams))
	run("path MTU discovery works", short, withoutLeader(pathMTUDiscovery))
	run("the external network has the smaller MTU", long, narrowExternalNetwork)
	run("a packet with DF that is too large is refused", long, fragmentationNeeded)
	run("NAT translates ICMP errors", long, icmpErrorsThroughNAT)
	run("the first packet to a neighbour arrives", long, firstPacketToLAN)
	run("a dead neighbour starves no other", short, withoutLeader(deadNeighbour))
	s.overIPv6()
	run("dhclient over IPv6", short, withoutLeader(dhclient6))
	run("external routing over IPv6", long, externalRouting6)
	run("a dead neighbour over IPv6", long, withoutLeader(deadNeighbour))
}

// leasesOfTwoTenants also has one VM flood the agent.
func leasesOfTwoTenants(s *site, l layoutPair) {
	add := func(name string, l layout) *testsite.Network {
		return s.AddNetwork(name, l, testsite.FirstSubnet, object{"dhcpOptions": object{"domainName": name + ".test"}})
	}
	red := add("red", l.first)
	vm := s.AddVM("red", red, w1, 11, testsite.Unconfigured)
	flooder := s.AddVM("flooder", red, w1, 12)
	twin := s.AddVM("blue", add("blue", l.second), w1, 11, testsite.Unconfigured)
	s.Settle()
	s.expectLease(vm, "red.test")
	s.expectLease(twin, "blue.test")

	forged := s.discover(vm)
	s.NoError(sendDHCP(flooder, forged, testsite.Broadcast))
	var requests []*dhcpv4.DHCPv4
	for range 10 {
		for range 100 { // they fit the switch's receive queue
			s.NoError(sendDHCP(flooder, s.discover(flooder), testsite.Broadcast))
		}
		requests = append(requests, s.discover(vm))
		s.NoError(sendDHCP(vm, requests[len(requests)-1], testsite.Broadcast))
		s.SendMarkers()
	}
	s.expectOneResponseEach(vm, requests)
	if len(dhcpResponses(flooder, forged))+len(dhcpResponses(vm, forged))+len(dhcpResponses(twin, requests[0])) > 0 {
		s.T.Error("a VM has got a response for another one")
	}
}

func (s *site) expectOneResponseEach(vm *host, requests []*dhcpv4.DHCPv4) {
	s.T.Helper()
	s.expectOffer(vm) // it follows the others
	for i, request := range requests {
		if n := len(dhcpResponses(vm, request)); n != 1 {
			s.T.Errorf("request %d of %d has got %d responses", i+1, len(requests), n)
		}
	}
}

func TestEachDHCPRequestGetsOneResponseWhileAnAgentStopsAndStarts(t *testing.T) {
	harness.Long(t)
	testenv.Alone(t)
	s := newAgentSite(t, gatewayAndWorkers)
	vm := s.AddVM("vm", s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet), w1, 11)
	s.Settle()
	var requests []*dhcpv4.DHCPv4
	var sender sync.WaitGroup
	sending, stop := context.WithCancel(s.Ctx)
	defer stop()
	sender.Go(func() {
		for pause.For(sending, 200*time.Millisecond) { // the rate that a port may have
			request, err := dhcpv4.NewDiscovery(vm.MAC)
			if err == nil && sendDHCP(vm, request, testsite.Broadcast) == nil {
				requests = append(requests, request)
			}
		}
	})
	s.Agents[w1].Stop(syscall.SIGTERM)
	time.Sleep(time.Second)
	s.Agents[w1].Start()
	s.WaitForAgents()
	time.Sleep(time.Second)
	stop()
	sender.Wait()
	if s.expectOneResponseEach(vm, requests); len(requests) < 10 {
		t.Errorf("only %d requests were sent", len(requests))
	}

	s.Agents[w1].Stop(syscall.SIGKILL)
	s.expectOffer(vm) // from the leader
	s.NoError(s.Signal(syscall.SIGSTOP))
	defer func() { s.NoError(s.Signal(syscall.SIGCONT)) }()
	s.Agents[w1].Start()
	s.expectOffer(vm) // by the stored settings
}

// largestDatagrams ends with some that do not fit an OpenFlow message. They may be lost, but must not cost the connection to the switch.
func largestDatagrams(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	s.Settle()
	client := s.openUDP(s.Upstream, 0)
	service := s.openUDP(red.public, testsite.UDPPort)
	to := netip.AddrPortFrom(red.floating, testsite.UDPPort)
	for _, length := range []int{1472, 4000} {
		s.expectDatagram(fmt.Sprint(length, " bytes"), client, to, service, make([]byte, length))
	}
	if !ovs.InKernel() { // only the kernel punts a reassembled datagram
		return
	}
	s.expectDatagram("65000 bytes", client, to, service, make([]byte, 65000))
	for length := 65300; length <= 65507; length += 23 {
		token := s.NewToken()
		for _, data := range [][]byte{make([]byte, length), append(token, make([]byte, 1400)...)} {
			_, err := client.WriteToUDPAddrPort(data, to)
			s.NoError(err)
			s.SendMarkers()
		}
		s.waitReceived(fmt.Sprint("the datagram after one of ", length, " bytes"), red.public, token)
	}
}

func pathMTUDiscovery(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	blue := s.publish(s.addMixedTenant("blue", l))
	member := s.AddVM("member", red.Second, w1, 21)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", s.balancerOf(red.Second, member))
	remote, _ := s.addRemoteHost()
	s.discardUDP(red.public, member, s.Upstream)
	s.Settle()
	for _, d := range []testsite.Datagram{s.fromOutside(red.floating), s.fromOutside(blue.floating), s.fromOutside(floatingVIP), s.responseThroughSNAT(red.Tenant, red.private)} {
		s.expectICMPError("too large for "+d.To.IP.String(), d.WithDF(1401), tooLargeAt(d.To.IP, 1400), red.public, red.private, blue.public, member)
	}
	if err := s.openFrom(remote, 0, red.floating).Echo(strings.Repeat("0123456789", 6000), timeout); err != nil {
		s.T.Errorf("download from the floating IP through an MTU of 1200: %v", err)
	}
	s.expectICMPError("to a closed port", s.fromOutside(blue.floating), portUnreachableAt(blue.floating))
}

func narrowExternalNetwork(s *site, l layoutPair) {
	const mtu = 1300
	path := server.ObjectPath("network", "external")
	narrow := testbed.External
	narrow.MTU = mtu
	s.Send(http.MethodPut, path, narrow.Body())
	defer s.Send(http.MethodPut, path, testbed.External.Body())
	red := s.publish(s.addMixedTenant("red", l))
	s.Settle()
	service := s.openUDP(s.Upstream, testsite.UDPPort)
	for vm, external := range map[*host]netip.Addr{red.public: red.floating, red.private: red.SNAT} {
		s.expectICMPError("from "+vm.Name, s.NewDatagram(vm, endpoint{MAC: red.MAC, IP: s.Upstream.Addr}).WithDF(mtu+1), tooLargeAt(s.Upstream.Addr, mtu), s.Upstream)
		token := s.NewToken()
		s.expectDatagram("from "+vm.Name, s.openUDP(vm, 0), netip.AddrPortFrom(s.Upstream.Addr, testsite.UDPPort), service, append(token, make([]byte, mtu)...))
		if got, want := s.Upstream.Received(token)[0].Data[6:12], s.fromOutside(external).To.MAC; !bytes.Equal(got, want) {
			s.T.Errorf("the fragments of %s come from %x, want %s", vm.Name, got, want)
		}
	}
}

func TestAgentsFragmentUpToTheirLimits(t *testing.T) {
	harness.Long(t)
	testenv.Need(t, testenv.VirtualClock) // only with the virtual clock does the machine keep these rates
	s := newAgentSite(t, gatewayAndWorkers)
	l := layoutPair{vxlanOnBrInt, vxlanOnBrInt}
	red := s.publish(s.addMixedTenant("red", l))
	blue := s.publish(s.addMixedTenant("blue", l))
	s.discardUDP(red.public, blue.public)
	s.Settle()
	client := s.openUDP(s.Upstream, 0)
	// expect sends full-size datagrams to each tenant for two seconds.
	expect := func(perSecond, least, most int, tenants ...publicTenant) {
		t.Helper()
		token := s.NewToken()
		data := make([]byte, 1472)
		copy(data, token)
		start := time.Now()
		for i := range 2 * perSecond {
			for _, to := range tenants {
				_, err := client.WriteToUDPAddrPort(data, netip.AddrPortFrom(to.floating, testsite.UDPPort))
				s.NoError(err)
			}
			time.Sleep(time.Until(start.Add(time.Duration(i/10*10) * time.Second / time.Duration(perSecond))))
		}
		time.Sleep(time.Second) // refills the meters
		if n := len(red.public.Received(token)) + len(blue.public.Received(token)); n < least || n > most {
			t.Errorf("of %d datagrams a second to %d routers, %d have arrived in 2 s; want %d to %d", perSecond, len(tenants), n, least, most)
		}
	}
	// Linux queues only about 90 such datagrams while the sender waits for ARP.
	expect(1, 4, 4, red, blue)
	expect(3000, 6000, 6000, red)
	s.expectFindings([]string{"mtu"})
	expect(5000, 8000, 9200, red)
	ofRouter := []string{"router " + red.Name, "4000 a second", "VPN"}
	s.expectFindings([]string{"mtu"}, ofRouter)
	expect(3800, 12000, 13300, red, blue)
	s.expectFindings([]string{"mtu"}, ofRouter, []string{"6000 a second", "VPN"})
}

func TestAForgottenNeighbourIsFoundWithoutAServer(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newAgentSite(t, gatewayAndWorkers)
	red := s.publish(s.AddTenant("red", vxlanOnBrInt))
	machine := s.addExternalMachine()
	s.Settle()
	s.expectExternalReach(red, machine.Addr, machine)
	s.NoError(s.Server.Kill())
	defer func() { s.NoError(s.Server.Start(s.Ctx)) }()
	time.Sleep(6 * time.Minute)
	if s.hasLearned(machine.MAC) {
		t.Fatal("the gateway still knows the host")
	}
	s.expectExternalReach(red, machine.Addr, machine)
}
