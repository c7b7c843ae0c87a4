package tenants

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gopacket/gopacket/layers"
	"github.com/mdlayher/ndp"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// TestChangedAdvertisements changes dual-stack networks under running guests. The short suite runs the first layout of
// the cases that are marked short.
func TestChangedAdvertisements(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	both := []layout{vxlan, vlan}
	s := newSite(t, "--dhcp-renew-time=10s").overIPv6()
	for _, c := range []struct {
		name    string
		test    func(*site, layout)
		short   bool
		layouts []layout
	}{
		{"a router comes and goes", routerComesAndGoes, long, both},
		{"a new prefix replaces the old", prefixIsReplaced, short, both},
		{"the old prefix goes to another network", prefixMoves, long, both},
		{"cidr6 is removed", cidr6IsRemoved, long, []layout{vxlan, geneveBrInt, vlan}},
		{"DNS servers and routes are replaced", optionsAreReplaced, long, both},
		{"the gateway address changes", gatewayAddressChanges, long, both},
		{"the LAN's router takes over", lanTakesOver, long, []layout{flat}},
		{"real clients follow the mode", clientsFollowMode, long, []layout{vxlan}},
		{"real clients lose their leases", clientsLoseLeases, long, []layout{vxlan}},
		{"the LAN's router reaches a random link-local address", lanReachesRandomAddress, long, []layout{flat}},
		{"no route", noRouteIsReported, short, both},
		{"no route is metered", noRouteIsMetered, long, []layout{vxlan}},
		{"only named DNS servers", onlyNamedDNSServers, short, []layout{vxlan}},
		{"no prefix is delegated", noPrefixIsDelegated, long, []layout{vxlan}},
		{"a new leader goes on withdrawing", newLeaderWithdraws, long, []layout{vxlan}},
	} {
		s.run(c.name, c.short, func(s *site) {
			for i, l := range c.layouts {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
			}
		})
	}
}

const uniqueLocal1, uniqueLocal2 = "fd00:0:0:1::/64", "fd00:0:0:2::/64"

// withSLAAC are the fields of a network with a prefix and the default gateway.
func withSLAAC(cidr6 string) object {
	return object{"ipv6Mode": model.ModeSLAAC, "cidr6": cidr6, "gatewayIp6": nil}
}

func (s *site) rewriteNetwork(n *network, fields object) []string {
	s.t.Helper()
	maps.Copy(n.body, fields)
	return s.write(http.MethodPut, server.ObjectPath("network", n.id), n.body)
}

// routerAdvertisements returns those that a host has received.
func (h *host) routerAdvertisements() (all []*ndp.RouterAdvertisement) {
	for _, f := range h.capture.Frames() {
		if ip, ok := f.Packet().NetworkLayer().(*layers.IPv6); ok && ip.NextHeader == layers.IPProtocolICMPv6 {
			m, _ := ndp.ParseMessage(ip.Payload)
			if a, ok := m.(*ndp.RouterAdvertisement); ok {
				all = append(all, a)
			}
		}
	}
	return all
}

// expectAdvertisements waits until a host has received some number of router advertisements.
func (s *site) expectAdvertisements(h *host, count int) {
	s.t.Helper()
	harness.Eventually(s.t, 4*timeout, fmt.Sprint(count, " router advertisements to ", h.name), func() error {
		if got := len(h.routerAdvertisements()); got < count {
			return fmt.Errorf("got %d", got)
		}
		return nil
	})
}

// addSLAACGuest adds a VM whose kernel configures it. The repeats of its first advertisement are over and its
// solicitation is answered, so that none of them carries a later change.
func (s *site) addSLAACGuest(n *network, worker string, last int) *host {
	s.t.Helper()
	vm := s.addVM("guest", n, worker, last, unconfigured)
	s.settle()
	s.expectAdvertisements(vm, 3)
	unsolicited := len(vm.routerAdvertisements())
	s.setIPv6Option(vm, "conf/eth0/accept_ra", "1")
	s.setIPv6Option(vm, "conf/eth0/accept_ra_rt_info_max_plen", "128")
	s.setIPv6Option(vm, "conf/eth0/addr_gen_mode", "0") // with its link-local address, it solicits a router
	s.expectAdvertisements(vm, unsolicited+1)
	return s.servingIPv6(vm, s.expectSLAAC(vm, n))
}

