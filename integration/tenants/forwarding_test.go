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
	"kvnet/integration/internal/testsite"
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
			s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
			s.setIPv4Option(s.Upstream.NS, "icmp_ratemask", "0")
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
					for i, l := range drawn(s, layouts) {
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
func (s *site) addForward(t *testsite.Tenant, n *testsite.Network, last int, at netip.AddrPort, member *host) forward {
	s.T.Helper()
	name, members := s.NewName("lb"), []netip.Addr{}
	if member != nil {
		members = append(members, member.Addr)
	}
	f := forward{id: s.NewName("fip"), at: at, member: member, balancer: object{
		"name": name, "vip": n.Address(last), "networkId": n.ID, "members": members, "rules": []object{
			{"protocol": "TCP", "portRangeMin": at.Port(), "portRangeMax": at.Port(), "targetPort": testsite.TCPPort},
			{"protocol": "UDP", "portRangeMin": at.Port(), "portRangeMax": at.Port(), "targetPort": testsite.UDPPort},
		},
	}}
	s.Add("loadbalancer", name, f.balancer)
	f.warnings = s.shareAddress(f.id, t.Router, at.Addr(), n.Address(last))
	return f
}

func (s *site) shareAddress(id string, r *testsite.Router, address, vip netip.Addr) (warnings []string) {
	s.T.Helper()
	return s.Add("floating-ip", id, object{
		"id": id, "routerName": r.Name, "networkName": "external", "floatingIp": address, "fixedIp": vip, "shareAddress": true,
	})
}

func (s *site) addServer(n *testsite.Network, worker string, last int) *host {
	s.T.Helper()
	vm := s.AddVM("server", n, worker, last)
	harness.ServeUDP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, testsite.UDPPort))
	return vm
}

// expectForwarded checks that a client reaches the member by TCP and UDP, which must see it as source.
func (s *site) expectForwarded(client *host, f forward, source netip.Addr) {
	s.T.Helper()
	before := len(f.member.Service.Peers())
	seen, err := probe.AskTCP(s.Within(timeout), client.NS, 0, f.at)
	if err != nil || seen.Addr() != source || !slices.Contains(f.member.Service.Peers()[before:], seen) {
		s.T.Errorf("TCP from %s to %s: seen as %s, error %v; want %s at %s", client.Name, f.at, seen, err, source, f.member.Name)
	}
	if err := probe.AskUDP(s.Within(timeout), client.NS, 0, f.at); err != nil {
		s.T.Errorf("UDP from %s to %s: %v", client.Name, f.at, err)
	}
}

// forwardingTenant forwards two ports of its SNAT address, and the same two of another address, each to a VM of its own.
type forwardingTenant struct {
	*testsite.Tenant
	client   *host
	forwards []forward
}

func (s *site) addForwardingTenant(name string, l layoutPair) forwardingTenant {
	s.T.Helper()
	t := forwardingTenant{Tenant: s.addMixedTenant(name, l)}
	t.client = s.AddVM("client", t.First, w1, 11, testsite.InGroups(testsite.EgressOnly))
	for i, address := range []netip.Addr{t.SNAT, s.NewExternalIP()} {
		for j, worker := range []string{w1, w2} {
			f := s.addForward(t.Tenant, t.Second, 200+2*i+j, netip.AddrPortFrom(address, uint16(2221+j)), s.addServer(t.Second, worker, 21+2*i+j))
			s.ExpectNoWarning("the floating IP for "+f.at.String(), f.warnings)
			t.forwards = append(t.forwards, f)
		}
	}
	return t
}

