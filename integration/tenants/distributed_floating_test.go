package tenants

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/peers"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

// newDistributingSite has its routers on gw1. Both workers are gateways too, and translate their VMs' floating IPs.
func newDistributingSite(t *testing.T) *site {
	t.Helper()
	s := newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: 2, Combined: 2})
	s.RouterGateway = gw1
	s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
	s.setIPv4Option(s.Upstream.NS, "icmp_ratemask", "0")
	s.distribute(nil)
	return s
}

// distribute writes the external network with distributedFloatingIps and more fields, and waits until both workers are fit.
func (s *site) distribute(fields object) {
	s.T.Helper()
	body := testbed.External.Body()
	body["distributedFloatingIps"] = true
	maps.Copy(body, fields)
	s.Update("network", testbed.External.ID, body)
	s.Eventually("both workers are fit", func() error { return testbed.CheckFloatingNetwork(s.Ctx, s.Server, testbed.External.ID, w1, w2) })
	s.Settle()
}

// expectDistribution waits until a floating IP shows a node and a reason, and the rules have followed.
func (s *site) expectDistribution(address netip.Addr, node string, reason model.FallbackReason) {
	s.T.Helper()
	want := api.Distribution{Node: node, Reason: string(reason)}
	s.Eventually(fmt.Sprintf("%s has the distribution %+v", address, want), func() error {
		var list struct {
			FloatingIPs []api.FloatingIP `json:"floating-ips"`
		}
		if err := s.Read(s.Ctx, server.NetworkingPath+"/floating-ip", &list); err != nil {
			return err
		}
		i := slices.IndexFunc(list.FloatingIPs, func(f api.FloatingIP) bool { return *f.FloatingIP == address.String() })
		if got := list.FloatingIPs[i].Distribution; got == nil || *got != want {
			return fmt.Errorf("it has %+v", got)
		}
		if reason != "" {
			return nil
		}
		// The node has no rules for the address until then.
		var router api.Router
		if err := s.Read(s.Ctx, server.ObjectPath("router", *list.FloatingIPs[i].RouterName), &router); err != nil {
			return err
		}
		if router.Peer.MAC == nil {
			return errors.New("its router has not learned the upstream router's MAC")
		}
		return nil
	})
	s.Settle()
}

// TestDistributedFloatingIPs also repeats the cases of TestRouter that have a floating IP.
func TestDistributedFloatingIPs(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	s := newDistributingSite(t)
	for _, c := range []struct {
		name  string
		test  func(*site, layoutPair)
		short bool
	}{
		{"packets pass only the VM's node", onlyTheVMsNode, short},
		{"no host outside passes for a neighbour", insideSourcesFromOutside, short},
		{"no host outside sends from the address", routerMACOnTheVMsNode, short},
		{"blocked destinations stay blocked, and hairpins work", blockedWhileDistributed, short},
		{"NAT translates ICMP errors", icmpErrorsThroughNAT, short},
		{"external addresses need no upstream router", externalOnLink, short},
		{"VMs reach their router's external addresses", ownExternalAddresses, short},
		{"a former node sends no ARP from the address", formerNodeIsSilent, short},
		{"no change of node or reason ends a connection", changesOfDistribution, short},
		{"connections wait for a VM that is on no node", interfaceComesAndGoes, short},
		{"connections survive a change of the network's type", networkTypeChanges, short},
		{"connections survive a change of the external prefix", externalPrefixChanges, short},

		{"no host outside passes for a health check", forgedHealthCheck, long},
		{"errors may come from an internal address", errorsFromInsideSources, long},
		{"the next holder of an address gets no flow", nextHolderOfAddress, long},
		{"TTL is decremented and expires", timeExceeded, long},
		{"a packet with DF that is too large is refused", fragmentationNeeded, long},
		{"large datagrams without DF arrive", largeDatagrams, long},
		{"the first packet to a neighbour in the LAN arrives", firstPacketToLAN, long},
		{"a floating IP finds a silent machine inside a VM", silentFixedAddress, long},
		{"static routes lead through VMs", routesThroughVMs, long},
		{"a static route leads to an external host", externalNextHop, long},
		{"passive FTP works", ftpWithFloatingIP, long},
		{"no hairpin exceeds the recirculation budget", distributedHairpins, long},
		{"no other path exceeds the recirculation budget", recirculationBudget, long},
	} {
		s.run(c.name, c.short, func(s *site) {
			for i, l := range drawn(s, []layoutPair{{vxlanOnBrInt, vxlan}, {vxlan, geneveBrInt}}) {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
			}
		})
	}
}

