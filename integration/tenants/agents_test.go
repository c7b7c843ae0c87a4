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
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/internal/pause"
	"kvnet/internal/testenv"
	"kvnet/southbound/flow"
)

var gatewayAndWorkers = lab.BareConfig{Gateways: 1, Workers: 2}

// newAgentSite is newRouterSite with an agent on each node.
func newAgentSite(t *testing.T, hosts lab.BareConfig) *site {
	t.Helper()
	s := newSiteWith(t, hosts, harness.Options{Members: 1, Args: []string{harness.AgentListen}})
	s.setIPv4Option(s.ext.NS, "ip_forward", "0")
	s.setIPv4Option(s.ext.NS, "icmp_ratemask", "0")
	s.agents = s.StartAgents(s.ctx)
	s.afterSettle = (*site).waitForAgents
	return s
}

func (s *site) dumpTable(node, bridge string, table uint8) string {
	s.t.Helper()
	out, err := s.Node(node).Shell(s.ctx, fmt.Sprintf("ovs-ofctl -O OpenFlow13 --no-stats dump-flows %s table=%d || true", bridge, table)) // the bridge may be going
	s.must(err)
	return out
}

// waitForAgents waits until each bridge with rules for an agent has its lease.
func (s *site) waitForAgents() {
	s.t.Helper()
	for _, node := range s.Nodes() {
		bridges, err := s.Node(node).Bridges(s.ctx)
		s.must(err)
		for _, bridge := range bridges {
			s.eventually("the agent's lease on "+bridge+" of "+node, func() error {
				if !strings.Contains(s.dumpTable(node, bridge, flow.TableMetered), "userdata") {
					return nil
				}
				return containsAll(s.dumpTable(node, bridge, flow.TableAgentLease), "hard_timeout")
			})
		}
	}
	s.FlushFlowCaches(s.ctx)
}

