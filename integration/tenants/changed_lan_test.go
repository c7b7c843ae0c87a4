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
	for i, l := range []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}} {
		s.run("temporary addresses in "+l.String(), i == 0, func(s *site) { temporaryAddresses(s, l) })
	}
	s.run("a mistyped next hop", long, mistypedNextHop6)
}

// physicalSwitch returns the machine whose Linux bridges are the segments.
func (s *site) physicalSwitch() *host {
	ns, _ := s.SegmentPort(gw1, lab.SegmentExternal)
	return &host{Host: &lab.Host{NS: ns}, name: "the physical switch"}
}

// startQuerier makes a segment forward multicast only to listeners. It queries once, and then not for an hour.
func (s *site) startQuerier(segment, version string) {
	s.t.Helper()
	sw := s.physicalSwitch()
	s.ip(sw, "addr", "replace", "fe80::99/64", "dev", segment, "nodad")
	s.ip(sw, "link", "set", segment, "type", "bridge", "mcast_snooping", "1", "mcast_mld_version", version, "mcast_query_response_interval", "10",
		"mcast_startup_query_count", "1", "mcast_query_interval", "360000")
	s.query(segment)
	s.t.Cleanup(func() { s.ip(sw, "link", "set", segment, "type", "bridge", "mcast_querier", "0") })
}

func (s *site) query(segment string) {
	s.t.Helper()
	for _, on := range []string{"0", "1"} {
		s.ip(s.physicalSwitch(), "link", "set", segment, "type", "bridge", "mcast_querier", on)
	}
}

// expectListener waits until a segment knows that the gateway listens for an address.
func (s *site) expectListener(segment string, ip netip.Addr) {
	s.t.Helper()
	_, port := s.SegmentPort(gw1, segment)
	s.eventually("a listener for "+ip.String(), func() error {
		if groups := s.output(s.physicalSwitch(), "bridge", "mdb", "show"); !strings.Contains(groups, fmt.Sprintf("port %s grp %s ", port, packet.SolicitedNode(ip))) {
			return errors.New(groups)
		}
		return nil
	})
}

func snoopingSwitches(s *site, version string) {
	s.startQuerier(lab.SegmentExternal, version)
	s.startQuerier(lab.SegmentProvider, version)
	subnet := "10.6" + version + ".0" // whose groups no earlier test has joined
	first := s.addNetwork("red", flat, subnet, object{"gatewayIp6": ipv6Of(netip.MustParseAddr(subnet + ".2"))})
	second := s.addNetwork("red", vxlan, secondSubnet)
	red := &tenant{s.addRouter("red", s.newMAC(), first, second), first, second}
	vm, member, client := s.addVM("vm", second, w1, 21), s.addVM("member", first, w2, 11), s.addVM("client", first, w1, 12)
	gateway := first.address(2)
	s.ip(client, "-6", "route", "replace", "default", "via", gateway.String())
	vip, linkLocal := s.balancerOf(first, member), model.WithIPv4(model.LinkLocal, first.address4(1))
	s.routeExternal6(red)
	s.settle()

	answered := map[netip.Addr]string{
		ipv6Of(red.snat): lab.SegmentExternal, gateway: lab.SegmentProvider, linkLocal: lab.SegmentProvider, vip: lab.SegmentProvider,
	}
	expectResolved := func() {
		for ip, segment := range answered {
			s.expectListener(segment, ip)
		}
		for _, h := range (hosts{s.ext, client}) {
			s.ip(h, "-6", "neigh", "flush", "dev", "eth0")
			s.expectReach(h, vm)
		}
		s.expectConnection(client, vip, member, gateway)
	}
	expectResolved()
	for ip, segment := range answered {
		_, port := s.SegmentPort(gw1, segment)
		s.output(s.physicalSwitch(), "bridge", "mdb", "del", "dev", segment, "port", port, "grp", packet.SolicitedNode(ip).String())
	}
	s.query(lab.SegmentExternal)
	s.query(lab.SegmentProvider)
	expectResolved()
}

