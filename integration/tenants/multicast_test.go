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

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
)

func multicastAndGroups(s *site, l layout) {
	red := s.AddTenant("red", l)
	source := s.AddVM("source", red.First, w1, 11)
	open := hosts{s.AddVM("open", red.First, w1, 12), s.AddVM("open", red.First, w2, 13)}
	closed := hosts{s.AddVM("closed", red.First, w1, 14, testsite.InGroups(testsite.EgressOnly)), s.AddVM("closed", red.First, w2, 15, testsite.InGroups(testsite.EgressOnly))}
	udpRule := object{"direction": "ingress", "protocol": "UDP", "portRangeMin": testsite.UDPPort, "portRangeMax": testsite.UDPPort, "remoteIpPrefix": source.Addr.String() + "/32"}
	udpOnly := s.AddVM("udp", red.First, w2, 16, testsite.InGroups(s.AddGroup(s.NewName("udp"), udpRule)))
	vrrpOnly := s.AddVM("vrrp", red.First, w1, 17, testsite.InGroups(s.AddGroup(s.NewName("vrrp"), object{"direction": "ingress", "protocol": "112"})))
	var strangers hosts
	if l != flat { // FLAT networks on one physical network are one broadcast domain
		strangers = hosts{s.AddVM("routed", red.Second, w1, 21), s.AddVM("blue", s.AddNetwork("blue", l, testsite.FirstSubnet), w2, 12)}
	}
	s.Settle()

	never := slices.Concat(closed, strangers)
	for _, to := range []endpoint{testsite.Multicast, testsite.Broadcast, {MAC: testsite.BroadcastMAC, IP: red.First.Address(255)}} {
		s.ExpectDelivery("UDP to "+to.IP.String(), source.UDPTo(to), append(hosts{udpOnly}, open...), append(hosts{source, vrrpOnly}, never...))
		s.ExpectDelivery("UDP from another source to "+to.IP.String(), open[1].UDPTo(to), hosts{source, open[0]}, append(hosts{open[1], udpOnly, vrrpOnly}, never...))
		s.ExpectDrop("UDP without an egress rule to "+to.IP.String(), udpOnly.UDPTo(to), source, open[0], open[1])
	}
	vrrp := func(payload []byte) error {
		group := endpoint{MAC: net.HardwareAddr{0x01, 0x00, 0x5e, 0, 0, 18}, IP: netip.MustParseAddr("224.0.0.18")}
		ethernet, ip := testsite.Headers(open[1].Endpoint(), group, layers.IPProtocolVRRP)
		return open[1].SendLayers(ethernet, ip, gopacket.Payload(payload))
	}
	s.ExpectDelivery("VRRP", vrrp, hosts{source, open[0], vrrpOnly}, append(hosts{open[1], udpOnly}, never...))
	s.ExpectDelivery("gratuitous ARP", source.GratuitousARP(source.Addr), slices.Concat(open, closed, hosts{udpOnly, vrrpOnly}), append(hosts{source}, strangers...))

	s.UpdatePort(open[1], object{"securityGroups": []string{testsite.EgressOnly}})
	s.UpdatePort(closed[1], object{"securityGroups": []string{testsite.IngressOnly}})
	s.Settle()
	s.ExpectDelivery("UDP after a change of groups", source.UDPTo(testsite.Multicast), hosts{open[0], closed[1]}, hosts{open[1], closed[0]})
}

func hundredReceivers(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	near, far := s.AddVM("near", n, w1, 11), s.AddVM("far", n, w2, 12)
	receivers := s.addReceivers(n, w1, 100)
	s.Settle()
	s.ExpectDelivery("multicast from the same worker", near.UDPTo(testsite.Multicast), receivers, nil)
	s.ExpectDelivery("multicast from the other worker", far.UDPTo(testsite.Multicast), receivers, nil)
	s.ExpectDelivery("gratuitous ARP", far.GratuitousARP(far.Addr), receivers, nil)
}

// addReceivers adds bound ports whose interfaces only capture. They share a namespace, which is
// much faster than a VM each.
func (s *site) addReceivers(n *testsite.Network, worker string, count int) hosts {
	s.T.Helper()
	node := s.Node(worker)
	ns, err := s.AddNamespace(s.Ctx, s.NewName("receivers"))
	s.NoError(err)
	var taps, guests strings.Builder
	var plug, unplug []string
	receivers := make(hosts, count)
	for i := range receivers {
		h := &host{Name: s.NewName("rx"), MAC: s.NewMAC(), Addr: n.Address(100 + i)}
		receivers[i] = h
		tap := "tap-" + h.Name
		fmt.Fprintf(&taps, "link add %[1]s type veth peer name %[2]s netns %[3]s\nlink set %[1]s addrgenmode none\nlink set %[1]s up\n", tap, h.Name, ns.Name)
		fmt.Fprintf(&guests, "link set %[1]s addrgenmode none\nlink set %[1]s up\n", h.Name)
		plug = append(plug, "--", "add-port", n.Bridge, tap)
		if n.Tag != 0 {
			plug = append(plug, fmt.Sprintf("tag=%d", n.Tag))
		}
		plug = append(plug, "--", "set", "interface", tap, fmt.Sprintf("external_ids:attached-mac=%q", h.MAC))
		unplug = append(unplug, "--", "del-port", tap)
	}
	s.NoError(node.NS.IP(s.Ctx, "-batch", s.writeFile("taps", taps.String())))
	s.NoError(ns.IP(s.Ctx, "-batch", s.writeFile("guests", guests.String())))
	for _, h := range receivers {
		s.Add("port", h.MAC.String(), testsite.PortBody(h.Name, n, h.MAC, h.Addr))
	}
	s.NoError(node.Vsctl(s.Ctx, plug...))
	s.T.Cleanup(func() { s.NoError(node.Vsctl(s.Ctx, unplug...)) })

	// The kernel takes long to open and close a packet socket, but does so for many at once.
	var group sync.WaitGroup
	errs := make([]error, count)
	for i, h := range receivers {
		group.Go(func() { h.Capture, errs[i] = probe.StartCapture(ns, h.Name) })
	}
	group.Wait()
	s.T.Cleanup(func() {
		for _, h := range receivers {
			if h.Capture != nil {
				group.Go(func() { _, _ = h.Capture.Stop() })
			}
		}
		group.Wait()
	})
	s.NoError(errors.Join(errs...))
	return receivers
}
