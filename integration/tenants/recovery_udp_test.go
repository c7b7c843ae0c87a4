package tenants

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"kvnet/integration/lab"
)

func TestUDPFlowsKeepTheirPortsInAGatewayChange(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Gateways: 2, Workers: 2})
	for i, l := range drawn(s, []layoutPair{{vxlanOnBrInt, vxlan}, {vlan, vlan}}) {
		s.run(l.String(), i == 0, func(s *site) { udpPortsStay(s, l) })
	}
}

// udpPortsStay has VMs that send from one port to one server. After each move, those with a remapped port send first.
func udpPortsStay(s *site, l layoutPair) {
	const sipPort = 5060
	red := s.addMixedTenant("red", l)
	vms := hosts{s.AddVM("kept", red.First, w1, 11), s.AddVM("second", red.First, w2, 12), s.AddVM("third", red.Second, w2, 13)}
	s.Settle()
	registrar, at := s.openUDP(s.Upstream, sipPort), netip.AddrPortFrom(s.Upstream.Addr, sipPort)
	var phones []*net.UDPConn
	var public []netip.AddrPort
	for _, vm := range vms { // the server does not respond, so one datagram must suffice
		phone := s.openUDP(vm, sipPort)
		phones, public = append(phones, phone), append(public, s.expectDatagram("from "+vm.Name, phone, at, registrar, s.NewToken()))
	}
	s.Settle() // the leader stores the remapped ports

	for move := range 2 {
		s.moveRouter(red.Router)
		for i, vm := range slices.Backward(vms) {
			if seen := s.expectDatagram("from "+vm.Name, phones[i], at, registrar, s.NewToken()); seen != public[i] {
				s.T.Fatalf("after move %d, %s sends from %s, want %s", move+1, vm.Name, seen, public[i])
			}
			s.expectDatagram("to "+vm.Name, registrar, public[i], phones[i], s.NewToken())
		}
	}
}