// mldQuery asks for the listeners of a group.
func (h *host) mldQuery(group netip.Addr, version int) error {
	body := append([]byte{0, 100, 0, 0}, group.AsSlice()...)
	if version == 2 {
		body = append(body, 2, 125, 0, 0)
	}
	ethernet, ip := headers6(endpoint{h.mac, h.linkLocal()}, allNodes, layers.IPProtocolIPv6HopByHop)
	ip.HopLimit = 1
	routerAlert, icmp := gopacket.Payload{byte(layers.IPProtocolICMPv6), 0, 5, 2, 0, 0, 1, 0}, &layers.ICMPv6{
		TypeCode: layers.CreateICMPv6TypeCode(layers.ICMPv6TypeMLDv1MulticastListenerQueryMessage, 0),
	}
	if err := icmp.SetNetworkLayerForChecksum(ip); err != nil {
		return err
	}
	return h.sendLayers(ethernet, ip, routerAlert, icmp, gopacket.Payload(body))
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
	s.ip(s.physicalSwitch(), "link", "set", lab.SegmentProvider, "type", "bridge", "mcast_snooping", "0")
	first, second := s.addNetwork("red", vlan, firstSubnet), s.addNetwork("red", vlan, secondSubnet)
	queriers := map[*network]*host{first: s.addVM("first", first, w1, 11), second: s.addVM("second", second, w2, 21)}
	s.settle()
	s.addRouter("red", s.newMAC(), first, second)
	s.settle()
	groupOf := func(n *network) netip.Addr { return packet.SolicitedNode(n.address(1)) }
	expect := func(n *network, version, count int) {
		s.t.Helper()
		if _, err := queriers[n].capture.Wait(s.within(timeout), count, isReport(groupOf(n), version)); err != nil {
			s.t.Fatalf("report %d of version %d in %s: %v", count, version, n.id, err)
		}
	}
	const unsolicited, flood = 2, 500
	for version := 1; version <= 2; version++ {
		expect(first, version, unsolicited)
		for i, group := range []netip.Addr{netip.IPv6Unspecified(), groupOf(first)} {
			s.must(queriers[first].mldQuery(group, version))
			expect(first, version, unsolicited+1+i)
		}
	}
	for range flood {
		s.must(queriers[first].mldQuery(netip.IPv6Unspecified(), 2))
	}
	s.sendMarkers()
	s.must(queriers[second].mldQuery(netip.IPv6Unspecified(), 2))
	expect(second, 2, unsolicited+1)
	if n := len(queriers[first].capture.Matching(isReport(groupOf(first), 2))); n > flood/5 {
		s.t.Errorf("%d queries get %d reports", flood, n)
	}
	if n := len(queriers[second].capture.Matching(isReport(groupOf(first), 2))); n > 0 {
		s.t.Errorf("another VLAN gets %d reports", n)
	}
}

func randomLinkLocal(last int) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("fe80::5c1e:93a7:4b02:%x", last))
}

func vrrpFromRandomAddresses(s *site, l layout) {
	red := s.addMixedTenant("red", layoutPair{l, vxlan})
	virtual, client := red.first.address(100), s.addVM("client", red.second, w1, 21)
	vms := hosts{s.addVM("a", red.first, w1, 11, allowed(hostPrefix(virtual))), s.addVM("b", red.first, w2, 12, allowed(hostPrefix(virtual)))}
	s.settle()
	var kill []func()
	for i, vm := range vms {
		s.ip(vm, "addr", "flush", "dev", "eth0", "scope", "link")
		s.ip(vm, "addr", "add", randomLinkLocal(i).String()+"/64", "dev", "eth0", "nodad")
		config := s.writeFile(vm.name+".conf", fmt.Sprintf(`vrrp_instance tenant {
	version 3
	interface eth0
	virtual_router_id 51
	priority %d
	advert_int 0.5
	virtual_ipaddress {
		%s
	}
}
`, 200-100*i, hostPrefix(virtual)))
		pid := filepath.Join(s.Lab.Dir, vm.name)
		kill = append(kill, s.startDaemon(vm, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", config,
			"--pid", pid+".pid", "--vrrp_pid", pid+"-vrrp.pid", "--checkers_pid", pid+"-checkers.pid", "--bfd_pid", pid+"-bfd.pid"))
	}
	master, backup := vms[0], vms[1]
	_, err := backup.capture.Wait(s.within(timeout), 4, func(p gopacket.Packet) bool {
		ip, ok := p.Layer(layers.LayerTypeIPv6).(*layers.IPv6)
		return ok && ip.NextHeader == layers.IPProtocolVRRP && ip.SrcIP.Equal(randomLinkLocal(0).AsSlice())
	})
	if err != nil {
		s.t.Fatalf("the master's advertisements at the backup: %v", err)
	}
	s.eventually("one master", func() error {
		if addresses := s.output(backup, "ip", "addr"); strings.Contains(addresses, virtual.String()+"/") {
			return errors.New(addresses)
		}
		return nil
	})
	s.expectConnection(client, virtual, master, client.ip)
	kill[0]()
	s.ip(master, "addr", "del", hostPrefix(virtual), "dev", "eth0")
	s.expectConnection(client, virtual, backup, client.ip)
}

