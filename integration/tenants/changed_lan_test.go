package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/packet"
)

// TestChangedLAN tests what the switches, routers and guests of a real LAN expect.
func TestChangedLAN(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	s := newRouterSite(t)
	s.run("IPv4 behind a VM is routed", long, func(s *site) { routedBehindVM(s, layoutPair{vxlan, vlan}) })
	s.overIPv6()
	s.run("IPv6 behind a VM is routed", short, func(s *site) { routedBehindVM(s, layoutPair{vxlan, geneveBrInt}) })
	s.run("switches snoop MLDv2", short, func(s *site) { snoopingSwitches(s, "2") })
	s.run("switches snoop MLDv1", long, func(s *site) { snoopingSwitches(s, "1") })
	s.run("queries in a VLAN", long, queriesInVLAN)
	for _, l := range []layout{vlan, flat} {
		s.run("VRRP from random addresses in "+l.String(), long, func(s *site) { vrrpFromRandomAddresses(s, l) })
	}
	s.run("VRRP from another's address", short, vrrpFromOthersAddresses)
	for i, l := range drawn(s, []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}}) {
		s.run("temporary addresses in "+l.String(), i == 0, func(s *site) { temporaryAddresses(s, l) })
	}
	s.run("a mistyped next hop", long, mistypedNextHop6)
}

// physicalSwitch returns the machine whose Linux bridges are the segments.
func (s *site) physicalSwitch() *host {
	ns, _ := s.SegmentPort(gw1, lab.SegmentExternal)
	return &host{Host: &lab.Host{NS: ns}, Name: "the physical switch"}
}

// startQuerier makes a segment forward multicast only to listeners. It queries once, and then not for an hour.
func (s *site) startQuerier(segment, version string) {
	s.T.Helper()
	sw := s.physicalSwitch()
	s.RunIP(sw, "addr", "replace", "fe80::99/64", "dev", segment, "nodad")
	s.RunIP(sw, "link", "set", segment, "type", "bridge", "mcast_snooping", "1", "mcast_mld_version", version, "mcast_query_response_interval", "10",
		"mcast_startup_query_count", "1", "mcast_query_interval", "360000")
	s.query(segment)
	s.T.Cleanup(func() { s.RunIP(sw, "link", "set", segment, "type", "bridge", "mcast_querier", "0") })
}

func (s *site) query(segment string) {
	s.T.Helper()
	for _, on := range []string{"0", "1"} {
		s.RunIP(s.physicalSwitch(), "link", "set", segment, "type", "bridge", "mcast_querier", on)
	}
}

// expectListener waits until a segment knows that the gateway listens for an address.
func (s *site) expectListener(segment string, ip netip.Addr) {
	s.T.Helper()
	_, port := s.SegmentPort(gw1, segment)
	s.Eventually("a listener for "+ip.String(), func() error {
		if groups := s.Output(s.physicalSwitch(), "bridge", "mdb", "show"); !strings.Contains(groups, fmt.Sprintf("port %s grp %s ", port, packet.SolicitedNode(ip))) {
			return errors.New(groups)
		}
		return nil
	})
}

func snoopingSwitches(s *site, version string) {
	s.startQuerier(lab.SegmentExternal, version)
	s.startQuerier(lab.SegmentProvider, version)
	subnet := "10.6" + version + ".0" // whose groups no earlier test has joined
	first := s.AddNetwork("red", flat, subnet, object{"gatewayIp6": testsite.IPv6Of(netip.MustParseAddr(subnet + ".2"))})
	second := s.AddNetwork("red", vxlan, testsite.SecondSubnet)
	red := &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), first, second), First: first, Second: second}
	vm, member, client := s.AddVM("vm", second, w1, 21), s.AddVM("member", first, w2, 11), s.AddVM("client", first, w1, 12)
	gateway := first.Address(2)
	s.RunIP(client, "-6", "route", "replace", "default", "via", gateway.String())
	vip, linkLocal := s.balancerOf(first, member), model.WithIPv4(model.LinkLocal, first.Address4(1))
	s.RouteExternal6(red)
	s.Settle()

	answered := map[netip.Addr]string{
		testsite.IPv6Of(red.SNAT): lab.SegmentExternal, gateway: lab.SegmentProvider, linkLocal: lab.SegmentProvider, vip: lab.SegmentProvider,
	}
	expectResolved := func() {
		for ip, segment := range answered {
			s.expectListener(segment, ip)
		}
		for _, h := range (hosts{s.Upstream, client}) {
			s.RunIP(h, "-6", "neigh", "flush", "dev", "eth0")
			s.ExpectReach(h, vm)
		}
		s.ExpectConnection(client, vip, member, gateway)
	}
	expectResolved()
	for ip, segment := range answered {
		_, port := s.SegmentPort(gw1, segment)
		s.Output(s.physicalSwitch(), "bridge", "mdb", "del", "dev", segment, "port", port, "grp", packet.SolicitedNode(ip).String())
	}
	s.query(lab.SegmentExternal)
	s.query(lab.SegmentProvider)
	expectResolved()
}

