package tenants

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// TestPortForwarding runs each case on a dedicated gateway and on a combined node. The short suite runs the first
// layout on the dedicated gateway.
func TestPortForwarding(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	layouts := []layoutPair{{vxlanOnBrInt, vxlan}, {vlan, vlan}}
	for _, nodes := range []struct {
		name    string
		hosts   lab.BareConfig
		standby string
	}{
		{"dedicated gateways", lab.BareConfig{Gateways: 2, Workers: 2}, lab.GatewayName(2)},
		{"combined nodes", lab.BareConfig{Workers: 2, Combined: 2}, w2},
	} {
		t.Run(nodes.name, func(t *testing.T) {
			harness.LongUnless(t, nodes.hosts.Combined == 0)
			s := newSiteOf(t, nodes.hosts)
			s.setIPv4Option(s.ext.NS, "ip_forward", "0")
			s.setIPv4Option(s.ext.NS, "icmp_ratemask", "0")
			s.drain(nodes.standby)
			for _, c := range []struct {
				name  string
				test  func(*site, layoutPair)
				short bool
			}{
				{"ports of one address lead to different VMs", forwardedPorts, short},
				{"SNAT picks no forwarded port", snatAvoidsForwardedPorts, short},
				{"errors and fragments reach both SNAT and members", errorsOnSharedAddress, long},
				{"the older floating IP keeps a port", forwardingConflicts, long},
				{"a flow gets the new SNAT address", changedSNATAddress, short},
				{"connections survive a failover", func(s *site, l layoutPair) { forwardingFailover(s, l, nodes.standby) }, long},
			} {
				s.run(c.name, c.short, func(s *site) {
					for i, l := range layouts {
						s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
					}
				})
			}
		})
	}
}

// forward is a load balancer that forwards a TCP and UDP port of a shared address to tcpPort and udpPort.
type forward struct {
	id       string // of the floating IP
	at       netip.AddrPort
	member   *host
	balancer object
	warnings []string
}

// addForward creates a forward whose VIP ends in last. member may be nil.
func (s *site) addForward(t *tenant, n *network, last int, at netip.AddrPort, member *host) forward {
	s.t.Helper()
	name, members := s.newName("lb"), []netip.Addr{}
	if member != nil {
		members = append(members, member.ip)
	}
	f := forward{id: s.newName("fip"), at: at, member: member, balancer: object{
		"name": name, "vip": n.address(last), "networkId": n.id, "members": members, "rules": []object{
			{"protocol": "TCP", "portRangeMin": at.Port(), "portRangeMax": at.Port(), "targetPort": tcpPort},
			{"protocol": "UDP", "portRangeMin": at.Port(), "portRangeMax": at.Port(), "targetPort": udpPort},
		},
	}}
	s.create("loadbalancer", name, f.balancer)
	f.warnings = s.shareAddress(f.id, t.router, at.Addr(), n.address(last))
	return f
}

func (s *site) shareAddress(id string, r *router, address, vip netip.Addr) (warnings []string) {
	s.t.Helper()
	return s.create("floating-ip", id, object{
		"id": id, "routerName": r.name, "networkName": "external", "floatingIp": address, "fixedIp": vip, "shareAddress": true,
	})
}

func (s *site) addServer(n *network, worker string, last int) *host {
	s.t.Helper()
	vm := s.addVM("server", n, worker, last)
	harness.ServeUDP(s.t, vm.NS, netip.AddrPortFrom(vm.ip, udpPort))
	return vm
}

// expectForwarded checks that a client reaches the member by TCP and UDP, which must see it as source.
func (s *site) expectForwarded(client *host, f forward, source netip.Addr) {
	s.t.Helper()
	before := len(f.member.service.Peers())
	seen, err := probe.AskTCP(s.within(timeout), client.NS, 0, f.at)
	if err != nil || seen.Addr() != source || !slices.Contains(f.member.service.Peers()[before:], seen) {
		s.t.Errorf("TCP from %s to %s: seen as %s, error %v; want %s at %s", client.name, f.at, seen, err, source, f.member.name)
	}
	if err := probe.AskUDP(s.within(timeout), client.NS, 0, f.at); err != nil {
		s.t.Errorf("UDP from %s to %s: %v", client.name, f.at, err)
	}
}

