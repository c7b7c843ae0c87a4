package tenants

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

const (
	firstMTU  = 1450
	secondMTU = 1300
)

// narrowTenant has networks with firstMTU and secondMTU, behind an external network with 1500.
type narrowTenant struct {
	*tenant
	private, public *host // in the first network
	near, far       *host // in the second one
	floating        netip.Addr
}

func (s *site) addNarrowTenant(l layoutPair) narrowTenant {
	s.t.Helper()
	first, second := s.addNetwork("red", l.first, firstSubnet, object{"mtu": firstMTU}), s.addNetwork("red", l.second, secondSubnet, object{"mtu": secondMTU})
	mtu := func(n int) vmOption { return func(v *vmSpec) { v.guest.MTU = n } }
	t := narrowTenant{
		tenant:  &tenant{s.addRouter("red", s.newMAC(), first, second), first, second},
		private: s.addVM("private", first, w1, 11, mtu(firstMTU), inGroups(egressOnly)), public: s.addVM("public", first, w2, 12, mtu(firstMTU)),
		near: s.addVM("near", second, w1, 21, mtu(secondMTU)), far: s.addVM("far", second, w2, 22, mtu(secondMTU)),
	}
	t.floating = s.floatingIPOf(t.tenant, t.public)
	return t
}

func fragmentationNeeded(s *site, l layoutPair) {
	red := s.addNarrowTenant(l)
	member := s.addVM("member", red.second, w2, 23)
	vip, wideVIP := s.balancerOf(red.second, member), s.balancerOf(red.first, red.public)
	floatingVIP, _ := s.addFloatingIP("fip", red.router, "", vip)
	s.discardUDP(red.public, red.near, red.far, member, s.ext)
	s.settle()

	via := func(address netip.Addr) datagram { return s.newDatagram(red.private, endpoint{red.mac, address}) }
	fromMember := s.expectArrival("a request to a VIP", s.newDatagram(red.near, endpoint{red.mac, wideVIP}), red.public).response(red.public)
	// After NAT an error has the source that the packet was for, so that NAT can translate it back.
	gateway := red.first.address(1)
	for _, p := range []struct {
		routedPath
		mtu, largest int
	}{
		{routedPath{"through a floating IP", s.fromOutside(red.floating), red.public, red.floating}, firstMTU, 1500},
		{routedPath{"through SNAT", s.responseThroughSNAT(red.tenant, red.private), red.private, red.snat}, firstMTU, 1500},
		{routedPath{"on one worker", via(red.near.ip), red.near, gateway}, secondMTU, firstMTU},
		{routedPath{"to another worker", via(red.far.ip), red.far, gateway}, secondMTU, firstMTU},
		{routedPath{"to a VIP", via(vip), member, vip}, secondMTU, firstMTU},
		{routedPath{"from a VIP", fromMember, red.near, red.near.ip}, secondMTU, firstMTU},
		{routedPath{"through the floating IP of a VIP", s.fromOutside(floatingVIP), member, floatingVIP}, secondMTU, 1500},
	} {
		s.expectArrival(fmt.Sprintf("%d bytes %s", p.mtu, p.name), p.datagram.withDF(p.mtu), p.to)
		for _, length := range []int{p.mtu + 1, p.largest} {
			s.expectICMPError(fmt.Sprintf("%d bytes %s", length, p.name), p.datagram.withDF(length), tooLargeAt(p.reporter, uint16(p.mtu)), p.to)
		}
	}
}

// openUDP opens a socket that never sets DF and ignores the path MTU.
func (s *site) openUDP(h *host, port uint16) *net.UDPConn {
	s.t.Helper()
	var conn *net.UDPConn
	s.must(h.Bind(func() (err error) {
		conn, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.ip, port)))
		return err
	}))
	s.t.Cleanup(func() { _ = conn.Close() })
	raw, err := conn.SyscallConn()
	s.must(err)
	s.must(raw.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_OMIT)
	}))
	s.must(err)
	return conn
}

// expectDatagram sends data until the other socket reads it unchanged, and returns the source that it sees.
func (s *site) expectDatagram(what string, from *net.UDPConn, address netip.AddrPort, to *net.UDPConn, data []byte) (source netip.AddrPort) {
	s.t.Helper()
	buffer := make([]byte, len(data)+1)
	s.eventually(what, func() error {
		_, err := from.WriteToUDPAddrPort(data, address)
		s.must(err)
		s.must(to.SetReadDeadline(time.Now().Add(ovs.Patience(300 * time.Millisecond))))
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
	s.settle()

	for i, p := range []struct {
		name    string
		from    *host
		address netip.Addr
		to      *host
	}{
		{"through SNAT", red.private, s.ext.ip, s.ext},
		{"out through a floating IP", red.public, s.ext.ip, s.ext},
		{"in through a floating IP", s.ext, red.floating, red.public},
		{"to a smaller MTU on one worker", red.private, red.near.ip, red.near},
		{"to a smaller MTU on another worker", red.private, red.far.ip, red.far},
	} {
		port := uint16(udpPort + i)
		client, service := s.openUDP(p.from, 0), s.openUDP(p.to, port)
		// The first two leave their sender whole, if its MTU allows.
		for _, length := range []int{firstMTU - headersLen, 1500 - headersLen, 3000, 4000} {
			data := make([]byte, length)
			_, _ = rand.Read(data) // it never fails
			what := fmt.Sprintf("%d bytes %s", length, p.name)
			source := s.expectDatagram("a request of "+what, client, netip.AddrPortFrom(p.address, port), service, data)
			s.expectDatagram("a response of "+what, service, source, client, data)
		}
	}

	// An ordinary socket sets DF on what fits its own link, and then follows the ICMP error.
	echo, err := probe.ServeUDP(s.ext.NS, netip.AddrPortFrom(internetIP, udpPort))
	s.must(err)
	defer echo.Close()
	for _, vm := range (hosts{red.private, red.public}) {
		s.must(probe.AskUDPAtLength(s.within(timeout), vm.NS, echo.Address, 3000, 1500-headersLen, 4000))
	}
}