// mldQuery asks for the listeners of a group.
func mldQuery(h *host, group netip.Addr, version int) error {
	body := append([]byte{0, 100, 0, 0}, group.AsSlice()...)
	if version == 2 {
		body = append(body, 2, 125, 0, 0)
	}
	ethernet, ip := testsite.Headers6(endpoint{MAC: h.MAC, IP: h.LinkLocal()}, testsite.AllNodes, layers.IPProtocolIPv6HopByHop)
	ip.HopLimit = 1
	routerAlert, icmp := gopacket.Payload{byte(layers.IPProtocolICMPv6), 0, 5, 2, 0, 0, 1, 0}, &layers.ICMPv6{
		TypeCode: layers.CreateICMPv6TypeCode(layers.ICMPv6TypeMLDv1MulticastListenerQueryMessage, 0),
	}
	if err := icmp.SetNetworkLayerForChecksum(ip); err != nil {
		return err
	}
	return h.SendLayers(ethernet, ip, routerAlert, icmp, gopacket.Payload(body))
}

// isReport matches the reports of a version for a group.
func isReport(group netip.Addr, version int) func(gopacket.Packet) bool {
	return func(p gopacket.Packet) bool {
		if report, ok := p.Layer(layers.LayerTypeMLDv1MulticastListenerReport).(*layers.MLDv1MulticastListenerReportMessage); ok {
			return version == 1 && report.MulticastAddress.Equal(group.AsSlice())
		}
		report, ok := p.Layer(layers.LayerTypeMLDv2MulticastListenerReport).(*layers.MLDv2MulticastListenerReportMessage)
		return ok && version == 2 && report.MulticastAddressRecords[0].MulticastAddress.Equal(group.AsSlice())
	}
}

// queriesInVLAN has VMs as the queriers, and a switch that floods.
func queriesInVLAN(s *site) {
	s.RunIP(s.physicalSwitch(), "link", "set", lab.SegmentProvider, "type", "bridge", "mcast_snooping", "0")
	first, second := s.AddNetwork("red", vlan, testsite.FirstSubnet), s.AddNetwork("red", vlan, testsite.SecondSubnet)
	queriers := map[*testsite.Network]*host{first: s.AddVM("first", first, w1, 11), second: s.AddVM("second", second, w2, 21)}
	s.Settle()
	s.AddRouter("red", s.NewMAC(), first, second)
	s.Settle()
	groupOf := func(n *testsite.Network) netip.Addr { return packet.SolicitedNode(n.Address(1)) }
	expect := func(n *testsite.Network, version, count int) {
		s.T.Helper()
		if _, err := queriers[n].Capture.Wait(s.Within(timeout), count, isReport(groupOf(n), version)); err != nil {
			s.T.Fatalf("report %d of version %d in %s: %v", count, version, n.ID, err)
		}
	}
	const unsolicited, flood = 2, 500
	for version := 1; version <= 2; version++ {
		expect(first, version, unsolicited)
		for i, group := range []netip.Addr{netip.IPv6Unspecified(), groupOf(first)} {
			s.NoError(mldQuery(queriers[first], group, version))
			expect(first, version, unsolicited+1+i)
		}
	}
	for range flood {
		s.NoError(mldQuery(queriers[first], netip.IPv6Unspecified(), 2))
	}
	s.SendMarkers()
	s.NoError(mldQuery(queriers[second], netip.IPv6Unspecified(), 2))
	expect(second, 2, unsolicited+1)
	if n := len(queriers[first].Capture.Matching(isReport(groupOf(first), 2))); n > flood/5 {
		s.T.Errorf("%d queries get %d reports", flood, n)
	}
	if n := len(queriers[second].Capture.Matching(isReport(groupOf(first), 2))); n > 0 {
		s.T.Errorf("another VLAN gets %d reports", n)
	}
}

func randomLinkLocal(last int) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("fe80::5c1e:93a7:4b02:%x", last))
}