// forwardingTenant forwards two ports of its SNAT address, and the same two of another address, each to a VM of its own.
type forwardingTenant struct {
	*tenant
	client   *host
	forwards []forward
}

func (s *site) addForwardingTenant(name string, l layoutPair) forwardingTenant {
	s.t.Helper()
	t := forwardingTenant{tenant: s.addMixedTenant(name, l)}
	t.client = s.addVM("client", t.first, w1, 11, inGroups(egressOnly))
	for i, address := range []netip.Addr{t.snat, s.newExternalIP()} {
		for j, worker := range []string{w1, w2} {
			f := s.addForward(t.tenant, t.second, 200+2*i+j, netip.AddrPortFrom(address, uint16(2221+j)), s.addServer(t.second, worker, 21+2*i+j))
			s.expectNoWarning("the floating IP for "+f.at.String(), f.warnings)
			t.forwards = append(t.forwards, f)
		}
	}
	return t
}

func forwardedPorts(s *site, l layoutPair) {
	red, blue := s.addForwardingTenant("red", l), s.addForwardingTenant("blue", l)
	empty := s.addForward(red.tenant, red.second, 210, netip.AddrPortFrom(red.snat, 2230), nil)
	public := s.addVM("public", red.first, w2, 12)
	floating, machine := s.floatingIPOf(red.tenant, public), s.addExternalMachine()
	s.settle()

	for _, pair := range [][2]forwardingTenant{{red, blue}, {blue, red}} {
		own, other := pair[0], pair[1]
		for _, f := range own.forwards {
			s.expectForwarded(machine, f, machine.ip)
			s.expectForwarded(own.client, f, own.snat)
			s.expectForwarded(f.member, f, own.snat)
			s.expectForwarded(other.client, f, other.snat)
			s.expectSNAT(f.member, own.router)
		}
		s.expectSNAT(own.client, own.router)
		s.must(probe.Ping(s.within(timeout), own.client.NS, internetIP))
		s.expectConnection(own.client, floating, public, own.snat)
	}

	a, b := red.forwards[0], red.forwards[1]
	everybody := hosts{a.member, b.member, red.client, blue.forwards[0].member, blue.forwards[1].member, blue.client}
	d := s.fromOutside(red.snat)
	s.expectDrop("to a port that is not forwarded", d.send, everybody...)
	s.expectNoConnection(machine, red.snat)
	s.expectNoConnection(machine, red.forwards[2].at.Addr())
	d.dstPort = a.at.Port()
	s.expectDelivery("to a forwarded port", d.send, everybody[:1], everybody[1:])
	if _, err := probe.AskTCP(s.within(timeout), machine.NS, 0, empty.at); !errors.Is(err, syscall.ECONNREFUSED) {
		s.t.Errorf("to a port without members: %v, want a refusal", err)
	}

	s.write(http.MethodDelete, server.ObjectPath("floating-ip", a.id), nil)
	s.settle()
	s.expectDrop("to a port that is forwarded no more", d.send, everybody...)
	s.expectForwarded(machine, b, machine.ip)
	s.expectSNAT(red.client, red.router)
}

