package tenants

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/model"
)

// What the clients' networks tell them. No client sends a query to the DNS servers.
const (
	clientMTU             = 1380
	firstDNS6, secondDNS6 = "2001:db8:53::1", "2001:db8:53::2"
)

// TestIPv6Clients has real clients and a QEMU guest configure themselves in one network.
func TestIPv6Clients(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t, "--dhcp-renew-time=10s").overIPv6()
	for _, l := range []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}} {
		s.run(l.String(), true, func(s *site) {
			for _, mode := range []model.IPv6Mode{model.ModeDHCPv6, model.ModeSLAAC} {
				s.run(string(mode), true, func(s *site) { clientsAndGuest6(s, l, mode) })
			}
			s.run("renewal", true, func(s *site) { renewal6(s, l) })
		})
	}
}

func dhclient6(s *site, l layoutPair) {
	red := s.addClientTenant(l, model.ModeDHCPv6)
	s.expectClientsConnect(red, s.addClients(red, startDhclient))
}

// guestsWithOnlyIPv6 turns a network's DHCP off, as the manual does.
func guestsWithOnlyIPv6(s *site, l layoutPair) {
	red := s.addClientTenant(l, model.ModeDHCPv6)
	red.First.Body["dhcp"] = false
	s.Update("network", red.First.ID, red.First.Body)
	clients := s.addClients(red, startDhclient, startDhclient)
	if lease, err := probe.Lease(s.Ctx, clients[0].NS, "eth0"); err == nil || !strings.Contains(err.Error(), "no lease") {
		s.T.Errorf("the guest's IPv4 lease is %v: %v", lease, err)
	}
	s.expectClientsConnect(red, clients)
}

func clientsAndGuest6(s *site, l layoutPair, mode model.IPv6Mode) {
	red := s.addClientTenant(l, mode)
	clients := s.addClients(red, startDhclient, startDhcpcd, startNetworkd)
	s.expectClientsConnect(red, clients)

	guest := s.addGuest6(red)
	defer guest.stop()
	peers := hosts{s.Upstream}
	for _, c := range clients {
		peers = append(peers, c.host)
	}
	s.expectEchoes("after booting", s.connectGuest6(red, guest, peers))
}

// renewal6 changes the DNS servers and the addresses of running clients. Both change at once, because
// systemd-networkd 252 does not rewrite its state file for new servers alone.
func renewal6(s *site, l layoutPair) {
	red := s.addClientTenant(l, model.ModeDHCPv6)
	clients := s.addClients(red, startDhclient, startDhcpcd, startNetworkd)
	const newDNS = "2001:db8:53::3"
	red.First.Body["dnses"] = []string{newDNS}
	s.Update("network", red.First.ID, red.First.Body)
	for i, c := range clients {
		c.Addr = red.First.Address(31 + i)
		s.UpdatePort(c.host, object{"ipAddress6": c.Addr})
	}
	for _, c := range clients {
		s.expectConfigured(c, newDNS)
	}
	s.Settle()
	s.expectClientsConnect(red, clients)
}

// clientTenant is routed to the outside. Its first network is for clients, and its second has a load balancer.
type clientTenant struct {
	*testsite.Tenant
	mode   model.IPv6Mode
	member *host
	vip    netip.Addr
}

const memberHost = 21 // the end of the member's address

func (s *site) addClientTenant(l layoutPair, mode model.IPv6Mode) clientTenant {
	s.T.Helper()
	first := s.AddNetwork("red", l.first, testsite.FirstSubnet, object{"ipv6Mode": mode, "mtu": clientMTU, "dnses": []string{firstDNS6, secondDNS6}})
	second := s.AddNetwork("red", l.second, testsite.SecondSubnet, object{"mtu": clientMTU})
	red, member := &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), first, second), First: first, Second: second}, s.AddVM("member", second, w2, memberHost)
	s.RouteExternal6(red)
	return clientTenant{red, mode, member, s.balancerOf(second, member)}
}

// addressOf returns the IPv6 address of a port in the clients' network.
func (t clientTenant) addressOf(mac net.HardwareAddr, ip4 netip.Addr) netip.Addr {
	if t.mode == model.ModeSLAAC {
		return model.WithMAC(netip.MustParsePrefix(t.First.Prefix()), model.MAC(mac))
	}
	return testsite.IPv6Of(ip4)
}

// client6 is a VM that a real client configures.
type client6 struct {
	*host
	dnsFile string
}

// clientStarter starts a client in a VM whose link is down, and returns the file in which it will list its DNS servers.
type clientStarter func(*site, *host, model.IPv6Mode) (dnsFile string)