func vrrpFromRandomAddresses(s *site, l layout) {
	red := s.addMixedTenant("red", layoutPair{l, vxlan})
	virtual, client := red.First.Address(100), s.AddVM("client", red.Second, w1, 21)
	vms := hosts{s.AddVM("a", red.First, w1, 11, testsite.Allowed(testsite.HostPrefix(virtual))), s.AddVM("b", red.First, w2, 12, testsite.Allowed(testsite.HostPrefix(virtual)))}
	s.Settle()
	var kill []func()
	for i, vm := range vms {
		s.RunIP(vm, "addr", "flush", "dev", "eth0", "scope", "link")
		s.RunIP(vm, "addr", "add", randomLinkLocal(i).String()+"/64", "dev", "eth0", "nodad")
		config := s.writeFile(vm.Name+".conf", fmt.Sprintf(`vrrp_instance tenant {
	version 3
	interface eth0
	virtual_router_id 51
	priority %d
	advert_int 0.5
	virtual_ipaddress {
		%s
	}
}
`, 200-100*i, testsite.HostPrefix(virtual)))
		pid := filepath.Join(s.Lab.Dir, vm.Name)
		kill = append(kill, s.startDaemon(vm, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", config,
			"--pid", pid+".pid", "--vrrp_pid", pid+"-vrrp.pid", "--checkers_pid", pid+"-checkers.pid", "--bfd_pid", pid+"-bfd.pid"))
	}
	master, backup := vms[0], vms[1]
	_, err := backup.Capture.Wait(s.Within(timeout), 4, func(p gopacket.Packet) bool {
		ip, ok := p.Layer(layers.LayerTypeIPv6).(*layers.IPv6)
		return ok && ip.NextHeader == layers.IPProtocolVRRP && ip.SrcIP.Equal(randomLinkLocal(0).AsSlice())
	})
	if err != nil {
		s.T.Fatalf("the master's advertisements at the backup: %v", err)
	}
	s.Eventually("one master", func() error {
		if addresses := s.Output(backup, "ip", "addr"); strings.Contains(addresses, virtual.String()+"/") {
			return errors.New(addresses)
		}
		return nil
	})
	s.ExpectConnection(client, virtual, master, client.Addr)
	kill[0]()
	s.RunIP(master, "addr", "del", testsite.HostPrefix(virtual), "dev", "eth0")
	s.ExpectConnection(client, virtual, backup, client.Addr)
}

func vrrpFromOthersAddresses(s *site) {
	red, blue := s.AddNetwork("red", flat, testsite.FirstSubnet), s.AddNetwork("blue", flat, testsite.SecondSubnet)
	listed, free := randomLinkLocal(1), randomLinkLocal(2)
	vm, plain := s.AddVM("vm", red, w1, 11, testsite.Allowed(testsite.HostPrefix(red.Address(100)))), s.AddVM("plain", red, w1, 12)
	other, receiver := s.AddVM("blue", blue, w2, 11, testsite.Allowed(testsite.HostPrefix(listed))), s.AddVM("peer", red, w2, 13)
	machine := s.AddMachine("lan", lab.SegmentProvider, red.Address4(2))
	s.Settle()
	group := endpoint{MAC: net.HardwareAddr{0x33, 0x33, 0, 0, 0, 0x12}, IP: netip.MustParseAddr("ff02::12")}
	vrrp := func(h *host, source netip.Addr, to endpoint) testsite.Sender {
		return func(payload []byte) error {
			return h.SendIPv6(endpoint{MAC: h.MAC, IP: source}, to, layers.IPProtocolVRRP, payload)
		}
	}
	s.ExpectDelivery("from a random address", vrrp(vm, free, group), hosts{receiver, machine}, nil)
	s.ExpectDelivery("from the port's own address", vrrp(plain, plain.LinkLocal(), group), hosts{receiver, machine}, nil)
	s.ExpectDelivery("from an allowed address", vrrp(other, listed, group), hosts{machine}, nil)
	for what, send := range map[string]testsite.Sender{
		"from a port without allowed addresses": vrrp(plain, free, group),
		"from another port's address":           vrrp(vm, other.LinkLocal(), group),
		"from another port's allowed address":   vrrp(vm, listed, group),
		"from a machine's address":              vrrp(vm, machine.LinkLocal(), group),
		"from a router's address":               vrrp(vm, netip.MustParseAddr("fe80::1"), group),
		"to all nodes":                          vrrp(vm, free, testsite.AllNodes),
		"UDP":                                   vm.UDPAs(endpoint{MAC: vm.MAC, IP: free}, group),
		"a neighbour advertisement":             vm.Advertise(vm.Endpoint(), endpoint{MAC: vm.MAC, IP: free}),
	} {
		s.ExpectDrop(what, send, receiver, machine)
	}
}