// onlyTheVMsNode counts what established connections cost. A pass of the datapath is the first, or follows a recirculation.
func onlyTheVMsNode(s *site, l layoutPair) {
	red, blue := s.publish(s.addMixedTenant("red", l)), s.publish(s.addMixedTenant("blue", l))
	s.expectDistribution(red.floating, w1, "")
	machine := s.addExternalMachine()
	gateway := s.WatchUplink(gw1, lab.SegmentExternal)
	for _, t := range []publicTenant{red, blue} { // they have equal fixed addresses
		s.ExpectConnection(t.public, machine.Addr, machine, t.floating)
		s.ExpectConnection(machine, t.floating, t.public, machine.Addr)
		s.expectArrival("to the upstream router", s.NewDatagram(t.public, endpoint{MAC: t.MAC, IP: s.Upstream.Addr}), s.Upstream, gateway)
	}
	s.ExpectConnection(red.public, blue.floating, blue.public, red.floating)

	for name, c := range map[string]*probe.Connection{
		"inbound":  s.openFrom(s.Upstream, 0, red.floating),
		"outbound": s.openFrom(red.public, 0, s.Upstream.Addr),
	} {
		s.takeMegaflows()
		s.NoError(c.Echo("ping", timeout))
		for node, flows := range s.takeMegaflows() {
			want := 0
			if node == w1 {
				want = 1
			}
			if flows.ConntrackCalls() != want || node == w1 && flows.Recirculations() != 1 {
				s.T.Errorf("%s, on %s: %d passes and %d conntrack calls, want 2 and 1 on %s alone:\n%s",
					name, node, 1+flows.Recirculations(), flows.ConntrackCalls(), w1, flows)
			}
		}
	}
}

func distributedHairpins(s *site, l layoutPair) {
	red, blue := s.publish(s.addMixedTenant("red", l)), s.publish(s.addMixedTenant("blue", l))
	near := s.AddVM("near", red.Second, w1, 21)
	servers := map[netip.Addr]*host{red.floating: red.public, blue.floating: blue.public, s.floatingIPOf(red.Tenant, near): near}
	for address, server := range servers {
		harness.ServeUDP(s.T, server.NS, netip.AddrPortFrom(server.Addr, testsite.UDPPort))
		s.expectDistribution(address, w1, "")
		s.takeMegaflows()
		s.countRecirculations("to "+server.Name, &pathTrial{from: red.public, to: pathDestination{address: address}})
	}
}

func TestNewPeersCostADistributedFloatingIPNoUpcalls(t *testing.T) {
	needShippedStack(t)
	t.Parallel()
	s := newDistributingSite(t)
	s.NoError(peers.Host(s.Ctx, s.Upstream.NS, s.peerPrefix()))
	red := s.AddTenant("red", vxlanOnBrInt)
	vm := s.AddVM("public", red.First, w1, 11, testsite.InGroups(s.addBusyGroup()))
	floating := s.floatingIPOf(red, vm)
	_, subnet := s.otherPrefixes()
	s.UpdateRouter(red, object{"routes": []object{{"destination": subnet, "nexthop": vm.Addr}}})
	s.expectDistribution(floating, w1, "")
	s.expectNoUpcalls(
		peerPath{name: "outbound", from: vm, protocol: "tcp", port: testsite.TCPPort},
		peerPath{name: "inbound", from: s.Upstream, protocol: "tcp", to: floating, port: testsite.TCPPort},
	)
}

// routerMACOnTheVMsNode sends a frame from the external network that looks like one of the VM. The switches there flood it.
func routerMACOnTheVMsNode(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	s.expectDistribution(red.floating, w1, "")
	node := s.WatchUplink(w1, lab.SegmentExternal)
	to := endpoint{MAC: red.MAC, IP: netip.MustParseAddr(lab.InternetIP)}
	s.expectArrival("from the VM", s.NewDatagram(red.public, to), node)
	s.ExpectDrop("as the VM", s.addExternalMachine().UDPAs(red.public.Endpoint(), to), node)
}

