package tenants

import "kvnet/integration/lab"

// plugByCNI creates a container and connects it with the CNI plugin.
func (s *site) plugByCNI(role, worker string, at endpoint, args string) *host {
	s.t.Helper()
	name := s.newName(role)
	ns, err := s.AddNamespace(s.ctx, name)
	s.must(err)
	call := lab.CNICall{Binary: s.Binary, Container: ns, IfName: "eth0", Args: args + ";MAC=" + at.mac.String(), Config: object{"mtu": 1400}}
	_, err = s.Node(worker).CNI(s.ctx, "ADD", call)
	s.must(err)
	s.t.Cleanup(func() {
		_, err := s.Node(worker).CNI(s.ctx, "DEL", call)
		s.must(err)
	})
	h := s.newHost(&lab.Host{NS: ns, Name: name}, at.mac.String(), at.ip.String())
	s.ip(h, "address", "add", at.ip.String()+"/24", "dev", "eth0")
	return h
}

func pluginPort(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	near, far := s.addVM("near", n, w1, 12), s.addVM("far", n, w2, 13)
	at := endpoint{s.newMAC(), n.address(11)}

	// The pod has the MAC of a port that is not its own, and is there first.
	impostor := s.plugByCNI("pod", w1, at, lab.PodArgs("impostor", "3f1c7a52"))
	vm := s.plugByCNI("vm", w1, at, "")
	s.settle()
	s.expectDrop("from an interface without a port", vm.udpTo(broadcast), near, far, impostor)
	s.expectDelivery("broadcast before the port exists", near.udpTo(broadcast), hosts{far}, hosts{vm, impostor})

	s.create("port", at.mac.String(), portBody(vm.name, n, at.mac, at.ip))
	s.settle()
	for _, peer := range []*host{near, far} {
		s.expectReach(vm, peer)
		s.expectDelivery("unicast from "+peer.name, peer.udpTo(at), hosts{vm}, hosts{impostor})
		s.expectDrop("from the pod to "+peer.name, impostor.udpTo(peer.endpoint()), peer)
	}
	s.expectDelivery("broadcast", near.udpTo(broadcast), hosts{far, vm}, hosts{impostor})

	// Nor does the pod get the port while the VM is away.
	s.ip(vm, "link", "set", "eth0", "down")
	s.settle()
	s.expectDrop("unicast while the VM is down", near.udpTo(at), impostor)
}