// checkDuplicate sends what a guest does before it uses an address.
func checkDuplicate(h *host, ip netip.Addr) error {
	group := packet.SolicitedNode(ip)
	mac := packet.MulticastMAC(group)
	from, to := endpoint{MAC: h.MAC, IP: netip.IPv6Unspecified()}, endpoint{MAC: mac[:], IP: group}
	return h.ICMP6(testsite.Message6{From: from, To: to, Kind: layers.ICMPv6TypeNeighborSolicitation, Body: append(make([]byte, 4), ip.AsSlice()...)})(nil)
}

func temporaryAddresses(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	prefix := testsite.Allowed(red.First.Prefix())
	a, b, plain := s.AddVM("a", red.First, w1, 11, prefix), s.AddVM("b", red.First, w2, 12, prefix), s.AddVM("plain", red.First, w2, 13)
	client := s.AddVM("client", red.Second, w1, 21)
	s.RouteExternal6(red)
	s.Settle()
	to := func(ip netip.Addr) testsite.Sender { return client.UDPTo(endpoint{MAC: red.MAC, IP: ip}) }

	// No guest has this address, so only the check can tell the holder.
	checked := red.First.Address(101)
	s.NoError(checkDuplicate(a, checked))
	s.ExpectDelivery("after duplicate address detection", to(checked), hosts{a}, hosts{b})
	s.NoError(checkDuplicate(b, checked))
	s.NoError(checkDuplicate(b, red.First.Address(102)))
	s.ExpectDelivery("to the next address", to(red.First.Address(102)), hosts{b}, hosts{a})
	s.Settle()
	s.ExpectDelivery("after another guest's check", to(checked), hosts{a}, hosts{b})

	for i, from := range (hosts{client, s.Upstream}) {
		silent := red.First.Address(103 + i)
		s.AddAddress(plain, silent)
		s.AddAddress(b, silent)
		s.ExpectConnection(from, silent, b, from.Addr)
	}
	s.AddAddress(plain, red.First.Address(110))
	s.ExpectNoConnection(client, red.First.Address(110))
	if trace := s.traceOf(client, red.First.Address(110)); trace.Works || !strings.HasPrefix(trace.Request.End, "dropped") {
		s.T.Errorf("the trace to an address without a holder ends with %q", trace.Request.End)
	}
}

