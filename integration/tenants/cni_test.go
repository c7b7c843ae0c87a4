package tenants

import (
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
)

// plugByCNI creates a container and connects it with the CNI plugin.
func (s *site) plugByCNI(role, worker string, at endpoint, args string) *host {
	s.T.Helper()
	name := s.NewName(role)
	ns, err := s.AddNamespace(s.Ctx, name)
	s.NoError(err)
	call := lab.CNICall{Binary: s.Binary, Container: ns, IfName: "eth0", Args: args + ";MAC=" + at.MAC.String(), Config: object{"mtu": 1400}}
	_, err = s.Node(worker).CNI(s.Ctx, "ADD", call)
	s.NoError(err)
	s.T.Cleanup(func() {
		_, err := s.Node(worker).CNI(s.Ctx, "DEL", call)
		s.NoError(err)
	})
	h := s.NewHost(&lab.Host{NS: ns, Name: name}, at.MAC.String(), at.IP.String())
	s.RunIP(h, "address", "add", at.IP.String()+"/24", "dev", "eth0")
	return h
}

func pluginPort(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	near, far := s.AddVM("near", n, w1, 12), s.AddVM("far", n, w2, 13)
	at := endpoint{MAC: s.NewMAC(), IP: n.Address(11)}

	// The pod has the MAC of a port that is not its own, and is there first.
	impostor := s.plugByCNI("pod", w1, at, lab.PodArgs("impostor", "3f1c7a52"))
	vm := s.plugByCNI("vm", w1, at, "")
	s.Settle()
	s.ExpectDrop("from an interface without a port", vm.UDPTo(testsite.Broadcast), near, far, impostor)
	s.ExpectDelivery("broadcast before the port exists", near.UDPTo(testsite.Broadcast), hosts{far}, hosts{vm, impostor})

	s.Add("port", at.MAC.String(), testsite.PortBody(vm.Name, n, at.MAC, at.IP))
	s.Settle()
	for _, peer := range []*host{near, far} {
		s.ExpectReach(vm, peer)
		s.ExpectDelivery("unicast from "+peer.Name, peer.UDPTo(at), hosts{vm}, hosts{impostor})
		s.ExpectDrop("from the pod to "+peer.Name, impostor.UDPTo(peer.Endpoint()), peer)
	}
	s.ExpectDelivery("broadcast", near.UDPTo(testsite.Broadcast), hosts{far, vm}, hosts{impostor})

	// Nor does the pod get the port while the VM is away.
	s.RunIP(vm, "link", "set", "eth0", "down")
	s.Settle()
	s.ExpectDrop("unicast while the VM is down", near.UDPTo(at), impostor)
}
