package tenants

import (
	"net"
	"net/netip"
	"time"
)

func connectionsOfDeletedPort(s *site, l layout) {
	red := s.addTenant("red", l)
	var farEnd *net.UDPConn
	s.must(s.ext.Bind(func() (err error) {
		farEnd, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(s.ext.ip, udpPort)))
		return err
	}))
	defer farEnd.Close()

	for i, successor := range []string{"a new VM", "a new VM with the same MAC"} {
		former := s.addVM("former", red.first, w1, 11+i, inGroups(egressOnly))
		s.settle()
		s.expectSNAT(former, red.router)
		s.expectDelivery("the request", former.udpTo(endpoint{red.mac, s.ext.ip}), hosts{s.ext}, nil)
		translated := s.lastSource(farEnd)
		respond := func(payload []byte) error {
			_, err := farEnd.WriteToUDPAddrPort(payload, translated)
			return err
		}
		s.expectDelivery("the response", respond, hosts{former}, nil)

		s.deleteVM(former)
		options := []vmOption{inGroups(egressOnly)}
		if i == 1 {
			options = append(options, withMAC(former.mac))
		}
		vm := s.addVM("new", red.first, w1, 11+i, options...)
		s.settle()
		s.expectSNAT(vm, red.router)
		s.expectDrop("a response to the deleted VM, at "+successor, respond, vm)
	}
}

// lastSource sends a datagram to a socket and returns the source of the one that was queued before it.
func (s *site) lastSource(conn *net.UDPConn) (source netip.AddrPort) {
	s.t.Helper()
	s.must(conn.SetReadDeadline(time.Now().Add(timeout)))
	_, err := conn.WriteTo(nil, conn.LocalAddr())
	s.must(err)
	for {
		n, from, err := conn.ReadFromUDPAddrPort(make([]byte, 100))
		s.must(err)
		if n == 0 {
			return source
		}
		source = from
	}
}

func remoteGroupOfTwoTenants(s *site, l layout) {
	red, blue := s.addTenant("red", l), s.addTenant("blue", l)
	adm := s.addGroup(s.newName("adm"))
	ssh := s.addGroup(s.newName("ssh"), object{"direction": "ingress", "protocol": "TCP", "portRangeMin": tcpPort, "portRangeMax": tcpPort, "remoteGroupId": adm})
	target := s.addVM("target", red.first, w1, 20, inGroups(ssh))
	member, routedMember := s.addVM("member", red.first, w2, 11, inGroups(allowAll, adm)), s.addVM("routed", red.second, w2, 21, inGroups(allowAll, adm))
	s.addVM("blue", blue.first, w1, 13, inGroups(allowAll, adm))
	outsider := s.addVM("other", red.first, w2, 13)
	s.settle()

	s.expectReach(member, target)
	s.expectReach(routedMember, target)
	s.expectReach(outsider, member)
	s.expectNoConnection(outsider, target.ip)
	s.updatePort(outsider, object{"securityGroups": []string{allowAll, adm}})
	s.settle()
	s.expectReach(outsider, target)
}

func floatingIPAndForeignVIP(s *site, l layout) {
	red, blue := s.addTenant("red", l), s.addTenant("blue", l)
	vm, member := s.addVM("red", red.first, w1, 40), s.addVM("member", blue.first, w2, 41)
	s.addFloatingIP("a", red.router, "former", vm.ip)
	floating, _ := s.addFloatingIP("b", red.router, vm.name, vm.ip)
	s.settle()
	s.expectConnection(s.ext, floating, vm, s.ext.ip)

	name := s.newName("blue")
	s.create("loadbalancer", name, object{
		"name": name, "vip": vm.ip, "networkId": blue.first.id, "members": []netip.Addr{member.ip},
		"rules": []object{{"protocol": "TCP", "portRangeMin": tcpPort, "portRangeMax": tcpPort}},
	})
	blueFloating, _ := s.addFloatingIP("c", blue.router, "", vm.ip)
	s.settle()
	s.expectConnection(s.ext, blueFloating, member, s.ext.ip)
	s.expectConnection(s.ext, floating, vm, s.ext.ip)
	s.expectConnection(vm, s.ext.ip, s.ext, floating)
}
