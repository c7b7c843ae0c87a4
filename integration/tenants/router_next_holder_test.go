package tenants

import (
	"net"
	"net/netip"
	"slices"

	"kvnet/integration/internal/testsite"
)

// subscription is a UDP flow through SNAT on which only the server sends any more.
type subscription struct {
	name     string
	client   *host
	request  testsite.Datagram
	response testsite.Datagram
}

// subscribe sends a request, and checks that responses arrive.
func (s *site) subscribe(name string, request testsite.Datagram, server *host) subscription {
	s.T.Helper()
	x := subscription{name, request.From, request, s.expectArrival("the request "+name, request, server).response(server)}
	s.expectArrival("the response "+name, x.response, x.client)
	return x
}

// nextHolderOfAddress gives the address of a VM with flows through SNAT to one whose groups admit everything.
func nextHolderOfAddress(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	bystander, member := s.AddVM("other", red.First, w2, 5), s.AddVM("member", red.Second, w2, 21)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", s.balancerOf(red.Second, member))
	s.addForward(red, red.Second, 201, netip.AddrPortFrom(red.SNAT, 2221), nil) // fragments then take another path
	s.discardUDP(member)
	socket := s.openUDP(s.Upstream, testsite.UDPPort)
	outside := endpoint{MAC: red.MAC, IP: s.Upstream.Addr}

	for i, change := range []struct {
		name string
		do   func(former *host, last int) (next *host)
	}{
		{"a VM on the same worker", func(former *host, last int) *host {
			s.DeleteVM(former)
			return s.AddVM("next", red.First, w1, last)
		}},
		{"a VM with the same MAC on another worker", func(former *host, last int) *host {
			s.DeleteVM(former)
			return s.AddVM("next", red.First, w2, last, testsite.WithMAC(former.MAC))
		}},
		{"a VM beside the former one, which has another address", func(former *host, last int) *host {
			s.UpdatePort(former, object{"ipAddress": red.First.Address(last + 100)})
			return s.AddVM("next", red.First, w2, last)
		}},
	} {
		former := s.AddVM("former", red.First, w1, 11+i)
		s.Settle()
		kept := s.subscribe("of another VM", s.NewDatagram(bystander, outside), s.Upstream)
		samePort := kept.request
		samePort.From = former
		streams := []subscription{
			s.subscribe("from outside", s.NewDatagram(former, outside), s.Upstream),
			s.subscribe("to a remapped port", samePort, s.Upstream),
			s.subscribe("from a load balancer's floating IP", s.NewDatagram(former, endpoint{MAC: red.MAC, IP: floatingVIP}), member),
		}
		s.openFrom(former, 0, internetIP)
		transfer := fileTransfer{site: s, name: "before " + change.name, client: former, server: s.Upstream}
		client, server := transfer.openFTP(s.Upstream.Addr)
		announced := transfer.announce(former, client, server, ftpActive)
		_, tftpClient := transfer.requestTFTP()

		next := change.do(former, 11+i)
		s.Settle()
		for _, x := range streams {
			s.ExpectDrop("the stream "+x.name+", at "+change.name, x.response.Send, next)
		}
		s.ExpectDrop("fragments, at "+change.name, oversized(socket, streams[0].response), next)
		s.ExpectDrop("TFTP data, at "+change.name, s.fromNewPort(s.Upstream, tftpClient), next)
		s.Upstream.Service.Say("for the former VM")
		transfer.expectClosed(s.Upstream, announced)
		if frames := next.Capture.Matching(isTCP); len(frames) > 0 {
			s.T.Errorf("%s got %v", change.name, frames)
		}

		s.expectArrival("the stream "+kept.name, kept.response, bystander)
		s.ExpectSNAT(next, red.Router)
		again := streams[0].request
		again.From = next
		s.subscribe("of "+change.name+" from the same port", again, s.Upstream)
	}
}

// oversized sends a datagram that the sender's kernel has to fragment.
func oversized(conn *net.UDPConn, d testsite.Datagram) testsite.Sender {
	return func(payload []byte) error {
		_, err := conn.WriteToUDPAddrPort(slices.Concat(payload, make([]byte, 2900)), netip.AddrPortFrom(d.To.IP, d.DstPort))
		return err
	}
}

// nextHolderOfVirtualAddress moves a virtual address with a flow to its standby VM, and then makes it another VM's own.
func nextHolderOfVirtualAddress(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	virtual := red.First.Address(100)
	allowed := testsite.Allowed(testsite.HostPrefix(virtual))
	active, standby := s.AddVM("active", red.First, w1, 11, allowed), s.AddVM("standby", red.First, w2, 12, allowed)
	s.discardUDP(s.Upstream)
	s.Settle()
	hold := func(vm *host) *host {
		s.NoError(vm.GratuitousARP(virtual)(nil))
		s.Settle()
		holder := *vm
		holder.Addr = virtual
		return &holder
	}
	request := s.NewDatagram(hold(active), endpoint{MAC: red.MAC, IP: s.Upstream.Addr})
	s.subscribe("of a virtual address", request, s.Upstream)
	x := s.subscribe("of a virtual address whose holder is known", request, s.Upstream)
	s.expectArrival("the stream after a failover", x.response, hold(standby))

	s.DeleteVM(active)
	s.DeleteVM(standby)
	next := s.AddVM("next", red.First, w1, 100)
	s.Settle()
	s.ExpectSNAT(next, red.Router)
	s.ExpectDrop("the stream at the next holder", x.response.Send, next)
}