func vrrpFromOthersAddresses(s *site) {
	red, blue := s.addNetwork("red", flat, firstSubnet), s.addNetwork("blue", flat, secondSubnet)
	listed, free := randomLinkLocal(1), randomLinkLocal(2)
	vm, plain := s.addVM("vm", red, w1, 11, allowed(hostPrefix(red.address(100)))), s.addVM("plain", red, w1, 12)
	other, receiver := s.addVM("blue", blue, w2, 11, allowed(hostPrefix(listed))), s.addVM("peer", red, w2, 13)
	machine := s.addMachine("lan", lab.SegmentProvider, red.address4(2))
	s.settle()
	group := endpoint{net.HardwareAddr{0x33, 0x33, 0, 0, 0, 0x12}, netip.MustParseAddr("ff02::12")}
	vrrp := func(h *host, source netip.Addr, to endpoint) sender {
		return func(payload []byte) error {
			return h.sendIPv6(endpoint{h.mac, source}, to, layers.IPProtocolVRRP, payload)
		}
	}
	s.expectDelivery("from a random address", vrrp(vm, free, group), hosts{receiver, machine}, nil)
	s.expectDelivery("from the port's own address", vrrp(plain, plain.linkLocal(), group), hosts{receiver, machine}, nil)
	s.expectDelivery("from an allowed address", vrrp(other, listed, group), hosts{machine}, nil)
	for what, send := range map[string]sender{
		"from a port without allowed addresses": vrrp(plain, free, group),
		"from another port's address":           vrrp(vm, other.linkLocal(), group),
		"from another port's allowed address":   vrrp(vm, listed, group),
		"from a machine's address":              vrrp(vm, machine.linkLocal(), group),
		"from a router's address":               vrrp(vm, netip.MustParseAddr("fe80::1"), group),
		"to all nodes":                          vrrp(vm, free, allNodes),
		"UDP":                                   vm.udpAs(endpoint{vm.mac, free}, group),
		"a neighbour advertisement":             vm.advertise(vm.endpoint(), endpoint{vm.mac, free}),
	} {
		s.expectDrop(what, send, receiver, machine)
	}
}

// checkDuplicate sends what a guest does before it uses an address.
func (h *host) checkDuplicate(ip netip.Addr) error {
	group := packet.SolicitedNode(ip)
	mac := packet.MulticastMAC(group)
	from, to := endpoint{h.mac, netip.IPv6Unspecified()}, endpoint{mac[:], group}
	return h.icmp6(message6{from, to, layers.ICMPv6TypeNeighborSolicitation, append(make([]byte, 4), ip.AsSlice()...)})(nil)
}

func temporaryAddresses(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	prefix := allowed(red.first.prefix())
	a, b, plain := s.addVM("a", red.first, w1, 11, prefix), s.addVM("b", red.first, w2, 12, prefix), s.addVM("plain", red.first, w2, 13)
	client := s.addVM("client", red.second, w1, 21)
	s.routeExternal6(red)
	s.settle()
	to := func(ip netip.Addr) sender { return client.udpTo(endpoint{red.mac, ip}) }

	// No guest has this address, so only the check can tell the holder.
	checked := red.first.address(101)
	s.must(a.checkDuplicate(checked))
	s.expectDelivery("after duplicate address detection", to(checked), hosts{a}, hosts{b})
	s.must(b.checkDuplicate(checked))
	s.must(b.checkDuplicate(red.first.address(102)))
	s.expectDelivery("to the next address", to(red.first.address(102)), hosts{b}, hosts{a})
	s.settle()
	s.expectDelivery("after another guest's check", to(checked), hosts{a}, hosts{b})

	for i, from := range (hosts{client, s.ext}) {
		silent := red.first.address(103 + i)
		s.addAddress(plain, silent)
		s.addAddress(b, silent)
		s.expectConnection(from, silent, b, from.ip)
	}
	s.addAddress(plain, red.first.address(110))
	s.expectNoConnection(client, red.first.address(110))
	if trace := s.traceOf(client, red.first.address(110)); trace.Works || !strings.HasPrefix(trace.Request.End, "dropped") {
		s.t.Errorf("the trace to an address without a holder ends with %q", trace.Request.End)
	}
}