// expectSLAAC waits until a guest prefers only its address in the network's present prefix, and returns that.
func (s *site) expectSLAAC(vm *host, n *network) netip.Addr {
	s.t.Helper()
	ip := model.WithMAC(netip.MustParsePrefix(fmt.Sprint(n.body["cidr6"])), model.MAC(vm.mac))
	s.expectPreferred(vm, ip)
	return ip
}

// expectPreferred waits until a guest prefers exactly these global addresses.
func (s *site) expectPreferred(vm *host, want ...netip.Addr) {
	s.t.Helper()
	harness.Eventually(s.t, 2*timeout, fmt.Sprint(vm.name, " prefers ", want), func() error {
		got := s.output(vm, "ip", "-6", "addr", "show", "scope", "global", "-tentative", "-deprecated")
		if strings.Count(got, "inet6") != len(want) || slices.ContainsFunc(want, func(ip netip.Addr) bool { return !strings.Contains(got, ip.String()+"/") }) {
			return errors.New(got)
		}
		return nil
	})
}

// expectRoutes6 waits until a guest has exactly these IPv6 routes beyond its link-local one. They are written as
// "DESTINATION" or "DESTINATION via ADDRESS".
func (s *site) expectRoutes6(vm *host, want ...string) {
	s.t.Helper()
	slices.Sort(want)
	s.eventually(fmt.Sprintf("%s has the routes %q", vm.name, want), func() error {
		var got []string
		for line := range strings.Lines(s.output(vm, "ip", "-6", "route")) {
			if route, _, _ := strings.Cut(line, " dev "); route != model.LinkLocal.String() {
				got = append(got, route)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

func viaGateway(destination string, gateway4 netip.Addr) string {
	return destination + " via " + model.WithIPv4(model.LinkLocal, gateway4).String()
}

func (n *network) defaultRoute6() string { return viaGateway("default", n.address4(1)) }

func routerComesAndGoes(s *site, l layout) {
	n, other := s.addNetwork("red", l, firstSubnet, withSLAAC(uniqueLocal1)), s.addNetwork("red", l, secondSubnet)
	peer, vm := s.addVM("peer", other, w2, 21), s.addSLAACGuest(n, w1, 11)
	s.expectRoutes6(vm, uniqueLocal1)
	r := s.addRouter("red", s.newMAC(), n, other)
	s.expectRoutes6(vm, uniqueLocal1, n.defaultRoute6())
	s.expectReach(vm, peer)
	s.write(http.MethodDelete, server.ObjectPath("router", r.name), nil)
	s.expectRoutes6(vm, uniqueLocal1)
}

// addRenumberedTenant has a SLAAC guest in its first network. Both networks have unique local prefixes.
func (s *site) addRenumberedTenant(l layout) (red *tenant, vm *host) {
	s.t.Helper()
	first := s.addNetwork("red", l, firstSubnet, withSLAAC(uniqueLocal1))
	second := s.addNetwork("red", l, secondSubnet, withSLAAC(uniqueLocal2))
	return &tenant{s.addRouter("red", s.newMAC(), first, second), first, second}, s.addSLAACGuest(first, w1, 11)
}

func prefixIsReplaced(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	peer := s.addSLAACGuest(red.second, w2, 21)
	s.expectWarning("a new prefix", s.rewriteNetwork(red.first, object{"cidr6": red.first.prefix()}), "tells running guests")
	s.expectConnection(vm, peer.ip, peer, s.expectSLAAC(vm, red.first))
	s.expectRoutes6(vm, red.first.prefix(), red.first.defaultRoute6())

	s.rewriteNetwork(red.first, object{"cidr6": uniqueLocal1})
	s.expectConnection(vm, peer.ip, peer, s.expectSLAAC(vm, red.first))
	s.expectRoutes6(vm, uniqueLocal1, red.first.defaultRoute6())
}

func prefixMoves(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	s.rewriteNetwork(red.first, object{"cidr6": red.first.prefix()})
	s.rewriteNetwork(red.second, object{"cidr6": uniqueLocal1})
	peer := s.addSLAACGuest(red.second, w2, 21)
	s.expectConnection(vm, peer.ip, peer, model.WithMAC(netip.MustParsePrefix(red.first.prefix()), model.MAC(vm.mac)))
}

func cidr6IsRemoved(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	s.rewriteNetwork(red.first, object{"cidr6": nil, "ipv6Mode": nil})
	s.expectRoutes6(vm)
	s.expectPreferred(vm)
}

func optionsAreReplaced(s *site, l layout) {
	const onLink, routed, added = "2001:db8:71::/48", "2001:db8:72::/48", "2001:db8:73::/48"
	gateway := netip.MustParsePrefix(uniqueLocal1).Addr().Next()
	n := s.addNetwork("red", l, firstSubnet, withSLAAC(uniqueLocal1), object{
		"dnses": []string{firstDNS6}, "hostRoutes": []object{{"destination": onLink}, {"destination": routed, "nexthop": gateway}},
	})
	s.addRouter("red", s.newMAC(), n)
	vm := s.addSLAACGuest(n, w1, 11)
	s.expectRoutes6(vm, uniqueLocal1, n.defaultRoute6(), onLink, viaGateway(routed, n.address4(1)))
	s.rewriteNetwork(n, object{
		"dnses": []string{secondDNS6}, "hostRoutes": []object{{"destination": added, "nexthop": gateway}}, "defaultRoute": false,
	})
	s.eventually("the new DNS server holds, and the old one is withdrawn", func() error {
		all, holds := vm.routerAdvertisements(), map[string]bool{}
		for _, o := range all[len(all)-1].Options {
			if dns, ok := o.(*ndp.RecursiveDNSServer); ok {
				holds[fmt.Sprint(dns.Servers)] = dns.Lifetime > 0
			}
		}
		if !maps.Equal(holds, map[string]bool{"[" + firstDNS6 + "]": false, "[" + secondDNS6 + "]": true}) {
			return fmt.Errorf("got %v", holds)
		}
		return nil
	})
	s.expectRoutes6(vm, uniqueLocal1, viaGateway(added, n.address4(1)))
}

// gatewayAddressChanges changes the IPv4 gateway, from which the router's link-local address follows.
func gatewayAddressChanges(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	peer, gateway := s.addSLAACGuest(red.second, w2, 21), red.first.address4(254)
	s.rewriteNetwork(red.first, object{"gatewayIp": gateway})
	s.expectRoutes6(vm, uniqueLocal1, viaGateway("default", gateway))
	s.expectReach(vm, peer)
}

// lanTakesOver keeps the prefix, so only kvnet's router goes.
func lanTakesOver(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet, withSLAAC(uniqueLocal1))
	s.addRouter("red", s.newMAC(), n)
	vm := s.addSLAACGuest(n, w1, 11)
	s.expectRoutes6(vm, uniqueLocal1, n.defaultRoute6())
	s.rewriteNetwork(n, object{"ipv6Mode": model.ModeExternal})
	s.expectRoutes6(vm, uniqueLocal1)
	s.expectPreferred(vm, vm.ip)
}

// newLeaderWithdraws has a guest that misses all that the first leader says.
func newLeaderWithdraws(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	peer := s.addSLAACGuest(red.second, w2, 21)
	s.setIPv6Option(vm, "conf/eth0/accept_ra", "0")
	s.rewriteNetwork(red.first, object{"cidr6": red.first.prefix()})
	s.settle()
	s.must(s.Kill())
	s.output(peer, "ping", "-c1", "-w30", netip.MustParsePrefix(uniqueLocal2).Addr().Next().String())
	s.must(s.Start(s.ctx))
	s.client.CloseIdleConnections()
	s.WaitHealthy(s.ctx)
	s.settle()
	s.setIPv6Option(vm, "conf/eth0/accept_ra", "1")
	routers := endpoint{net.HardwareAddr{0x33, 0x33, 0, 0, 0, 2}, netip.IPv6LinkLocalAllRouters()}
	s.must(vm.icmp6(message6{endpoint{vm.mac, vm.linkLocal()}, routers, layers.ICMPv6TypeRouterSolicitation, make([]byte, 4)})(nil))
	s.expectConnection(vm, peer.ip, peer, s.expectSLAAC(vm, red.first))
	s.expectRoutes6(vm, red.first.prefix(), red.first.defaultRoute6())
}

// clientsFollowMode changes the prefix, and then from SLAAC to DHCPv6. dhclient does not read advertisements.
func clientsFollowMode(s *site, l layout) {
	red := s.addClientTenant(layoutPair{l, l}, model.ModeSLAAC)
	clients := s.addClients(red, startDhcpcd, startNetworkd)
	s.rewriteNetwork(red.first, withSLAAC(uniqueLocal1))
	names := []string{"dhcpcd", "networkd"}
	for i, c := range clients {
		s.run("a new prefix for "+names[i], true, func(s *site) {
			s.expectSLAAC(c.host, red.first)
			if names[i] != "dhcpcd" { // 9.4 keeps the on-link route of a withdrawn prefix
				s.expectRoutes6(c.host, uniqueLocal1, red.first.defaultRoute6())
			}
		})
	}
	s.rewriteNetwork(red.first, object{"ipv6Mode": model.ModeDHCPv6})
	for i, c := range clients {
		s.run("DHCPv6 for "+names[i], true, func(s *site) {
			s.expectPreferred(c.host, model.WithIPv4(netip.MustParsePrefix(uniqueLocal1), red.first.address4(12+i)))
		})
	}
}

// clientsLoseLeases leaves out systemd-networkd 252, which ignores a response whose only address has ended.
func clientsLoseLeases(s *site, l layout) {
	for name, change := range map[string]object{"SLAAC": {"ipv6Mode": model.ModeSLAAC}, "no cidr6": {"cidr6": nil, "gatewayIp6": nil, "ipv6Mode": nil}} {
		s.run(name, true, func(s *site) {
			red := s.addClientTenant(layoutPair{l, l}, model.ModeDHCPv6)
			clients := s.addClients(red, startDhclient, startDhcpcd)
			s.expectWarning(name, s.rewriteNetwork(red.first, change), "renew the leases")
			for i, client := range []string{"dhclient", "dhcpcd"} {
				s.run(client, true, func(s *site) { s.expectAddressGone(clients[i].host) })
			}
		})
	}
}

func (s *site) expectAddressGone(vm *host) {
	s.t.Helper()
	harness.Eventually(s.t, 2*timeout, vm.name+" drops "+vm.ip.String(), func() error {
		if got := s.output(vm, "ip", "-6", "addr", "show"); strings.Contains(got, vm.ip.String()+"/") {
			return errors.New(got)
		}
		return nil
	})
}

// lanReachesRandomAddress has radvd, which responds by unicast, and a guest whose link comes up after radvd's first
// three advertisements. The next would take 20 minutes.
func lanReachesRandomAddress(s *site, l layout) {
	n := s.addNetwork("lan", l, firstSubnet)
	router, witness := s.addMachine("router", lab.SegmentProvider, n.address4(1)), s.addMachine("witness", lab.SegmentProvider, n.address4(2))
	s.setIPv6Option(router, "conf/all/forwarding", "1")
	config := s.writeFile(router.name+".conf", "interface eth0 { AdvSendAdvert on; MinRtrAdvInterval 1200; MaxRtrAdvInterval 1800; };\n")
	s.startDaemon(router, "radvd", "--nodaemon", "--logmethod", "stderr", "--config", config, "--pidfile", config+".pid")
	vm := s.addVM("guest", n, w1, 11, unconfigured, inGroups(egressOnly))
	s.settle()
	s.must(vm.Batch(s.ctx, "link set eth0 down\nlink set eth0 addrgenmode random\n"))
	s.expectAdvertisements(witness, 3)
	s.setIPv6Option(vm, "conf/eth0/accept_ra", "1")
	s.ip(vm, "link", "set", "eth0", "up")
	s.expectRoutes6(vm, n.prefix(), "default via "+router.linkLocal().String())
}
