package tenants

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

const (
	firstMTU  = 1450
	secondMTU = 1300
)

// narrowTenant has networks with firstMTU and secondMTU, behind an external network with 1500.
type narrowTenant struct {
	*testsite.Tenant
	private, public *host // in the first network
	near, far       *host // in the second one
	floating        netip.Addr
}

func (s *site) addNarrowTenant(l layoutPair) narrowTenant {
	s.T.Helper()
	first, second := s.AddNetwork("red", l.first, testsite.FirstSubnet, object{"mtu": firstMTU}), s.AddNetwork("red", l.second, testsite.SecondSubnet, object{"mtu": secondMTU})
	mtu := func(n int) testsite.VMOption { return func(v *testsite.VMSpec) { v.Guest.MTU = n } }
	t := narrowTenant{
		Tenant:  &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), first, second), First: first, Second: second},
		private: s.AddVM("private", first, w1, 11, mtu(firstMTU), testsite.InGroups(testsite.EgressOnly)), public: s.AddVM("public", first, w2, 12, mtu(firstMTU)),
		near: s.AddVM("near", second, w1, 21, mtu(secondMTU)), far: s.AddVM("far", second, w2, 22, mtu(secondMTU)),
	}
	t.floating = s.floatingIPOf(t.Tenant, t.public)
	return t
}

func fragmentationNeeded(s *site, l layoutPair) {
	red := s.addNarrowTenant(l)
	member := s.AddVM("member", red.Second, w2, 23)
	vip, wideVIP := s.balancerOf(red.Second, member), s.balancerOf(red.First, red.public)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", vip)
	s.discardUDP(red.public, red.near, red.far, member, s.Upstream)
	s.Settle()

	via := func(address netip.Addr) testsite.Datagram {
		return s.NewDatagram(red.private, endpoint{MAC: red.MAC, IP: address})
	}
	fromMember := s.expectArrival("a request to a VIP", s.NewDatagram(red.near, endpoint{MAC: red.MAC, IP: wideVIP}), red.public).response(red.public)
	// After NAT an error has the source that the packet was for, so that NAT can translate it back.
	gateway := red.First.Address(1)
	for _, p := range []struct {
		routedPath
		mtu, largest int
	}{
		{routedPath{"through a floating IP", s.fromOutside(red.floating), red.public, red.floating}, firstMTU, 1500},
		{routedPath{"through SNAT", s.responseThroughSNAT(red.Tenant, red.private), red.private, red.SNAT}, firstMTU, 1500},
		{routedPath{"on one worker", via(red.near.Addr), red.near, gateway}, secondMTU, firstMTU},
		{routedPath{"to another worker", via(red.far.Addr), red.far, gateway}, secondMTU, firstMTU},
		{routedPath{"to a VIP", via(vip), member, vip}, secondMTU, firstMTU},
		{routedPath{"from a VIP", fromMember, red.near, red.near.Addr}, secondMTU, firstMTU},
		{routedPath{"through the floating IP of a VIP", s.fromOutside(floatingVIP), member, floatingVIP}, secondMTU, 1500},
	} {
		s.expectArrival(fmt.Sprintf("%d bytes %s", p.mtu, p.name), p.datagram.WithDF(p.mtu), p.to)
		for _, length := range []int{p.mtu + 1, p.largest} {
			s.expectICMPError(fmt.Sprintf("%d bytes %s", length, p.name), p.datagram.WithDF(length), tooLargeAt(p.reporter, uint16(p.mtu)), p.to)
		}
	}
}

// openUDP opens a socket that never sets DF and ignores the path MTU.
func (s *site) openUDP(h *host, port uint16) *net.UDPConn {
	s.T.Helper()
	var conn *net.UDPConn
	s.NoError(h.Bind(func() (err error) {
		conn, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.Addr, port)))
		return err
	}))
	s.T.Cleanup(func() { _ = conn.Close() })
	raw, err := conn.SyscallConn()
	s.NoError(err)
	s.NoError(raw.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_OMIT)
	}))
	s.NoError(err)
	return conn
}

// expectDatagram sends data until the other socket reads it unchanged, and returns the source that it sees.
func (s *site) expectDatagram(what string, from *net.UDPConn, address netip.AddrPort, to *net.UDPConn, data []byte) (source netip.AddrPort) {
	s.T.Helper()
	buffer := make([]byte, len(data)+1)
	s.Eventually(what, func() error {
		_, err := from.WriteToUDPAddrPort(data, address)
		s.NoError(err)
		s.NoError(to.SetReadDeadline(time.Now().Add(ovs.Patience(300 * time.Millisecond))))
		for {
			n, sender, err := to.ReadFromUDPAddrPort(buffer)
			if source = sender; err != nil || bytes.Equal(buffer[:n], data) {
				return err
			}
		}
	})
	return source
}

func largeDatagrams(s *site, l layoutPair) {
	red := s.addNarrowTenant(l)
	s.Settle()

	for i, p := range []struct {
		name    string
		from    *host
		address netip.Addr
		to      *host
	}{
		{"through SNAT", red.private, s.Upstream.Addr, s.Upstream},
		{"out through a floating IP", red.public, s.Upstream.Addr, s.Upstream},
		{"in through a floating IP", s.Upstream, red.floating, red.public},
		{"to a smaller MTU on one worker", red.private, red.near.Addr, red.near},
		{"to a smaller MTU on another worker", red.private, red.far.Addr, red.far},
	} {
		port := uint16(testsite.UDPPort + i)
		client, service := s.openUDP(p.from, 0), s.openUDP(p.to, port)
		// The first two leave their sender whole, if its MTU allows.
		for _, length := range []int{firstMTU - testsite.HeadersLen, 1500 - testsite.HeadersLen, 3000, 4000} {
			data := make([]byte, length)
			_, _ = rand.Read(data) // it never fails
			what := fmt.Sprintf("%d bytes %s", length, p.name)
			source := s.expectDatagram("a request of "+what, client, netip.AddrPortFrom(p.address, port), service, data)
			s.expectDatagram("a response of "+what, service, source, client, data)
		}
	}

	// An ordinary socket sets DF on what fits its own link, and then follows the ICMP error.
	echo, err := probe.ServeUDP(s.Upstream.NS, netip.AddrPortFrom(internetIP, testsite.UDPPort))
	s.NoError(err)
	defer echo.Close()
	for _, vm := range (hosts{red.private, red.public}) {
		s.NoError(probe.AskUDPAtLength(s.Within(timeout), vm.NS, echo.Address, 3000, 1500-testsite.HeadersLen, 4000))
	}
}
