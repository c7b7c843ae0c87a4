package tenants

import (
	"net/netip"
	"strings"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
)

// addGuestWith1500 starts a VM that keeps Ethernet's MTU, as Windows does with an emulated card.
func (s *site) addGuestWith1500(n *testsite.Network, worker string, last int) *host {
	s.T.Helper()
	l := s.addLauncher(s.addEmptyHost("pod"), n, worker, last, testsite.AllowAll)
	guest := l.guest
	// Neither br_netfilter nor a router advertisement may tell it the MTU for IPv6.
	s.Output(l.pod, "sysctl", "--ignore", "-w", "net.bridge.bridge-nf-call-ip6tables=0")
	s.SetIPv6Option(guest, "conf/eth0/accept_ra", "0")
	s.RunIP(guest, "link", "set", "eth0", "mtu", "1500")
	// A bridge lets a packet of any length pass if it is yet to be segmented.
	s.RunIP(guest, "link", "set", "eth0", "gso_max_segs", "1")
	if n.IPv6 {
		return s.WithIPv6(guest, n.Address(1))
	}
	return guest
}

// expectTransfer checks that full segments pass in both directions.
func (s *site) expectTransfer(what string, from *host, to netip.Addr) {
	s.T.Helper()
	conn, err := probe.OpenTCP(s.Within(timeout), from.NS, netip.AddrPortFrom(to, testsite.TCPPort))
	if err == nil {
		defer conn.Close()
		err = conn.Echo(strings.Repeat("x", 30000), timeout)
	}
	if err != nil {
		s.T.Fatalf("%s: %v", what, err)
	}
}

func ignoredMTU(s *site, l layout) {
	first := s.AddNetwork("red", l, testsite.FirstSubnet)
	second := s.AddNetwork("red", l, testsite.SecondSubnet, object{"mtu": secondMTU})
	red := &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), first, second), First: first, Second: second}
	client := s.addGuestWith1500(first, w1, 11)
	near := s.addGuestWith1500(first, w1, 12)
	far := s.addGuestWith1500(first, w2, 13)
	routed := s.addGuestWith1500(second, w2, 21)
	vip := s.balancerOf(second, routed)
	public := far.Addr
	if s.IPv6 {
		s.RouteExternal6(red)
	} else {
		public = s.floatingIPOf(red, far)
	}
	s.Settle()

	s.expectTransfer("on one worker", client, near.Addr)
	s.expectTransfer("to another worker", client, far.Addr)
	s.expectTransfer("to a network with a smaller MTU", client, routed.Addr)
	s.expectTransfer("to a load balancer", client, vip)
	s.expectTransfer("to the outside", client, s.Upstream.Addr)
	s.expectTransfer("from the outside", s.Upstream, public)
}
