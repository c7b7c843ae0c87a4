package tenants

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/probe"
)

func multicastAndGroups(s *site, l layout) {
	red := s.addTenant("red", l)
	source := s.addVM("source", red.first, w1, 11)
	open := hosts{s.addVM("open", red.first, w1, 12), s.addVM("open", red.first, w2, 13)}
	closed := hosts{s.addVM("closed", red.first, w1, 14, inGroups(egressOnly)), s.addVM("closed", red.first, w2, 15, inGroups(egressOnly))}
	udpRule := object{"direction": "ingress", "protocol": "UDP", "portRangeMin": udpPort, "portRangeMax": udpPort, "remoteIpPrefix": source.ip.String() + "/32"}
	udpOnly := s.addVM("udp", red.first, w2, 16, inGroups(s.addGroup(s.newName("udp"), udpRule)))
	vrrpOnly := s.addVM("vrrp", red.first, w1, 17, inGroups(s.addGroup(s.newName("vrrp"), object{"direction": "ingress", "protocol": "112"})))
	var strangers hosts
	if l != flat { // FLAT networks on one physical network are one broadcast domain
		strangers = hosts{s.addVM("routed", red.second, w1, 21), s.addVM("blue", s.addNetwork("blue", l, firstSubnet), w2, 12)}
	}
	s.settle()

	never := slices.Concat(closed, strangers)
	for _, to := range []endpoint{multicast, broadcast, {broadcastMAC, red.first.address(255)}} {
		s.expectDelivery("UDP to "+to.ip.String(), source.udpTo(to), append(hosts{udpOnly}, open...), append(hosts{source, vrrpOnly}, never...))
		s.expectDelivery("UDP from another source to "+to.ip.String(), open[1].udpTo(to), hosts{source, open[0]}, append(hosts{open[1], udpOnly, vrrpOnly}, never...))
		s.expectDrop("UDP without an egress rule to "+to.ip.String(), udpOnly.udpTo(to), source, open[0], open[1])
	}
	vrrp := func(payload []byte) error {
		group := endpoint{net.HardwareAddr{0x01, 0x00, 0x5e, 0, 0, 18}, netip.MustParseAddr("224.0.0.18")}
		ethernet, ip := headers(open[1].endpoint(), group, layers.IPProtocolVRRP)
		return open[1].sendLayers(ethernet, ip, gopacket.Payload(payload))
	}
	s.expectDelivery("VRRP", vrrp, hosts{source, open[0], vrrpOnly}, append(hosts{open[1], udpOnly}, never...))
	s.expectDelivery("gratuitous ARP", source.gratuitousARP(source.ip), slices.Concat(open, closed, hosts{udpOnly, vrrpOnly}), append(hosts{source}, strangers...))

	s.updatePort(open[1], object{"securityGroups": []string{egressOnly}})
	s.updatePort(closed[1], object{"securityGroups": []string{ingressOnly}})
	s.settle()
	s.expectDelivery("UDP after a change of groups", source.udpTo(multicast), hosts{open[0], closed[1]}, hosts{open[1], closed[0]})
}

func hundredReceivers(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	near, far := s.addVM("near", n, w1, 11), s.addVM("far", n, w2, 12)
	receivers := s.addReceivers(n, w1, 100)
	s.settle()
	s.expectDelivery("multicast from the same worker", near.udpTo(multicast), receivers, nil)
	s.expectDelivery("multicast from the other worker", far.udpTo(multicast), receivers, nil)
	s.expectDelivery("gratuitous ARP", far.gratuitousARP(far.ip), receivers, nil)
}

// addReceivers adds bound ports whose interfaces only capture. They share a namespace, which is
// much faster than a VM each.
func (s *site) addReceivers(n *network, worker string, count int) hosts {
	s.t.Helper()
	node := s.Node(worker)
	ns, err := s.AddNamespace(s.ctx, s.newName("receivers"))
	s.must(err)
	var taps, guests strings.Builder
	var plug, unplug []string
	receivers := make(hosts, count)
	for i := range receivers {
		h := &host{name: s.newName("rx"), mac: s.newMAC(), ip: n.address(100 + i)}
		receivers[i] = h
		tap := "tap-" + h.name
		fmt.Fprintf(&taps, "link add %[1]s type veth peer name %[2]s netns %[3]s\nlink set %[1]s addrgenmode none\nlink set %[1]s up\n", tap, h.name, ns.Name)
		fmt.Fprintf(&guests, "link set %[1]s addrgenmode none\nlink set %[1]s up\n", h.name)
		plug = append(plug, "--", "add-port", n.bridge, tap)
		if n.tag != 0 {
			plug = append(plug, fmt.Sprintf("tag=%d", n.tag))
		}
		plug = append(plug, "--", "set", "interface", tap, fmt.Sprintf("external_ids:attached-mac=%q", h.mac))
		unplug = append(unplug, "--", "del-port", tap)
	}
	s.must(node.NS.IP(s.ctx, "-batch", s.writeFile("taps", taps.String())))
	s.must(ns.IP(s.ctx, "-batch", s.writeFile("guests", guests.String())))
	for _, h := range receivers {
		s.create("port", h.mac.String(), portBody(h.name, n, h.mac, h.ip))
	}
	s.must(node.Vsctl(s.ctx, plug...))
	s.t.Cleanup(func() { s.must(node.Vsctl(s.ctx, unplug...)) })

	// The kernel takes long to open and close a packet socket, but does so for many at once.
	var group sync.WaitGroup
	errs := make([]error, count)
	for i, h := range receivers {
		group.Go(func() { h.capture, errs[i] = probe.StartCapture(ns, h.name) })
	}
	group.Wait()
	s.t.Cleanup(func() {
		for _, h := range receivers {
			if h.capture != nil {
				group.Go(func() { _, _ = h.capture.Stop() })
			}
		}
		group.Wait()
	})
	s.must(errors.Join(errs...))
	return receivers
}