func blockedWhileDistributed(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	near, far := s.AddVM("near", red.Second, w1, 21), s.AddVM("far", red.Second, w2, 22)
	nearIP, farIP := s.floatingIPOf(red.Tenant, near), s.floatingIPOf(red.Tenant, far)
	machine := s.addExternalMachine()
	s.distribute(object{"blockedPrefixes": []string{testbed.External.CIDR}, "allowedPrefixes": []string{testsite.HostPrefix(s.Upstream.Addr)}})
	s.T.Cleanup(func() { s.distribute(nil) })
	s.expectDistribution(farIP, w2, "")

	s.ExpectConnection(red.public, nearIP, near, red.floating)
	s.ExpectConnection(red.public, farIP, far, red.floating)
	s.ExpectConnection(red.private, nearIP, near, red.SNAT)
	s.expectArrival("to the internet", s.NewDatagram(red.public, endpoint{MAC: red.MAC, IP: netip.MustParseAddr(lab.InternetIP)}), s.Upstream)
	s.ExpectDrop("to a blocked host", red.public.UDPTo(endpoint{MAC: red.MAC, IP: machine.Addr}), machine, s.Upstream)
}

// formerNodeIsSilent migrates a VM while its node still looks for a host that is off. That node keeps another floating IP.
func formerNodeIsSilent(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	vm := s.addMobile(red.First, w1, 13)
	floating := s.floatingIPOf(red.Tenant, vm.host)
	s.expectDistribution(floating, w1, "")
	s.beginMigration(vm, w2)
	off := s.NewExternalIP()
	requests := func() []probe.Frame {
		return s.Upstream.Capture.Matching(func(p gopacket.Packet) bool {
			arp, ok := p.Layer(layers.LayerTypeARP).(*layers.ARP)
			return ok && bytes.Equal(arp.SourceProtAddress, floating.AsSlice()) && bytes.Equal(arp.DstProtAddress, off.AsSlice())
		})
	}
	for range 40 {
		s.NoError(vm.UDPTo(endpoint{MAC: red.MAC, IP: off})(s.NewToken()))
	}
	s.Eventually("the node repeats its request", func() error {
		if n := len(requests()); n < 2 {
			return fmt.Errorf("it has sent %d", n)
		}
		return nil
	})
	s.finishMigration(vm, w2)
	s.expectDistribution(floating, w2, "")
	s.SendMarkers()
	before := len(requests())
	time.Sleep(2 * time.Second) // for two more
	if later := requests()[before:]; len(later) > 0 {
		s.T.Errorf("after the migration, the upstream router has got %v", later)
	}
}

// ignoreAnnouncements pins the upstream router's ARP entry for an address to the MAC that answers now, until undo is called.
func (s *site) ignoreAnnouncements(address netip.Addr) (undo func()) {
	s.T.Helper()
	s.Eventually("a ping of "+address.String(), func() error { return probe.Ping(s.Within(time.Second), s.Upstream.NS, address) })
	s.RunIP(s.Upstream, "neighbour", "change", address.String(), "dev", "eth0", "nud", "permanent")
	return func() { s.RunIP(s.Upstream, "neighbour", "delete", address.String(), "dev", "eth0") }
}

