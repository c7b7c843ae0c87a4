package tenants

import (
	"net/netip"
	"strings"

	"kvnet/integration/probe"
)

// addGuestWith1500 starts a VM that keeps Ethernet's MTU, as Windows does with an emulated card.
func (s *site) addGuestWith1500(n *network, worker string, last int) *host {
	s.t.Helper()
	l := s.addLauncher(s.addEmptyHost("pod"), n, worker, last, allowAll)
	guest := l.guest
	// Neither br_netfilter nor a router advertisement may tell it the MTU for IPv6.
	s.output(l.pod, "sysctl", "--ignore", "-w", "net.bridge.bridge-nf-call-ip6tables=0")
	s.setIPv6Option(guest, "conf/eth0/accept_ra", "0")
	s.ip(guest, "link", "set", "eth0", "mtu", "1500")
	// A bridge lets a packet of any length pass if it is yet to be segmented.
	s.ip(guest, "link", "set", "eth0", "gso_max_segs", "1")
	if n.ipv6 {
		return s.withIPv6(guest, n.address(1))
	}
	return guest
}

// expectTransfer checks that full segments pass in both directions.
func (s *site) expectTransfer(what string, from *host, to netip.Addr) {
	s.t.Helper()
	conn, err := probe.OpenTCP(s.within(timeout), from.NS, netip.AddrPortFrom(to, tcpPort))
	if err == nil {
		defer conn.Close()
		err = conn.Echo(strings.Repeat("x", 30000), timeout)
	}
	if err != nil {
		s.t.Fatalf("%s: %v", what, err)
	}
}

func ignoredMTU(s *site, l layout) {
	first := s.addNetwork("red", l, firstSubnet)
	second := s.addNetwork("red", l, secondSubnet, object{"mtu": secondMTU})
	red := &tenant{s.addRouter("red", s.newMAC(), first, second), first, second}
	client := s.addGuestWith1500(first, w1, 11)
	near := s.addGuestWith1500(first, w1, 12)
	far := s.addGuestWith1500(first, w2, 13)
	routed := s.addGuestWith1500(second, w2, 21)
	vip := s.balancerOf(second, routed)
	public := far.ip
	if s.ipv6 {
		s.routeExternal6(red)
	} else {
		public = s.floatingIPOf(red, far)
	}
	s.settle()

	s.expectTransfer("on one worker", client, near.ip)
	s.expectTransfer("to another worker", client, far.ip)
	s.expectTransfer("to a network with a smaller MTU", client, routed.ip)
	s.expectTransfer("to a load balancer", client, vip)
	s.expectTransfer("to the outside", client, s.ext.ip)
	s.expectTransfer("from the outside", s.ext, public)
}