func forwardedPorts(s *site, l layoutPair) {
	red, blue := s.addForwardingTenant("red", l), s.addForwardingTenant("blue", l)
	empty := s.addForward(red.Tenant, red.Second, 210, netip.AddrPortFrom(red.SNAT, 2230), nil)
	public := s.AddVM("public", red.First, w2, 12)
	floating, machine := s.floatingIPOf(red.Tenant, public), s.addExternalMachine()
	s.Settle()

	for _, pair := range [][2]forwardingTenant{{red, blue}, {blue, red}} {
		own, other := pair[0], pair[1]
		for _, f := range own.forwards {
			s.expectForwarded(machine, f, machine.Addr)
			s.expectForwarded(own.client, f, own.SNAT)
			s.expectForwarded(f.member, f, own.SNAT)
			s.expectForwarded(other.client, f, other.SNAT)
			s.ExpectSNAT(f.member, own.Router)
		}
		s.ExpectSNAT(own.client, own.Router)
		s.NoError(probe.Ping(s.Within(timeout), own.client.NS, internetIP))
		s.ExpectConnection(own.client, floating, public, own.SNAT)
	}

	a, b := red.forwards[0], red.forwards[1]
	everybody := hosts{a.member, b.member, red.client, blue.forwards[0].member, blue.forwards[1].member, blue.client}
	d := s.fromOutside(red.SNAT)
	s.ExpectDrop("to a port that is not forwarded", d.Send, everybody...)
	s.ExpectNoConnection(machine, red.SNAT)
	s.ExpectNoConnection(machine, red.forwards[2].at.Addr())
	d.DstPort = a.at.Port()
	s.ExpectDelivery("to a forwarded port", d.Send, everybody[:1], everybody[1:])
	if _, err := probe.AskTCP(s.Within(timeout), machine.NS, 0, empty.at); !errors.Is(err, syscall.ECONNREFUSED) {
		s.T.Errorf("to a port without members: %v, want a refusal", err)
	}

	s.Delete("floating-ip", a.id)
	s.Settle()
	s.ExpectDrop("to a port that is forwarded no more", d.Send, everybody...)
	s.expectForwarded(machine, b, machine.Addr)
	s.ExpectSNAT(red.client, red.Router)
}

// snatAvoidsForwardedPorts forwards all ports that conntrack would pick by itself, but for those that SNAT keeps in reserve.
func snatAvoidsForwardedPorts(s *site, l layoutPair) {
	const firstFree, lastFree, forwarded = 30000, 31999, 2222
	red := s.addMixedTenant("red", l)
	clients := hosts{s.AddVM("a", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly)), s.AddVM("b", red.First, w2, 12, testsite.InGroups(testsite.EgressOnly))}
	member, name, vip := s.addServer(red.Second, w2, 21), s.NewName("lb"), red.Second.Address(200)
	var rules []object
	for _, protocol := range []string{"TCP", "UDP"} {
		rules = append(rules, object{"protocol": protocol, "portRangeMin": 1024, "portRangeMax": firstFree - 1},
			object{"protocol": protocol, "portRangeMin": lastFree + 1, "portRangeMax": 65535})
	}
	s.Add("loadbalancer", name, object{"name": name, "vip": vip, "networkId": red.Second.ID, "members": []netip.Addr{member.Addr}, "rules": rules})
	s.ExpectNoWarning("the floating IP", s.shareAddress(s.NewName("fip"), red.Router, red.SNAT, vip))
	s.Settle()

	remote := s.openUDP(s.Upstream, testsite.UDPPort)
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
			s.T.Helper()
			if p := seen.Port(); seen.Addr() != red.SNAT || p < firstFree || p > lastFree || (p == c.port) != c.kept {
				s.T.Errorf("%s from %s, %d, leaves from %s", protocol, c.what, c.port, seen)
			}
		}
		check("TCP", s.openFrom(c.client, c.port, s.Upstream.Addr).Seen)
		local := s.openUDP(c.client, c.port)
		seen := s.expectDatagram("from "+c.what, local, netip.AddrPortFrom(s.Upstream.Addr, testsite.UDPPort), remote, []byte("request"))
		check("UDP", seen)
		s.expectDatagram("to "+c.what, remote, seen, local, []byte("response"))
		if again := s.expectDatagram("again from "+c.what, local, netip.AddrPortFrom(s.Upstream.Addr, testsite.UDPPort), remote, make([]byte, 2000)); again != seen {
			s.T.Errorf("UDP from %s leaves from %s, and then from %s", c.what, seen, again)
		}
	}
	large := s.expectDatagram("fragments from a forwarded port", s.openUDP(clients[1], forwarded), netip.AddrPortFrom(s.Upstream.Addr, testsite.UDPPort), remote, make([]byte, 2001))
	if large.Port() < firstFree || large.Port() > lastFree {
		s.T.Errorf("fragments from a forwarded port leave from %s", large)
	}
	if err := probe.AskUDPAtLength(s.Within(timeout), s.Upstream.NS, netip.AddrPortFrom(red.SNAT, testsite.UDPPort), 5, 2000); err != nil {
		s.T.Errorf("to a forwarded port: %v", err)
	}

	if !ovs.InKernel() {
		return // the TFTP helper in userspace expects data at the VM's port, also if SNAT has chosen another
	}
	client, listener := s.openUDP(clients[0], forwarded+1), s.openUDP(s.Upstream, tftpPort)
	seen := s.expectDatagram("TFTP request", client, netip.AddrPortFrom(s.Upstream.Addr, tftpPort), listener, []byte("\x00\x01file\x00octet\x00"))
	transfer := s.openUDP(s.Upstream, 0)
	source := s.expectDatagram("TFTP data", transfer, seen, client, []byte{0, 3, 0, 1})
	if from := s.expectDatagram("TFTP acknowledgement", client, source, transfer, []byte{0, 4, 0, 1}); from != seen {
		s.T.Errorf("TFTP: the request came from %s, the acknowledgement from %s", seen, from)
	}
}