func changesOfDistribution(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm, member, neighbour := s.addMobile(red.First, w1, 11), s.AddVM("member", red.Second, w2, 21), s.AddVM("public", red.First, w2, 12)
	floating, neighbourIP := s.floatingIPOf(red, vm.host), s.floatingIPOf(red, neighbour)
	addBalancer := func(n *testsite.Network, member *host) (name string) {
		name = s.NewName("lb")
		s.Add("loadbalancer", name, object{"name": name, "networkId": n.ID, "vip": n.Address(200), "members": []netip.Addr{member.Addr}, "rules": []object{workloadRule()}})
		return name
	}
	addBalancer(red.Second, member)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", red.Second.Address(200))
	s.expectDistribution(floating, w1, "")
	s.expectDistribution(floatingVIP, gw1, model.FallbackNoVM)
	listen := s.ignoreAnnouncements(floating)

	var balancer string
	steps := []distributionStep{
		{"a bandwidth limit", func() { s.UpdateRouter(red, object{"bandwidth": object{egressKbps: 1e6}}) }, gw1, model.FallbackRouterBandwidth},
		{"its removal", func() { s.UpdateRouter(red, object{"bandwidth": object{}}) }, w1, ""},
		{"a load balancer", func() { balancer = addBalancer(red.First, vm.host) }, gw1, model.FallbackLoadBalancerMember},
		{"its deletion", func() { s.Delete("loadbalancer", balancer) }, w1, ""},
		{"a drain", func() { s.drain(w1) }, gw1, model.FallbackNodeUnfit},
		{"its end", func() { s.Send(http.MethodPost, "/kvnet/v1/gateways/"+w1+"/undrain", nil) }, w1, ""},
		{"a migration", func() { s.migrate(vm, w2) }, w2, ""},
		{"the loss of the gateway role", func() { s.SetCombined(s.Ctx, w2, false) }, gw1, model.FallbackNodeNotGateway},
		{"its return", func() { s.SetCombined(s.Ctx, w2, true) }, w2, ""},
		{"the removal of the field", func() { listen(); s.Update("network", testbed.External.ID, testbed.External.Body()) }, "", ""},
		{"its return", func() { s.distribute(nil) }, w2, ""},
	}
	s.expectConnectionsSurvive(vm.host, floating, steps,
		connectionsTo("to a VM's floating IP", vm.host, neighbourIP, workloadPort, neighbour),
		connectionsTo("to a load balancer's floating IP", vm.host, floatingVIP, balancedWorkloadPort, member),
	)
}

// interfaceComesAndGoes leaves a running guest on no node for a while. Its connections can only wait.
func interfaceComesAndGoes(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm := s.addMobile(red.First, w1, 11)
	floating := s.floatingIPOf(red, vm.host)
	s.expectDistribution(floating, w1, "")
	replug := func(worker string) {
		s.NoError(vm.mobile.Unplug(s.Ctx, s.Node(vm.Worker)))
		s.expectDistribution(floating, gw1, model.FallbackNoVM)
		s.plugMobile(vm, worker)
		s.NoError(vm.mobile.Run(s.Ctx, s.Node(worker)))
		vm.Worker = worker
	}
	s.expectConnectionsSurvive(vm.host, floating, []distributionStep{
		{"a return to the same node", func() { replug(w1) }, w1, ""},
		{"a return to another node", func() { replug(w2) }, w2, ""},
		{"a return that the upstream router ignores", func() { s.T.Cleanup(s.ignoreAnnouncements(floating)); replug(w1) }, w1, ""},
	})
}

// networkTypeChanges turns a tunnel network into a FLAT one. Its VMs are on br-int, so they need no other interface.
func networkTypeChanges(s *site, l layoutPair) {
	red := s.addMixedTenant("red", layoutPair{vxlanOnBrInt, l.second})
	vm := s.addMobile(red.First, w1, 11)
	floating := s.floatingIPOf(red, vm.host)
	s.expectDistribution(floating, w1, "")
	s.T.Cleanup(s.ignoreAnnouncements(floating))
	asFlat := testbed.Network{ID: red.First.ID, CIDR: red.First.Prefix(), MTU: 1400, PoolEnd: 250}.Body()
	asFlat["name"] = "flt"
	s.expectConnectionsSurvive(vm.host, floating, []distributionStep{
		{"the change to FLAT", func() { s.Update("network", red.First.ID, asFlat) }, gw1, model.FallbackNotTunnelNetwork},
		{"the change back", func() { s.Update("network", red.First.ID, red.First.Body) }, w1, ""},
	})
}

// externalPrefixChanges has a floating IP that is in the external network's prefix only while that is wider.
func externalPrefixChanges(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm, floating := s.AddVM("public", red.First, w1, 11), netip.MustParseAddr("172.16.1.10")
	s.addFloatingIPIn("external", floating, red, vm)
	route := func(to ...string) {
		s.RunIP(s.Upstream, append([]string{"route", "replace", floating.String()}, to...)...)
	}
	route("via", red.SNAT.String())
	s.T.Cleanup(func() { s.RunIP(s.Upstream, "route", "del", floating.String()) })
	s.expectDistribution(floating, gw1, model.FallbackOutsideSubnet)
	widen, narrow := func() { s.distribute(object{"cidr": "172.16.0.0/23"}) }, func() { s.distribute(nil) }
	s.T.Cleanup(narrow)
	s.expectConnectionsSurvive(vm, floating, []distributionStep{
		{"a wider prefix", widen, w1, ""},
		{"the former prefix", narrow, gw1, model.FallbackOutsideSubnet},
		{"a wider prefix that is on the upstream router's link", func() { widen(); route("dev", "eth0") }, w1, ""},
		{"the former prefix, which that router ignores", func() { s.T.Cleanup(s.ignoreAnnouncements(floating)); narrow() }, gw1, model.FallbackOutsideSubnet},
	})
}