// withoutLeader pauses the server once a case has settled, which it must do only once.
func withoutLeader(test func(*site, layoutPair)) func(*site, layoutPair) {
	return func(s *site, l layoutPair) {
		s.afterSettle = func(s *site) {
			s.waitForAgents()
			s.must(s.Signal(syscall.SIGSTOP))
		}
		defer func() {
			s.afterSettle = (*site).waitForAgents
			s.must(s.Signal(syscall.SIGCONT))
			s.WaitHealthy(s.ctx)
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
			for i, l := range []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}} {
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
	add := func(name string, l layout) *network {
		return s.addNetwork(name, l, firstSubnet, object{"dhcpOptions": object{"domainName": name + ".test"}})
	}
	red := add("red", l.first)
	vm := s.addVM("red", red, w1, 11, unconfigured)
	flooder := s.addVM("flooder", red, w1, 12)
	twin := s.addVM("blue", add("blue", l.second), w1, 11, unconfigured)
	s.settle()
	s.expectLease(vm, "red.test")
	s.expectLease(twin, "blue.test")

	forged := s.discover(vm)
	s.must(flooder.sendDHCP(forged, broadcast))
	var requests []*dhcpv4.DHCPv4
	for range 10 {
		for range 100 { // they fit the switch's receive queue
			s.must(flooder.sendDHCP(s.discover(flooder), broadcast))
		}
		requests = append(requests, s.discover(vm))
		s.must(vm.sendDHCP(requests[len(requests)-1], broadcast))
		s.sendMarkers()
	}
	s.expectOneResponseEach(vm, requests)
	if len(flooder.dhcpResponses(forged))+len(vm.dhcpResponses(forged))+len(twin.dhcpResponses(requests[0])) > 0 {
		s.t.Error("a VM has got a response for another one")
	}
}

func (s *site) expectOneResponseEach(vm *host, requests []*dhcpv4.DHCPv4) {
	s.t.Helper()
	s.expectOffer(vm) // it follows the others
	for i, request := range requests {
		if n := len(vm.dhcpResponses(request)); n != 1 {
			s.t.Errorf("request %d of %d has got %d responses", i+1, len(requests), n)
		}
	}
}

func TestEachDHCPRequestGetsOneResponseWhileAnAgentStopsAndStarts(t *testing.T) {
	harness.Long(t)
	testenv.Alone(t)
	s := newAgentSite(t, gatewayAndWorkers)
	vm := s.addVM("vm", s.addNetwork("red", vxlanOnBrInt, firstSubnet), w1, 11)
	s.settle()
	var requests []*dhcpv4.DHCPv4
	var sender sync.WaitGroup
	sending, stop := context.WithCancel(s.ctx)
	defer stop()
	sender.Go(func() {
		for pause.For(sending, 200*time.Millisecond) { // the rate that a port may have
			request, err := dhcpv4.NewDiscovery(vm.mac)
			if err == nil && vm.sendDHCP(request, broadcast) == nil {
				requests = append(requests, request)
			}
		}
	})
	s.agents[w1].Stop(syscall.SIGTERM)
	time.Sleep(time.Second)
	s.agents[w1].Start(t)
	s.waitForAgents()
	time.Sleep(time.Second)
	stop()
	sender.Wait()
	if s.expectOneResponseEach(vm, requests); len(requests) < 10 {
		t.Errorf("only %d requests were sent", len(requests))
	}

	s.agents[w1].Stop(syscall.SIGKILL)
	s.expectOffer(vm) // from the leader
	s.must(s.Signal(syscall.SIGSTOP))
	defer func() { s.must(s.Signal(syscall.SIGCONT)) }()
	s.agents[w1].Start(t)
	s.expectOffer(vm) // by the stored settings
}

// largestDatagrams ends with some that do not fit an OpenFlow message. They may be lost, but must not cost the connection to the switch.
func largestDatagrams(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	s.settle()
	client := s.openUDP(s.ext, 0)
	service := s.openUDP(red.public, udpPort)
	to := netip.AddrPortFrom(red.floating, udpPort)
	for _, length := range []int{1472, 4000} {
		s.expectDatagram(fmt.Sprint(length, " bytes"), client, to, service, make([]byte, length))
	}
	if !ovs.InKernel() { // only the kernel punts a reassembled datagram
		return
	}
	s.expectDatagram("65000 bytes", client, to, service, make([]byte, 65000))
	for length := 65300; length <= 65507; length += 23 {
		token := s.newToken()
		for _, data := range [][]byte{make([]byte, length), append(token, make([]byte, 1400)...)} {
			_, err := client.WriteToUDPAddrPort(data, to)
			s.must(err)
			s.sendMarkers()
		}
		s.waitReceived(fmt.Sprint("the datagram after one of ", length, " bytes"), red.public, token)
	}
}

func pathMTUDiscovery(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	blue := s.publish(s.addMixedTenant("blue", l))
	member := s.addVM("member", red.second, w1, 21)
	floatingVIP, _ := s.addFloatingIP("fip", red.router, "", s.balancerOf(red.second, member))
	remote, _ := s.addRemoteHost()
	s.discardUDP(red.public, member, s.ext)
	s.settle()
	for _, d := range []datagram{s.fromOutside(red.floating), s.fromOutside(blue.floating), s.fromOutside(floatingVIP), s.responseThroughSNAT(red.tenant, red.private)} {
		s.expectICMPError("too large for "+d.to.ip.String(), d.withDF(1401), tooLargeAt(d.to.ip, 1400), red.public, red.private, blue.public, member)
	}
	if err := s.openFrom(remote, 0, red.floating).Echo(strings.Repeat("0123456789", 6000), timeout); err != nil {
		s.t.Errorf("download from the floating IP through an MTU of 1200: %v", err)
	}
	s.expectICMPError("to a closed port", s.fromOutside(blue.floating), portUnreachableAt(blue.floating))
}

func narrowExternalNetwork(s *site, l layoutPair) {
	const mtu = 1300
	path := server.ObjectPath("network", "external")
	narrow := testbed.External
	narrow.MTU = mtu
	s.write(http.MethodPut, path, narrow.Body())
	defer s.write(http.MethodPut, path, testbed.External.Body())
	red := s.publish(s.addMixedTenant("red", l))
	s.settle()
	service := s.openUDP(s.ext, udpPort)
	for vm, external := range map[*host]netip.Addr{red.public: red.floating, red.private: red.snat} {
		s.expectICMPError("from "+vm.name, s.newDatagram(vm, endpoint{red.mac, s.ext.ip}).withDF(mtu+1), tooLargeAt(s.ext.ip, mtu), s.ext)
		token := s.newToken()
		s.expectDatagram("from "+vm.name, s.openUDP(vm, 0), netip.AddrPortFrom(s.ext.ip, udpPort), service, append(token, make([]byte, mtu)...))
		if got, want := s.ext.received(token)[0].Data[6:12], s.fromOutside(external).to.mac; !bytes.Equal(got, want) {
			s.t.Errorf("the fragments of %s come from %x, want %s", vm.name, got, want)
		}
	}
}

func TestAgentsFragmentUpToTheirLimits(t *testing.T) {
	harness.Long(t)
	if !ovs.VirtualClock() {
		t.Skip("only with the virtual clock does the machine keep these rates")
	}
	s := newAgentSite(t, gatewayAndWorkers)
	l := layoutPair{vxlanOnBrInt, vxlanOnBrInt}
	red := s.publish(s.addMixedTenant("red", l))
	blue := s.publish(s.addMixedTenant("blue", l))
	s.discardUDP(red.public, blue.public)
	s.settle()
	client := s.openUDP(s.ext, 0)
	// expect sends full-size datagrams to each tenant for two seconds.
	expect := func(perSecond, least, most int, tenants ...publicTenant) {
		t.Helper()
		token := s.newToken()
		data := make([]byte, 1472)
		copy(data, token)
		start := time.Now()
		for i := range 2 * perSecond {
			for _, to := range tenants {
				_, err := client.WriteToUDPAddrPort(data, netip.AddrPortFrom(to.floating, udpPort))
				s.must(err)
			}
			time.Sleep(time.Until(start.Add(time.Duration(i/10*10) * time.Second / time.Duration(perSecond))))
		}
		time.Sleep(time.Second) // refills the meters
		if n := len(red.public.received(token)) + len(blue.public.received(token)); n < least || n > most {
			t.Errorf("of %d datagrams a second to %d routers, %d have arrived in 2 s; want %d to %d", perSecond, len(tenants), n, least, most)
		}
	}
	expect(3000, 6000, 6000, red)
	s.expectFindings([]string{"mtu"})
	expect(5000, 8000, 9200, red)
	ofRouter := []string{"router " + red.name, "4000 a second", "VPN"}
	s.expectFindings([]string{"mtu"}, ofRouter)
	expect(3800, 12000, 13300, red, blue)
	s.expectFindings([]string{"mtu"}, ofRouter, []string{"6000 a second", "VPN"})
}

func TestAForgottenNeighbourIsFoundWithoutAServer(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newAgentSite(t, gatewayAndWorkers)
	red := s.publish(s.addTenant("red", vxlanOnBrInt))
	machine := s.addExternalMachine()
	s.settle()
	s.expectExternalReach(red, machine.ip, machine)
	s.must(s.Server.Kill())
	defer func() { s.must(s.Server.Start(s.ctx)) }()
	time.Sleep(6 * time.Minute)
	if s.hasLearned(machine.mac) {
		t.Fatal("the gateway still knows the host")
	}
	s.expectExternalReach(red, machine.ip, machine)
}