func errorsOnSharedAddress(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	client := s.AddVM("client", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly))
	f := s.addForward(red, red.Second, 200, netip.AddrPortFrom(red.SNAT, 2222), s.AddVM("member", red.Second, w2, 21))
	remote, hop := s.addRemoteHost()
	s.Settle()

	// Both need "fragmentation needed" from the hop.
	large := strings.Repeat("0123456789", 6000)
	if err := s.hold(remote, 0, f.at).Echo(large, timeout); err != nil {
		s.T.Errorf("download from the forwarded port: %v", err)
	}
	if err := s.openFrom(client, 0, remote.Addr).Echo(large, timeout); err != nil {
		s.T.Errorf("upload through SNAT: %v", err)
	}
	s.expectICMPError("traceroute through SNAT", s.NewDatagram(client, endpoint{MAC: red.MAC, IP: remote.Addr}).WithTTL(3), ttlExceededAt(hop))
	closed := s.fromOutside(red.SNAT)
	closed.DstPort = f.at.Port()
	s.expectICMPError("to a closed port of the member", closed, portUnreachableAt(red.SNAT))

	harness.ServeUDP(s.T, f.member.NS, netip.AddrPortFrom(f.member.Addr, testsite.UDPPort))
	echo := harness.ServeUDP(s.T, s.Upstream.NS, netip.AddrPortFrom(internetIP, testsite.UDPPort)).Address
	for _, path := range []struct {
		from *host
		to   netip.AddrPort
	}{{s.Upstream, f.at}, {client, f.at}, {client, echo}, {f.member, echo}} {
		if err := probe.AskUDPAtLength(s.Within(timeout), path.from.NS, path.to, 5, 2000); err != nil {
			s.T.Errorf("fragments from %s to %s: %v", path.from.Name, path.to, err)
		}
	}
}