// startDhclient leaves router advertisements to the kernel. With SLAAC it asks only for options.
func startDhclient(s *site, vm *host, mode model.IPv6Mode) string {
	s.SetIPv6Option(vm, "conf/eth0/accept_ra", "1")
	s.RunIP(vm, "link", "set", "eth0", "up")
	s.Eventually("the link-local address that dhclient needs", func() error {
		return testsite.Contains(s.Output(vm, "ip", "-6", "addr", "show", "-tentative"), vm.LinkLocal().String())
	})
	command := []string{"dhclient", "-6", "-d", "--no-pid", "-lf", "/run/dhclient.leases", "eth0"}
	if mode == model.ModeSLAAC {
		command = append(command, "-S")
	}
	return filepath.Join(s.startConfined(vm, map[string]string{"resolv.conf": "", "fstab": ""}, command...), "etc/resolv.conf")
}

// dhcpcdArgs keep Debian's default of a private link-local address, unless SLAAC needs the MAC.
func dhcpcdArgs(mode model.IPv6Mode, script string) []string {
	slaac := "private"
	if mode == model.ModeSLAAC {
		slaac = "hwaddr"
	}
	return []string{"-6", "--nobackground", "--config", "/dev/null", "--script", script, "--slaac", slaac, "--option", "dhcp6_name_servers", "eth0"}
}

func startDhcpcd(s *site, vm *host, mode model.IPv6Mode) string {
	script, err := os.ReadFile("../guest/lease6")
	s.NoError(err)
	root := s.startConfined(vm, map[string]string{"lease6": string(script)}, append([]string{guestImage + "/dhcpcd"}, dhcpcdArgs(mode, "/etc/lease6")...)...)
	return filepath.Join(root, "run/lease6")
}

// startNetworkd takes the DNS servers only from the protocol that gives the address.
func startNetworkd(s *site, vm *host, mode model.IPv6Mode) string {
	slaac := mode == model.ModeSLAAC
	root := s.startConfined(vm, map[string]string{
		"passwd":     "systemd-network:x:998:998::/:/bin/false\n",
		"machine-id": fmt.Sprintf("%032x\n", s.Next()),

		"systemd/network/10-eth0.network": fmt.Sprintf("[Match]\nName=eth0\n[IPv6AcceptRA]\nUseDNS=%t\n[DHCPv6]\nUseDNS=%t\n", slaac, !slaac),
	}, "env", "SYSTEMD_LOG_TARGET=console", "/lib/systemd/systemd-networkd")
	return filepath.Join(root, "run/systemd/netif/links", strings.TrimSpace(s.Output(vm, "cat", "/sys/class/net/eth0/ifindex")))
}

// addClients starts each client in a new VM, on alternating workers, and waits until all are configured.
func (s *site) addClients(t clientTenant, starters ...clientStarter) []client6 {
	s.T.Helper()
	clients := make([]client6, len(starters))
	for i := range clients {
		vm := s.AddVM("client", t.First, []string{w1, w2}[i%2], 12+i, testsite.Unconfigured)
		clients[i].host = s.ServingIPv6(vm, t.addressOf(vm.MAC, vm.Addr))
	}
	s.Settle()
	for i, c := range clients {
		// The kernel forgets the advertisement that came with the port, so that the client has to solicit one.
		s.SetIPv6Option(c.host, "conf/eth0/accept_ra", "0")
		s.NoError(c.Batch(s.Ctx, "link set eth0 down\nlink set eth0 mtu 1500 addrgenmode eui64\n"))
		clients[i].dnsFile = starters[i](s, c.host, t.mode)
	}
	for _, c := range clients {
		s.expectConfigured(c, firstDNS6, secondDNS6)
	}
	return clients
}

// expectConfigured waits until a client has its address and no other, a default route with the network's MTU, and DNS servers.
func (s *site) expectConfigured(c client6, dnses ...string) {
	s.T.Helper()
	harness.Eventually(s.T, 2*timeout, "the configuration of "+c.Name, func() error {
		addresses := s.Output(c.host, "ip", "-6", "addr", "show", "scope", "global", "-tentative", "-deprecated")
		if strings.Count(addresses, "inet6") != 1 {
			return fmt.Errorf("want one address, got:\n%s", addresses)
		}
		servers, err := os.ReadFile(c.dnsFile)
		// A client sets the MTU of either the route or the link.
		route := s.Output(c.host, "sh", "-c", "ip -6 route show default; echo mtu $(cat /proc/sys/net/ipv6/conf/eth0/mtu)")
		return errors.Join(err, testsite.Contains(addresses, c.Addr.String()+"/"), testsite.Contains(string(servers), dnses...),
			testsite.Contains(route, "via fe80::", fmt.Sprint("mtu ", clientMTU)))
	})
}

func (s *site) expectClientsConnect(t clientTenant, clients []client6) {
	s.T.Helper()
	for _, c := range clients {
		s.ExpectConnection(c.host, t.vip, t.member, c.Addr)
		s.ExpectConnection(c.host, testsite.InternetIP6, s.Upstream, c.Addr)
		s.ExpectReach(s.Upstream, c.host)
		for _, other := range clients {
			if other != c {
				s.ExpectReach(c.host, other.host)
			}
		}
	}
}
