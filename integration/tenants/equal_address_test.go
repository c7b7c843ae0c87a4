package tenants

import (
	"net"
	"net/netip"
	"time"

	"kvnet/integration/internal/testsite"
)

func connectionsOfDeletedPort(s *site, l layout) {
	red := s.AddTenant("red", l)
	var farEnd *net.UDPConn
	s.NoError(s.Upstream.Bind(func() (err error) {
		farEnd, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(s.Upstream.Addr, testsite.UDPPort)))
		return err
	}))
	defer farEnd.Close()

	for i, successor := range []string{"a new VM", "a new VM with the same MAC"} {
		former := s.AddVM("former", red.First, w1, 11+i, testsite.InGroups(testsite.EgressOnly))
		s.Settle()
		s.ExpectSNAT(former, red.Router)
		s.ExpectDelivery("the request", former.UDPTo(endpoint{MAC: red.MAC, IP: s.Upstream.Addr}), hosts{s.Upstream}, nil)
		translated := s.lastSource(farEnd)
		respond := func(payload []byte) error {
			_, err := farEnd.WriteToUDPAddrPort(payload, translated)
			return err
		}
		s.ExpectDelivery("the response", respond, hosts{former}, nil)

		s.DeleteVM(former)
		options := []testsite.VMOption{testsite.InGroups(testsite.EgressOnly)}
		if i == 1 {
			options = append(options, testsite.WithMAC(former.MAC))
		}
		vm := s.AddVM("new", red.First, w1, 11+i, options...)
		s.Settle()
		s.ExpectSNAT(vm, red.Router)
		s.ExpectDrop("a response to the deleted VM, at "+successor, respond, vm)
	}
}

// lastSource sends a datagram to a socket and returns the source of the one that was queued before it.
func (s *site) lastSource(conn *net.UDPConn) (source netip.AddrPort) {
	s.T.Helper()
	s.NoError(conn.SetReadDeadline(time.Now().Add(timeout)))
	_, err := conn.WriteTo(nil, conn.LocalAddr())
	s.NoError(err)
	for {
		n, from, err := conn.ReadFromUDPAddrPort(make([]byte, 100))
		s.NoError(err)
		if n == 0 {
			return source
		}
		source = from
	}
}

func remoteGroupOfTwoTenants(s *site, l layout) {
	red, blue := s.AddTenant("red", l), s.AddTenant("blue", l)
	adm := s.AddGroup(s.NewName("adm"))
	ssh := s.AddGroup(s.NewName("ssh"), object{"direction": "ingress", "protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort, "remoteGroupId": adm})
	target := s.AddVM("target", red.First, w1, 20, testsite.InGroups(ssh))
	member, routedMember := s.AddVM("member", red.First, w2, 11, testsite.InGroups(testsite.AllowAll, adm)), s.AddVM("routed", red.Second, w2, 21, testsite.InGroups(testsite.AllowAll, adm))
	s.AddVM("blue", blue.First, w1, 13, testsite.InGroups(testsite.AllowAll, adm))
	outsider := s.AddVM("other", red.First, w2, 13)
	s.Settle()

	s.ExpectReach(member, target)
	s.ExpectReach(routedMember, target)
	s.ExpectReach(outsider, member)
	s.ExpectNoConnection(outsider, target.Addr)
	s.UpdatePort(outsider, object{"securityGroups": []string{testsite.AllowAll, adm}})
	s.Settle()
	s.ExpectReach(outsider, target)
}

func floatingIPAndForeignVIP(s *site, l layout) {
	red, blue := s.AddTenant("red", l), s.AddTenant("blue", l)
	vm, member := s.AddVM("red", red.First, w1, 40), s.AddVM("member", blue.First, w2, 41)
	s.AddFloatingIP("a", red.Router, "former", vm.Addr)
	floating, _ := s.AddFloatingIP("b", red.Router, vm.Name, vm.Addr)
	s.Settle()
	s.ExpectConnection(s.Upstream, floating, vm, s.Upstream.Addr)

	name := s.NewName("blue")
	s.Add("loadbalancer", name, object{
		"name": name, "vip": vm.Addr, "networkId": blue.First.ID, "members": []netip.Addr{member.Addr},
		"rules": []object{{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort}},
	})
	blueFloating, _ := s.AddFloatingIP("c", blue.Router, "", vm.Addr)
	s.Settle()
	s.ExpectConnection(s.Upstream, blueFloating, member, s.Upstream.Addr)
	s.ExpectConnection(s.Upstream, floating, vm, s.Upstream.Addr)
	s.ExpectConnection(vm, s.Upstream.Addr, s.Upstream, floating)
}