func (s *site) traceOf(from *host, to netip.Addr) (trace api.Trace) {
	s.t.Helper()
	r := s.request(http.MethodPost, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", from.mac, to, tcpPort), nil)
	if err := json.Unmarshal([]byte(r.body), &trace); err != nil || r.status != http.StatusOK {
		s.t.Fatalf("trace: %d %s", r.status, r.body)
	}
	return trace
}

func mistypedNextHop6(s *site) {
	red := s.addTenant("red", vxlan)
	vm, mistyped := s.addVM("vm", red.first, w1, 11), ipv6Of(s.newExternalIP())
	s.routeExternal6(red)
	expect := func(nextHop netip.Addr, responds bool) {
		s.t.Helper()
		s.updateRouter(red, object{"peerRouter": object{"ip": lab.PeerIP, "ip6": nextHop}})
		s.settle()
		s.eventually("the diagnosis of "+nextHop.String(), func() error {
			var report struct{ Findings []api.Finding }
			s.must(s.Read(s.ctx, "/kvnet/v1/check", &report))
			found := slices.ContainsFunc(report.Findings, func(f api.Finding) bool {
				return strings.Contains(f.Found, nextHop.String()+" does not respond") && strings.Contains(f.Cure, "peerRouter.ip6")
			})
			if trace := s.traceOf(vm, internetIP6); found == responds || trace.Works != responds {
				return fmt.Errorf("check finds %v, and the trace ends with %q", report.Findings, trace.Request.End)
			}
			return nil
		})
		if trace := s.traceOf(vm, internetIP); !trace.Works {
			s.t.Errorf("the trace of IPv4 ends with %q", trace.Request.End)
		}
	}
	expect(mistyped, false)
	expect(s.ext.linkLocal(), true)
	s.expectConnection(vm, internetIP6, s.ext, vm.ip)
}

// routedBehindVM has a prefix behind a VM in the second network.
func routedBehindVM(s *site, l layoutPair) {
	prefix, behind, outside, fields := widePrefix, inWidePrefix, internetIP, object{"routeExternal": true, "enableSnat": false}
	red, blue := s.addMixedTenant("red", l), s.addTenant("blue", vxlan)
	via := red.snat
	if s.ipv6 {
		prefix, behind, outside, via, fields = "2001:db8:77::/48", netip.MustParseAddr("2001:db8:77::5"), internetIP6, ipv6Of(via), object{"routeExternal6": true}
	}
	hop, vm := s.addVM("hop", red.second, w2, 21, allowed(prefix)), s.addVM("vm", red.first, w1, 11)
	rival := s.addVM("blue", blue.second, w1, 21, allowed(prefix))
	s.addBehind(hop, behind)
	s.ip(s.ext, "route", "add", prefix, "via", via.String())
	s.t.Cleanup(func() { s.ip(s.ext, "route", "del", prefix) })
	route := func(t *tenant, nextHop *host, routed bool) []string {
		s.t.Helper()
		r := staticRoute(prefix, nextHop.ip)
		fields["routes"] = []object{r}
		if routed {
			r["routeExternal"] = true
		}
		defer s.settle()
		return s.updateRouter(t, fields)
	}
	upstream := func(t *tenant) bool {
		var r struct {
			UpstreamRoutes []struct{ Destination string }
		}
		s.must(s.Read(s.ctx, server.ObjectPath("router", t.name), &r))
		return slices.Contains(r.UpstreamRoutes, struct{ Destination string }{prefix})
	}
	warnings := route(red, hop, false)
	gatewayMAC := s.fromOutside(red.snat).to.mac
	in, out := s.ext.udpTo(endpoint{gatewayMAC, behind}), hop.udpAs(endpoint{hop.mac, behind}, endpoint{red.mac, outside})
	expectClosed := func(when string) {
		s.t.Helper()
		s.expectDrop("in "+when, in, hop)
		s.expectDrop("out "+when, out, s.ext)
		if upstream(red) {
			s.t.Errorf("the prefix is in upstreamRoutes %s", when)
		}
	}
	s.expectWarning("a route without a way out", warnings, "the route lacks routeExternal")
	expectClosed("before the owner opts in")

	s.expectNoWarning("a routed prefix", route(red, hop, true))
	if !upstream(red) {
		s.t.Fatal("the prefix is not in upstreamRoutes")
	}
	s.expectConnection(s.ext, behind, hop, s.ext.ip)
	s.expectDelivery("out", out, hosts{s.ext}, nil)
	s.expectDelivery("in", s.ext.udpTo(endpoint{gatewayMAC, vm.ip}), hosts{vm}, nil)
	s.expectDrop("in with a source in the prefix", s.ext.udpAs(endpoint{s.ext.mac, behind}, endpoint{gatewayMAC, vm.ip}), vm)

	s.expectWarning("a prefix that is taken", route(blue, rival, true), prefix+" is not routed")
	s.expectDrop("out from another tenant", rival.udpAs(endpoint{rival.mac, behind}, endpoint{blue.mac, outside}), s.ext)
	s.expectDelivery("in while another tenant waits", in, hosts{hop}, hosts{rival})

	var external object
	path := server.ObjectPath("network", "external")
	s.must(s.Read(s.ctx, path, &external))
	external["routedPrefixes"] = []string{red.first.prefix(), red.second.prefix()}
	s.write(http.MethodPut, path, external)
	s.settle()
	expectClosed("without a grant")
	s.expectWarning("a prefix without a grant", route(red, hop, true), "routedPrefixes")
	external["routedPrefixes"] = []string{}
	s.write(http.MethodPut, path, external)
	s.settle()

	route(red, hop, false)
	s.expectDelivery("in for the tenant that has waited", in, hosts{rival}, hosts{hop})
	s.must(probe.Ping(s.within(timeout), vm.NS, behind))
}