func forwardingConflicts(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	first, second, stranger := s.addServer(red.First, w1, 21), s.addServer(red.First, w2, 22), s.addServer(blue.First, w2, 21)
	s = &site{s.WithConflicts(), s.serials}
	for i, address := range []netip.Addr{red.SNAT, s.NewExternalIP()} {
		at := netip.AddrPortFrom(address, 2222)
		older, newer := s.addForward(red, red.First, 200+2*i, at, first), s.addForward(red, red.First, 201+2*i, at, second)
		s.ExpectWarning("the newer floating IP", newer.warnings, fmt.Sprintf("TCP port 2222 of %s, which the older floating IP %s forwards", address, older.id))
		foreign := s.addForward(blue, blue.First, 200+i, netip.AddrPortFrom(address, 2223), stranger)
		s.ExpectWarning("another router's floating IP", foreign.warnings, "no effect")
		s.Settle()
		s.expectForwarded(s.Upstream, older, s.Upstream.Addr)
		d := s.fromOutside(address)
		d.DstPort = foreign.at.Port()
		s.ExpectDrop("to another router's port", d.Send, first, second, stranger)

		s.Delete("floating-ip", foreign.id)
		s.Delete("floating-ip", older.id)
		s.Settle()
		s.expectForwarded(s.Upstream, newer, s.Upstream.Addr)
		if address != red.SNAT {
			taking := blue.Body()
			taking["external"] = object{"network": "external", "ip": address}
			if r := s.Request(http.MethodPut, server.ObjectPath("router", blue.Name), taking); r.Status != http.StatusConflict || !strings.Contains(r.Body, newer.id) {
				s.T.Errorf("a router that takes the address: %d %s", r.Status, r.Body)
			}
		}
	}
}

func changedSNATAddress(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	vm, bystander := s.AddVM("client", red.First, w1, 11), s.AddVM("client", blue.First, w1, 11)
	s.Settle()
	local, remote, to := s.openUDP(vm, 0), s.openUDP(s.Upstream, testsite.UDPPort), netip.AddrPortFrom(s.Upstream.Addr, testsite.UDPPort)
	s.expectDatagram("before the change", local, to, remote, s.NewToken())
	idle := s.openUDP(bystander, 0)
	other := s.expectDatagram("of another router", idle, to, remote, s.NewToken())

	address := s.NewExternalIP()
	s.Update("router", red.Name, testbed.RouterBody(red.Name, red.MAC.String(), "external", address.String(), red.First.ID, red.Second.ID))
	s.Eventually("the flow works with the new address", func() error {
		seen, response := s.expectDatagram("after the change", local, to, remote, s.NewToken()), s.NewToken()
		if seen.Addr() != address {
			return fmt.Errorf("it leaves from %s", seen)
		}
		_, err := remote.WriteToUDPAddrPort(response, seen)
		s.NoError(err)
		if s.SendMarkers(); len(vm.Received(response)) == 0 {
			return errors.New("the response does not arrive")
		}
		return nil
	})
	s.expectDatagram("a response to the other router", remote, other, idle, s.NewToken())
}

func forwardingFailover(s *site, l layoutPair, standby string) {
	red, blue := s.addForwardingTenant("red", l), s.addForwardingTenant("blue", l)
	machine := s.addExternalMachine()
	s.Settle()
	active := s.gatewayOf(red.Router)
	held := map[string]*probe.Connection{}
	for _, t := range []forwardingTenant{red, blue} {
		held["SNAT of "+t.Name] = s.openFrom(t.client, 0, internetIP)
		held["SNAT of "+t.Name+" from a forwarded port"] = s.openFrom(t.client, t.forwards[0].at.Port(), internetIP)
		for _, f := range t.forwards {
			held["from outside to "+f.at.String()] = s.hold(machine, 0, f.at)
			held["from inside to "+f.at.String()] = s.hold(t.client, 0, f.at)
		}
	}
	s.Settle() // the leader stores the remapped ports

	for _, move := range [][2]string{{active, standby}, {standby, active}} {
		s.Send(http.MethodPost, "/kvnet/v1/gateways/"+move[1]+"/undrain", nil)
		s.drain(move[0])
		s.expectGateway(red.Router, move[1])
		s.expectGateway(blue.Router, move[1])
		s.Settle()
		for name, c := range held {
			if err := c.Echo("on "+move[1], timeout); err != nil {
				s.T.Errorf("on %s, the connection %s: %v", move[1], name, err)
			}
		}
		for _, f := range slices.Concat(red.forwards, blue.forwards) {
			s.expectForwarded(machine, f, machine.Addr)
		}
	}
}