// snatAvoidsForwardedPorts forwards all ports that conntrack would pick by itself, but for those that SNAT keeps in reserve.
func snatAvoidsForwardedPorts(s *site, l layoutPair) {
	const firstFree, lastFree, forwarded = 30000, 31999, 2222
	red := s.addMixedTenant("red", l)
	clients := hosts{s.addVM("a", red.first, w1, 11, inGroups(egressOnly)), s.addVM("b", red.first, w2, 12, inGroups(egressOnly))}
	member, name, vip := s.addServer(red.second, w2, 21), s.newName("lb"), red.second.address(200)
	var rules []object
	for _, protocol := range []string{"TCP", "UDP"} {
		rules = append(rules, object{"protocol": protocol, "portRangeMin": 1024, "portRangeMax": firstFree - 1},
			object{"protocol": protocol, "portRangeMin": lastFree + 1, "portRangeMax": 65535})
	}
	s.create("loadbalancer", name, object{"name": name, "vip": vip, "networkId": red.second.id, "members": []netip.Addr{member.ip}, "rules": rules})
	s.expectNoWarning("the floating IP", s.shareAddress(s.newName("fip"), red.router, red.snat, vip))
	s.settle()

	remote := s.openUDP(s.ext, udpPort)
	for _, c := range []struct {
		what   string
		client *host
		port   uint16
		kept   bool
	}{
		{"a free port", clients[0], lastFree, true},
		{"a port that another VM has", clients[1], lastFree, false},
		{"a forwarded port", clients[0], forwarded, false},
	} {
		check := func(protocol string, seen netip.AddrPort) {
			s.t.Helper()
			if p := seen.Port(); seen.Addr() != red.snat || p < firstFree || p > lastFree || (p == c.port) != c.kept {
				s.t.Errorf("%s from %s, %d, leaves from %s", protocol, c.what, c.port, seen)
			}
		}
		check("TCP", s.openFrom(c.client, c.port, s.ext.ip).Seen)
		local := s.openUDP(c.client, c.port)
		seen := s.expectDatagram("from "+c.what, local, netip.AddrPortFrom(s.ext.ip, udpPort), remote, []byte("request"))
		check("UDP", seen)
		s.expectDatagram("to "+c.what, remote, seen, local, []byte("response"))
		if again := s.expectDatagram("again from "+c.what, local, netip.AddrPortFrom(s.ext.ip, udpPort), remote, make([]byte, 2000)); again != seen {
			s.t.Errorf("UDP from %s leaves from %s, and then from %s", c.what, seen, again)
		}
	}
	large := s.expectDatagram("fragments from a forwarded port", s.openUDP(clients[1], forwarded), netip.AddrPortFrom(s.ext.ip, udpPort), remote, make([]byte, 2001))
	if large.Port() < firstFree || large.Port() > lastFree {
		s.t.Errorf("fragments from a forwarded port leave from %s", large)
	}
	if err := probe.AskUDPAtLength(s.within(timeout), s.ext.NS, netip.AddrPortFrom(red.snat, udpPort), 5, 2000); err != nil {
		s.t.Errorf("to a forwarded port: %v", err)
	}

	if !ovs.InKernel() {
		return // the TFTP helper in userspace expects data at the VM's port, also if SNAT has chosen another
	}
	client, listener := s.openUDP(clients[0], forwarded+1), s.openUDP(s.ext, tftpPort)
	seen := s.expectDatagram("TFTP request", client, netip.AddrPortFrom(s.ext.ip, tftpPort), listener, []byte("\x00\x01file\x00octet\x00"))
	transfer := s.openUDP(s.ext, 0)
	source := s.expectDatagram("TFTP data", transfer, seen, client, []byte{0, 3, 0, 1})
	if from := s.expectDatagram("TFTP acknowledgement", client, source, transfer, []byte{0, 4, 0, 1}); from != seen {
		s.t.Errorf("TFTP: the request came from %s, the acknowledgement from %s", seen, from)
	}
}

func errorsOnSharedAddress(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	client := s.addVM("client", red.first, w1, 11, inGroups(egressOnly))
	f := s.addForward(red, red.second, 200, netip.AddrPortFrom(red.snat, 2222), s.addVM("member", red.second, w2, 21))
	remote, hop := s.addRemoteHost()
	s.settle()

	// Both need "fragmentation needed" from the hop.
	large := strings.Repeat("0123456789", 6000)
	if err := s.hold(remote, 0, f.at).Echo(large, timeout); err != nil {
		s.t.Errorf("download from the forwarded port: %v", err)
	}
	if err := s.openFrom(client, 0, remote.ip).Echo(large, timeout); err != nil {
		s.t.Errorf("upload through SNAT: %v", err)
	}
	s.expectICMPError("traceroute through SNAT", s.newDatagram(client, endpoint{red.mac, remote.ip}).withTTL(3), ttlExceededAt(hop))
	closed := s.fromOutside(red.snat)
	closed.dstPort = f.at.Port()
	s.expectICMPError("to a closed port of the member", closed, portUnreachableAt(red.snat))

	harness.ServeUDP(s.t, f.member.NS, netip.AddrPortFrom(f.member.ip, udpPort))
	echo := harness.ServeUDP(s.t, s.ext.NS, netip.AddrPortFrom(internetIP, udpPort)).Address
	for _, path := range []struct {
		from *host
		to   netip.AddrPort
	}{{s.ext, f.at}, {client, f.at}, {client, echo}, {f.member, echo}} {
		if err := probe.AskUDPAtLength(s.within(timeout), path.from.NS, path.to, 5, 2000); err != nil {
			s.t.Errorf("fragments from %s to %s: %v", path.from.name, path.to, err)
		}
	}
}