func (s *site) traceOf(from *host, to netip.Addr) (trace api.Trace) {
	s.T.Helper()
	r := s.Request(http.MethodPost, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", from.MAC, to, testsite.TCPPort), nil)
	if err := json.Unmarshal([]byte(r.Body), &trace); err != nil || r.Status != http.StatusOK {
		s.T.Fatalf("trace: %d %s", r.Status, r.Body)
	}
	return trace
}

func mistypedNextHop6(s *site) {
	red := s.AddTenant("red", vxlan)
	vm, mistyped := s.AddVM("vm", red.First, w1, 11), testsite.IPv6Of(s.NewExternalIP())
	s.RouteExternal6(red)
	expect := func(nextHop netip.Addr, responds bool) {
		s.T.Helper()
		s.UpdateRouter(red, object{"peerRouter": object{"ip": lab.PeerIP, "ip6": nextHop}})
		s.Settle()
		s.Eventually("the diagnosis of "+nextHop.String(), func() error {
			var report struct{ Findings []api.Finding }
			s.NoError(s.Read(s.Ctx, "/kvnet/v1/check", &report))
			found := slices.ContainsFunc(report.Findings, func(f api.Finding) bool {
				return strings.Contains(f.Found, nextHop.String()+" does not respond") && strings.Contains(f.Cure, "peerRouter.ip6")
			})
			if trace := s.traceOf(vm, testsite.InternetIP6); found == responds || trace.Works != responds {
				return fmt.Errorf("check finds %v, and the trace ends with %q", report.Findings, trace.Request.End)
			}
			return nil
		})
		if trace := s.traceOf(vm, internetIP); !trace.Works {
			s.T.Errorf("the trace of IPv4 ends with %q", trace.Request.End)
		}
	}
	expect(mistyped, false)
	expect(s.Upstream.LinkLocal(), true)
	s.ExpectConnection(vm, testsite.InternetIP6, s.Upstream, vm.Addr)
}

// routedBehindVM has a prefix behind a VM in the second network.
func routedBehindVM(s *site, l layoutPair) {
	prefix, behind, outside, fields := widePrefix, inWidePrefix, internetIP, object{"routeExternal": true, "enableSnat": false}
	red, blue := s.addMixedTenant("red", l), s.AddTenant("blue", vxlan)
	via := red.SNAT
	if s.IPv6 {
		prefix, behind, outside, via, fields = "2001:db8:77::/48", netip.MustParseAddr("2001:db8:77::5"), testsite.InternetIP6, testsite.IPv6Of(via), object{"routeExternal6": true}
	}
	hop, vm := s.AddVM("hop", red.Second, w2, 21, testsite.Allowed(prefix)), s.AddVM("vm", red.First, w1, 11)
	rival := s.AddVM("blue", blue.Second, w1, 21, testsite.Allowed(prefix))
	s.AddBehind(hop, behind)
	s.RunIP(s.Upstream, "route", "add", prefix, "via", via.String())
	s.T.Cleanup(func() { s.RunIP(s.Upstream, "route", "del", prefix) })
	route := func(t *testsite.Tenant, nextHop *host, routed bool) []string {
		s.T.Helper()
		r := staticRoute(prefix, nextHop.Addr)
		fields["routes"] = []object{r}
		if routed {
			r["routeExternal"] = true
		}
		defer s.Settle()
		return s.UpdateRouter(t, fields)
	}
	upstream := func(t *testsite.Tenant) bool {
		var r struct {
			UpstreamRoutes []struct{ Destination string }
		}
		s.NoError(s.Read(s.Ctx, server.ObjectPath("router", t.Name), &r))
		return slices.Contains(r.UpstreamRoutes, struct{ Destination string }{prefix})
	}
	warnings := route(red, hop, false)
	gatewayMAC := s.fromOutside(red.SNAT).To.MAC
	in, out := s.Upstream.UDPTo(endpoint{MAC: gatewayMAC, IP: behind}), hop.UDPAs(endpoint{MAC: hop.MAC, IP: behind}, endpoint{MAC: red.MAC, IP: outside})
	expectClosed := func(when string) {
		s.T.Helper()
		s.ExpectDrop("in "+when, in, hop)
		s.ExpectDrop("out "+when, out, s.Upstream)
		if upstream(red) {
			s.T.Errorf("the prefix is in upstreamRoutes %s", when)
		}
	}
	s.ExpectWarning("a route without a way out", warnings, "the route lacks routeExternal")
	expectClosed("before the owner opts in")

	s.ExpectNoWarning("a routed prefix", route(red, hop, true))
	if !upstream(red) {
		s.T.Fatal("the prefix is not in upstreamRoutes")
	}
	s.ExpectConnection(s.Upstream, behind, hop, s.Upstream.Addr)
	s.ExpectDelivery("out", out, hosts{s.Upstream}, nil)
	s.ExpectDelivery("in", s.Upstream.UDPTo(endpoint{MAC: gatewayMAC, IP: vm.Addr}), hosts{vm}, nil)
	s.ExpectDrop("in with a source in the prefix", s.Upstream.UDPAs(endpoint{MAC: s.Upstream.MAC, IP: behind}, endpoint{MAC: gatewayMAC, IP: vm.Addr}), vm)

	s.ExpectWarning("a prefix that is taken", route(blue, rival, true), prefix+" is not routed")
	s.ExpectDrop("out from another tenant", rival.UDPAs(endpoint{MAC: rival.MAC, IP: behind}, endpoint{MAC: blue.MAC, IP: outside}), s.Upstream)
	s.ExpectDelivery("in while another tenant waits", in, hosts{hop}, hosts{rival})

	var external object
	path := server.ObjectPath("network", "external")
	s.NoError(s.Read(s.Ctx, path, &external))
	external["routedPrefixes"] = []string{red.First.Prefix(), red.Second.Prefix()}
	s.Send(http.MethodPut, path, external)
	s.Settle()
	expectClosed("without a grant")
	s.ExpectWarning("a prefix without a grant", route(red, hop, true), "routedPrefixes")
	external["routedPrefixes"] = []string{}
	s.Send(http.MethodPut, path, external)
	s.Settle()

	route(red, hop, false)
	s.ExpectDelivery("in for the tenant that has waited", in, hosts{rival}, hosts{hop})
	s.NoError(probe.Ping(s.Within(timeout), vm.NS, behind))
}
