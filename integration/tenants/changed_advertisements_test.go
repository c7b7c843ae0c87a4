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
	"kvnet/integration/internal/testsite"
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
			for i, l := range drawn(s, c.layouts) {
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

func (s *site) rewriteNetwork(n *testsite.Network, fields object) []string {
	s.T.Helper()
	maps.Copy(n.Body, fields)
	return s.Send(http.MethodPut, server.ObjectPath("network", n.ID), n.Body)
}

// routerAdvertisements returns those that a host has received.
func routerAdvertisements(h *host) (all []*ndp.RouterAdvertisement) {
	for _, f := range h.Capture.Frames() {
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
	s.T.Helper()
	harness.Eventually(s.T, 4*timeout, fmt.Sprint(count, " router advertisements to ", h.Name), func() error {
		if got := len(routerAdvertisements(h)); got < count {
			return fmt.Errorf("got %d", got)
		}
		return nil
	})
}

// addSLAACGuest adds a VM whose kernel configures it. The repeats of its first advertisement are over and its
// solicitation is answered, so that none of them carries a later change.
func (s *site) addSLAACGuest(n *testsite.Network, worker string, last int) *host {
	s.T.Helper()
	vm := s.AddVM("guest", n, worker, last, testsite.Unconfigured)
	s.Settle()
	s.expectAdvertisements(vm, 3)
	unsolicited := len(routerAdvertisements(vm))
	s.SetIPv6Option(vm, "conf/eth0/accept_ra", "1")
	s.SetIPv6Option(vm, "conf/eth0/accept_ra_rt_info_max_plen", "128")
	s.SetIPv6Option(vm, "conf/eth0/addr_gen_mode", "0") // with its link-local address, it solicits a router
	s.expectAdvertisements(vm, unsolicited+1)
	return s.ServingIPv6(vm, s.expectSLAAC(vm, n))
}

// expectSLAAC waits until a guest prefers only its address in the network's present prefix, and returns that.
func (s *site) expectSLAAC(vm *host, n *testsite.Network) netip.Addr {
	s.T.Helper()
	ip := model.WithMAC(netip.MustParsePrefix(fmt.Sprint(n.Body["cidr6"])), model.MAC(vm.MAC))
	s.expectPreferred(vm, ip)
	return ip
}

// expectPreferred waits until a guest prefers exactly these global addresses.
func (s *site) expectPreferred(vm *host, want ...netip.Addr) {
	s.T.Helper()
	harness.Eventually(s.T, 2*timeout, fmt.Sprint(vm.Name, " prefers ", want), func() error {
		got := s.Output(vm, "ip", "-6", "addr", "show", "scope", "global", "-tentative", "-deprecated")
		if strings.Count(got, "inet6") != len(want) || slices.ContainsFunc(want, func(ip netip.Addr) bool { return !strings.Contains(got, ip.String()+"/") }) {
			return errors.New(got)
		}
		return nil
	})
}

// expectRoutes6 waits until a guest has exactly these IPv6 routes beyond its link-local one. They are written as
// "DESTINATION" or "DESTINATION via ADDRESS".
func (s *site) expectRoutes6(vm *host, want ...string) {
	s.T.Helper()
	slices.Sort(want)
	s.Eventually(fmt.Sprintf("%s has the routes %q", vm.Name, want), func() error {
		var got []string
		for line := range strings.Lines(s.Output(vm, "ip", "-6", "route")) {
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

func defaultRoute6(n *testsite.Network) string { return viaGateway("default", n.Address4(1)) }

func routerComesAndGoes(s *site, l layout) {
	n, other := s.AddNetwork("red", l, testsite.FirstSubnet, withSLAAC(uniqueLocal1)), s.AddNetwork("red", l, testsite.SecondSubnet)
	peer, vm := s.AddVM("peer", other, w2, 21), s.addSLAACGuest(n, w1, 11)
	s.expectRoutes6(vm, uniqueLocal1)
	r := s.AddRouter("red", s.NewMAC(), n, other)
	s.expectRoutes6(vm, uniqueLocal1, defaultRoute6(n))
	s.ExpectReach(vm, peer)
	s.Delete("router", r.Name)
	s.expectRoutes6(vm, uniqueLocal1)
}

// addRenumberedTenant has a SLAAC guest in its first network. Both networks have unique local prefixes.
func (s *site) addRenumberedTenant(l layout) (red *testsite.Tenant, vm *host) {
	s.T.Helper()
	first := s.AddNetwork("red", l, testsite.FirstSubnet, withSLAAC(uniqueLocal1))
	second := s.AddNetwork("red", l, testsite.SecondSubnet, withSLAAC(uniqueLocal2))
	return &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), first, second), First: first, Second: second}, s.addSLAACGuest(first, w1, 11)
}

func prefixIsReplaced(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	peer := s.addSLAACGuest(red.Second, w2, 21)
	s.ExpectWarning("a new prefix", s.rewriteNetwork(red.First, object{"cidr6": red.First.Prefix()}), "tells running guests")
	s.ExpectConnection(vm, peer.Addr, peer, s.expectSLAAC(vm, red.First))
	s.expectRoutes6(vm, red.First.Prefix(), defaultRoute6(red.First))

	s.rewriteNetwork(red.First, object{"cidr6": uniqueLocal1})
	s.ExpectConnection(vm, peer.Addr, peer, s.expectSLAAC(vm, red.First))
	s.expectRoutes6(vm, uniqueLocal1, defaultRoute6(red.First))
}

func prefixMoves(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	s.rewriteNetwork(red.First, object{"cidr6": red.First.Prefix()})
	s.rewriteNetwork(red.Second, object{"cidr6": uniqueLocal1})
	peer := s.addSLAACGuest(red.Second, w2, 21)
	s.ExpectConnection(vm, peer.Addr, peer, model.WithMAC(netip.MustParsePrefix(red.First.Prefix()), model.MAC(vm.MAC)))
}

func cidr6IsRemoved(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	s.rewriteNetwork(red.First, object{"cidr6": nil, "ipv6Mode": nil})
	s.expectRoutes6(vm)
	s.expectPreferred(vm)
}

func optionsAreReplaced(s *site, l layout) {
	const onLink, routed, added = "2001:db8:71::/48", "2001:db8:72::/48", "2001:db8:73::/48"
	gateway := netip.MustParsePrefix(uniqueLocal1).Addr().Next()
	n := s.AddNetwork("red", l, testsite.FirstSubnet, withSLAAC(uniqueLocal1), object{
		"dnses": []string{firstDNS6}, "hostRoutes": []object{{"destination": onLink}, {"destination": routed, "nexthop": gateway}},
	})
	s.AddRouter("red", s.NewMAC(), n)
	vm := s.addSLAACGuest(n, w1, 11)
	s.expectRoutes6(vm, uniqueLocal1, defaultRoute6(n), onLink, viaGateway(routed, n.Address4(1)))
	s.rewriteNetwork(n, object{
		"dnses": []string{secondDNS6}, "hostRoutes": []object{{"destination": added, "nexthop": gateway}}, "defaultRoute": false,
	})
	s.Eventually("the new DNS server holds, and the old one is withdrawn", func() error {
		all, holds := routerAdvertisements(vm), map[string]bool{}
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
	s.expectRoutes6(vm, uniqueLocal1, viaGateway(added, n.Address4(1)))
}

// gatewayAddressChanges changes the IPv4 gateway, from which the router's link-local address follows.
func gatewayAddressChanges(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	peer, gateway := s.addSLAACGuest(red.Second, w2, 21), red.First.Address4(254)
	s.rewriteNetwork(red.First, object{"gatewayIp": gateway})
	s.expectRoutes6(vm, uniqueLocal1, viaGateway("default", gateway))
	s.ExpectReach(vm, peer)
}

// lanTakesOver keeps the prefix, so only kvnet's router goes.
func lanTakesOver(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet, withSLAAC(uniqueLocal1))
	s.AddRouter("red", s.NewMAC(), n)
	vm := s.addSLAACGuest(n, w1, 11)
	s.expectRoutes6(vm, uniqueLocal1, defaultRoute6(n))
	s.rewriteNetwork(n, object{"ipv6Mode": model.ModeExternal})
	s.expectRoutes6(vm, uniqueLocal1)
	s.expectPreferred(vm, vm.Addr)
}

// newLeaderWithdraws has a guest that misses all that the first leader says.
func newLeaderWithdraws(s *site, l layout) {
	red, vm := s.addRenumberedTenant(l)
	peer := s.addSLAACGuest(red.Second, w2, 21)
	s.SetIPv6Option(vm, "conf/eth0/accept_ra", "0")
	s.rewriteNetwork(red.First, object{"cidr6": red.First.Prefix()})
	s.Settle()
	s.NoError(s.Kill())
	s.Output(peer, "ping", "-c1", "-w30", netip.MustParsePrefix(uniqueLocal2).Addr().Next().String())
	s.NoError(s.Start(s.Ctx))
	s.HTTP.CloseIdleConnections()
	s.WaitHealthy(s.Ctx)
	s.Settle()
	s.SetIPv6Option(vm, "conf/eth0/accept_ra", "1")
	routers := endpoint{MAC: net.HardwareAddr{0x33, 0x33, 0, 0, 0, 2}, IP: netip.IPv6LinkLocalAllRouters()}
	s.NoError(vm.ICMP6(testsite.Message6{From: endpoint{MAC: vm.MAC, IP: vm.LinkLocal()}, To: routers, Kind: layers.ICMPv6TypeRouterSolicitation, Body: make([]byte, 4)})(nil))
	s.ExpectConnection(vm, peer.Addr, peer, s.expectSLAAC(vm, red.First))
	s.expectRoutes6(vm, red.First.Prefix(), defaultRoute6(red.First))
}

// clientsFollowMode changes the prefix, and then from SLAAC to DHCPv6. dhclient does not read advertisements.
func clientsFollowMode(s *site, l layout) {
	red := s.addClientTenant(layoutPair{l, l}, model.ModeSLAAC)
	clients := s.addClients(red, startDhcpcd, startNetworkd)
	s.rewriteNetwork(red.First, withSLAAC(uniqueLocal1))
	names := []string{"dhcpcd", "networkd"}
	for i, c := range clients {
		s.run("a new prefix for "+names[i], true, func(s *site) {
			s.expectSLAAC(c.host, red.First)
			if names[i] != "dhcpcd" { // 9.4 keeps the on-link route of a withdrawn prefix
				s.expectRoutes6(c.host, uniqueLocal1, defaultRoute6(red.First))
			}
		})
	}
	s.rewriteNetwork(red.First, object{"ipv6Mode": model.ModeDHCPv6})
	for i, c := range clients {
		s.run("DHCPv6 for "+names[i], true, func(s *site) {
			s.expectPreferred(c.host, model.WithIPv4(netip.MustParsePrefix(uniqueLocal1), red.First.Address4(12+i)))
		})
	}
}

// clientsLoseLeases leaves out systemd-networkd 252, which ignores a response whose only address has ended.
func clientsLoseLeases(s *site, l layout) {
	for name, change := range map[string]object{"SLAAC": {"ipv6Mode": model.ModeSLAAC}, "no cidr6": {"cidr6": nil, "gatewayIp6": nil, "ipv6Mode": nil}} {
		s.run(name, true, func(s *site) {
			red := s.addClientTenant(layoutPair{l, l}, model.ModeDHCPv6)
			clients := s.addClients(red, startDhclient, startDhcpcd)
			s.ExpectWarning(name, s.rewriteNetwork(red.First, change), "renew the leases")
			for i, client := range []string{"dhclient", "dhcpcd"} {
				s.run(client, true, func(s *site) { s.expectAddressGone(clients[i].host) })
			}
		})
	}
}

func (s *site) expectAddressGone(vm *host) {
	s.T.Helper()
	harness.Eventually(s.T, 2*timeout, vm.Name+" drops "+vm.Addr.String(), func() error {
		if got := s.Output(vm, "ip", "-6", "addr", "show"); strings.Contains(got, vm.Addr.String()+"/") {
			return errors.New(got)
		}
		return nil
	})
}

// lanReachesRandomAddress has radvd, which responds by unicast, and a guest whose link comes up after radvd's first
// three advertisements. The next would take 20 minutes.
func lanReachesRandomAddress(s *site, l layout) {
	n := s.AddNetwork("lan", l, testsite.FirstSubnet)
	router, witness := s.AddMachine("router", lab.SegmentProvider, n.Address4(1)), s.AddMachine("witness", lab.SegmentProvider, n.Address4(2))
	s.SetIPv6Option(router, "conf/all/forwarding", "1")
	config := s.writeFile(router.Name+".conf", "interface eth0 { AdvSendAdvert on; MinRtrAdvInterval 1200; MaxRtrAdvInterval 1800; };\n")
	s.startDaemon(router, "radvd", "--nodaemon", "--logmethod", "stderr", "--config", config, "--pidfile", config+".pid")
	vm := s.AddVM("guest", n, w1, 11, testsite.Unconfigured, testsite.InGroups(testsite.EgressOnly))
	s.Settle()
	s.NoError(vm.Batch(s.Ctx, "link set eth0 down\nlink set eth0 addrgenmode random\n"))
	s.expectAdvertisements(witness, 3)
	s.SetIPv6Option(vm, "conf/eth0/accept_ra", "1")
	s.RunIP(vm, "link", "set", "eth0", "up")
	s.expectRoutes6(vm, n.Prefix(), "default via "+router.LinkLocal().String())
}