func forwardingConflicts(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	first, second, stranger := s.addServer(red.first, w1, 21), s.addServer(red.first, w2, 22), s.addServer(blue.first, w2, 21)
	for i, address := range []netip.Addr{red.snat, s.newExternalIP()} {
		at := netip.AddrPortFrom(address, 2222)
		older, newer := s.addForward(red, red.first, 200+2*i, at, first), s.addForward(red, red.first, 201+2*i, at, second)
		s.expectWarning("the newer floating IP", newer.warnings, fmt.Sprintf("TCP port 2222 of %s, which the older floating IP %s forwards", address, older.id))
		foreign := s.addForward(blue, blue.first, 200+i, netip.AddrPortFrom(address, 2223), stranger)
		s.expectWarning("another router's floating IP", foreign.warnings, "no effect")
		s.settle()
		s.expectForwarded(s.ext, older, s.ext.ip)
		d := s.fromOutside(address)
		d.dstPort = foreign.at.Port()
		s.expectDrop("to another router's port", d.send, first, second, stranger)

		s.write(http.MethodDelete, server.ObjectPath("floating-ip", foreign.id), nil)
		s.write(http.MethodDelete, server.ObjectPath("floating-ip", older.id), nil)
		s.settle()
		s.expectForwarded(s.ext, newer, s.ext.ip)
		if address != red.snat {
			s.expectWarning("a router that takes the address", s.updateRouter(blue, object{"external": object{"network": "external", "ip": address}}), newer.id)
		}
	}
}

func changedSNATAddress(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	vm, bystander := s.addVM("client", red.first, w1, 11), s.addVM("client", blue.first, w1, 11)
	s.settle()
	local, remote, to := s.openUDP(vm, 0), s.openUDP(s.ext, udpPort), netip.AddrPortFrom(s.ext.ip, udpPort)
	s.expectDatagram("before the change", local, to, remote, s.newToken())
	idle := s.openUDP(bystander, 0)
	other := s.expectDatagram("of another router", idle, to, remote, s.newToken())

	address := s.newExternalIP()
	s.write(http.MethodPut, server.ObjectPath("router", red.name), testbed.RouterBody(red.name, red.mac.String(), "external", address.String(), red.first.id, red.second.id))
	s.eventually("the flow works with the new address", func() error {
		seen, response := s.expectDatagram("after the change", local, to, remote, s.newToken()), s.newToken()
		if seen.Addr() != address {
			return fmt.Errorf("it leaves from %s", seen)
		}
		_, err := remote.WriteToUDPAddrPort(response, seen)
		s.must(err)
		if s.sendMarkers(); len(vm.received(response)) == 0 {
			return errors.New("the response does not arrive")
		}
		return nil
	})
	s.expectDatagram("a response to the other router", remote, other, idle, s.newToken())
}

func forwardingFailover(s *site, l layoutPair, standby string) {
	red, blue := s.addForwardingTenant("red", l), s.addForwardingTenant("blue", l)
	machine := s.addExternalMachine()
	s.settle()
	active := s.gatewayOf(red.router)
	held := map[string]*probe.Connection{}
	for _, t := range []forwardingTenant{red, blue} {
		held["SNAT of "+t.name] = s.openFrom(t.client, 0, internetIP)
		held["SNAT of "+t.name+" from a forwarded port"] = s.openFrom(t.client, t.forwards[0].at.Port(), internetIP)
		for _, f := range t.forwards {
			held["from outside to "+f.at.String()] = s.hold(machine, 0, f.at)
			held["from inside to "+f.at.String()] = s.hold(t.client, 0, f.at)
		}
	}
	s.settle() // the leader stores the remapped ports

	for _, move := range [][2]string{{active, standby}, {standby, active}} {
		s.write(http.MethodPost, "/kvnet/v1/gateways/"+move[1]+"/undrain", nil)
		s.drain(move[0])
		s.expectGateway(red.router, move[1])
		s.expectGateway(blue.router, move[1])
		s.settle()
		for name, c := range held {
			if err := c.Echo("on "+move[1], timeout); err != nil {
				s.t.Errorf("on %s, the connection %s: %v", move[1], name, err)
			}
		}
		for _, f := range slices.Concat(red.forwards, blue.forwards) {
			s.expectForwarded(machine, f, machine.ip)
		}
	}
}