// distributionStep is a change, and the distribution that a floating IP has after it.
type distributionStep struct {
	name   string
	do     func()
	node   string // empty: the network does not distribute
	reason model.FallbackReason
}

func connectionsTo(name string, client *host, to netip.Addr, port uint16, server *host) workload.Path {
	return workload.Path{
		Name: name, Client: client.NS, To: netip.AddrPortFrom(to, port), Servers: []*netns.NS{server.NS}, TargetPort: workloadPort,
		Kinds: []workload.Kind{workload.Echo, workload.ClientFirst, workload.ServerFirst}, Interval: 20 * time.Millisecond,
	}
}

// expectConnectionsSurvive takes some steps while a VM has connections to and from the upstream router, and on more paths.
// No packet may leave with the VM's own address.
func (s *site) expectConnectionsSurvive(vm *host, floating netip.Addr, steps []distributionStep, more ...workload.Path) {
	traffic := s.StartWorkload(workload.Config{Checks: len(steps)}, append(more,
		connectionsTo("inbound", s.Upstream, floating, workloadPort, vm),
		connectionsTo("outbound", vm, s.Upstream.Addr, workloadPort, s.Upstream),
	)...)
	for _, step := range steps {
		if step.do(); step.node != "" {
			s.expectDistribution(floating, step.node, step.reason)
		} else {
			s.Settle()
		}
		if err := traffic.Check(workload.Allowance{}).Err(); err != nil {
			s.T.Fatalf("after %s: %v", step.name, err)
		}
	}
	untranslated := s.Upstream.Capture.Matching(func(p gopacket.Packet) bool {
		ip, ok := p.NetworkLayer().(*layers.IPv4)
		return ok && ip.SrcIP.Equal(vm.Addr.AsSlice()) && ip.Protocol == layers.IPProtocolTCP
	})
	if len(untranslated) > 0 {
		s.T.Errorf("%d packets have left with the fixed address, such as %v", len(untranslated), untranslated[0].Packet())
	}
}

func TestDistributedFloatingIPsLoseFewPings(t *testing.T) {
	harness.LongUnless(t, ovs.VirtualClock())
	testenv.Alone(t)
	const interval = 10 * time.Millisecond
	s := newDistributingSite(t)
	red := s.AddTenant("red", vxlanOnBrInt)
	vm := s.addMobile(red.First, w1, 11)
	floating := s.floatingIPOf(red, vm.host)
	s.expectDistribution(floating, w1, "")
	steps := []struct {
		name    string
		do      func()
		maxLost int
	}{
		{"a migration", func() { s.migrate(vm, w2) }, 5},
		{"a migration that the upstream router ignores", func() { s.ignoreAnnouncements(floating); s.migrate(vm, w1) }, 5},
		{"the death of the router's gateway", func() {
			s.NoError(s.Node(gw1).Unplug(s.Ctx))
			s.Eventually("the router moves", func() error {
				if s.gatewayOf(red.Router) == gw1 {
					return fmt.Errorf("it is on %s", gw1)
				}
				return nil
			})
		}, 0},
	}
	traffic := s.StartWorkload(workload.Config{Checks: len(steps)}, workload.Path{
		Name: "inbound", Client: s.Upstream.NS, To: netip.AddrPortFrom(floating, workloadPort), Servers: []*netns.NS{vm.NS},
		Kinds: []workload.Kind{workload.Ping, workload.ServerFirst}, Interval: interval,
	})
	for _, step := range steps {
		step.do()
		time.Sleep(2 * time.Second) // for what follows from it
		report := traffic.Check(workload.Allowance{Gap: time.Duration(step.maxLost) * interval})
		t.Logf("%s: %s", step.name, report)
		if err := report.Err(); err != nil {
			t.Errorf("%s: %v", step.name, err)
		}
	}
}
