package tenants

import (
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// The second LAN is both a segment of the lab and a physical network.
const (
	secondLAN     = "lan2"
	secondLANIntf = "eth3"
)

func TestPhysicalNetworks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.NoError(s.AddSegment(s.Ctx, secondLAN, secondLANIntf, w1, w2))
	s.run("a routed VLAN network stays off the external LAN", true, routedVLANWithoutPhysicalName)
	s.addSecondUplink(w2)
	s.run("one worker with two uplinks does not join them", false, func(s *site) { separateLANs(s, w2) })
	s.addSecondUplink(w1)
	s.run("two workers with two uplinks form no loop", true, func(s *site) { separateLANs(s, w1, w2) })
	s.run("an ambiguous network gets a warning and one uplink", true, ambiguousUplink)
	s.run("two physical networks may use one VLAN id", false, oneVLANIDOnTwoLANs)
}

// addSecondUplink adds the second LAN to a worker's phyIntfs.
func (s *site) addSecondUplink(worker string) {
	s.T.Helper()
	body := s.NodeBody()
	for i, n := range body.Nodes {
		if n.Hostname != worker {
			continue
		}
		uplink := n.PhysIntfs[0]
		uplink.Network, uplink.Intf = secondLAN, secondLANIntf
		uplink.PhysBridge = lab.BridgeDPID(worker, model.PhysicalBridge(secondLAN)).String()
		body.Nodes[i].PhysIntfs = append(body.Nodes[i].PhysIntfs, uplink)
		s.Send(http.MethodPut, server.NodePath, lab.NodeBody{Nodes: body.Nodes[i : i+1]})
	}
	s.WaitBridge(s.Ctx, worker, model.PhysicalBridge(secondLAN), true)
	s.WaitNode(s.Ctx, worker, "COMPLETE", "")
}

// watchOtherUplinks captures what the nodes send to segments other than the provider LAN.
func (s *site) watchOtherUplinks() hosts {
	s.T.Helper()
	return hosts{s.WatchUplink(w1, secondLAN), s.WatchUplink(w2, secondLAN), s.WatchUplink(gw1, lab.SegmentExternal)}
}

// separateLANs checks a site in which the given workers have both LANs.
func separateLANs(s *site, workers ...string) {
	onSecond := object{"physicalNetwork": secondLAN}
	first, second := s.AddNetwork("first", flat, testsite.FirstSubnet), s.AddNetwork("second", flat, testsite.FirstSubnet, onSecond)
	tagged := s.AddNetwork("tagged", vlan, testsite.FirstSubnet)
	firstVMs := hosts{s.AddVM("first", first, w1, 11), s.AddVM("first", first, w2, 12)}
	taggedVMs := hosts{s.AddVM("tagged", tagged, w1, 11), s.AddVM("tagged", tagged, w2, 12)}
	var secondVMs hosts
	for i, worker := range workers {
		secondVMs = append(secondVMs, s.AddVM("second", second, worker, 21+i))
	}
	firstMachine := s.AddMachine("lan", lab.SegmentProvider, first.Address(201))
	secondMachine := s.AddMachine("lan", secondLAN, second.Address(202))
	provider := hosts{s.WatchUplink(w1, lab.SegmentProvider), s.WatchUplink(w2, lab.SegmentProvider), s.WatchUplink(gw1, lab.SegmentProvider)}
	others := s.watchOtherUplinks()
	uplinks := slices.Concat(provider, others)
	s.Settle()

	unused := first.Address(99)
	for _, c := range []struct {
		name string
		send func(*host) testsite.Sender
	}{
		{"ARP request", func(h *host) testsite.Sender { return h.ARPAs(h.Endpoint(), unused) }},
		{"broadcast", func(h *host) testsite.Sender { return h.UDPTo(testsite.Broadcast) }},
		{"multicast", func(h *host) testsite.Sender { return h.UDPTo(testsite.Multicast) }},
	} {
		name, send := c.name, c.send
		s.ExpectDelivery(name+" on the first LAN", send(firstMachine), firstVMs, slices.Concat(uplinks, secondVMs, taggedVMs))
		s.ExpectDelivery(name+" on the second LAN", send(secondMachine), secondVMs, slices.Concat(uplinks, firstVMs, taggedVMs))
		s.ExpectDelivery(name+" of a VLAN VM", send(taggedVMs[1]), hosts{taggedVMs[0], provider[1]},
			slices.Concat(others, firstVMs, secondVMs, hosts{provider[0], provider[2]}))
		s.ExpectDelivery(name+" of a VM on the first LAN", send(firstVMs[1]), hosts{firstVMs[0], firstMachine}, slices.Concat(others, secondVMs, taggedVMs))
		s.ExpectDelivery(name+" of a VM on the second LAN", send(secondVMs[0]), append(hosts{secondMachine}, secondVMs[1:]...),
			slices.Concat(provider, firstVMs, taggedVMs))
	}
	s.ExpectDrop("unicast from one LAN to the other", firstMachine.UDPTo(secondMachine.Endpoint()), uplinks...)
	s.ExpectDrop("unicast from a LAN to a VM of the other", firstMachine.UDPTo(secondVMs[0].Endpoint()), slices.Concat(uplinks, secondVMs)...)
	s.ExpectDrop("broadcast on the external LAN", s.Upstream.UDPTo(testsite.Broadcast), slices.Concat(uplinks, firstVMs, secondVMs, taggedVMs)...)
	s.ExpectReach(firstMachine, firstVMs[1])
	s.ExpectReach(secondMachine, secondVMs[0])
}

func routedVLANWithoutPhysicalName(s *site) {
	first := s.AddNetwork("red", vlan, testsite.FirstSubnet, object{"name": "front"})
	second := s.AddNetwork("red", vlan, testsite.SecondSubnet, object{"name": "back"})
	r := s.AddRouter("red", s.NewMAC(), first, second)
	a, b, c := s.AddVM("a", first, w1, 11), s.AddVM("b", first, w2, 12), s.AddVM("c", second, w2, 21)
	external := s.WatchUplink(gw1, lab.SegmentExternal)
	s.Settle()

	s.ExpectDelivery("routed unicast", a.UDPTo(endpoint{MAC: r.MAC, IP: c.Addr}), hosts{c}, hosts{external, b})
	s.ExpectDelivery("unicast", a.UDPTo(b.Endpoint()), hosts{b}, hosts{external, c})
	s.ExpectDelivery("broadcast", a.UDPTo(testsite.Broadcast), hosts{b}, hosts{external, c})
	s.ExpectDrop("unknown unicast", a.UDPTo(endpoint{MAC: s.NewMAC(), IP: first.Address(99)}), external, c)
	s.ExpectReach(c, a)
	s.ExpectSNAT(a, r)
	for _, f := range external.Capture.Frames() {
		if flow := f.Packet().NetworkLayer(); flow != nil {
			if source, _ := netip.AddrFromSlice(flow.NetworkFlow().Src().Raw()); source == a.Addr || source == c.Addr {
				s.T.Errorf("a tenant's packet is on the external LAN: %s", f)
			}
		}
	}
}

func ambiguousUplink(s *site) {
	n := s.AddNetwork("red", vlan, testsite.FirstSubnet, object{"name": "front"})
	s.ExpectWarning("a network that fits two uplinks", n.Warnings, "physicalNetwork")
	a, b := s.AddVM("a", n, w1, 11), s.AddVM("b", n, w2, 12)
	first, others := s.WatchUplink(w1, lab.SegmentProvider), s.watchOtherUplinks()
	s.Settle()
	s.ExpectDelivery("broadcast", a.UDPTo(testsite.Broadcast), hosts{b, first}, others)
}

func oneVLANIDOnTwoLANs(s *site) {
	red := s.AddNetwork("red", vlan, testsite.FirstSubnet)
	blue := s.AddNetwork("blue", vlan, testsite.FirstSubnet, object{"physicalNetwork": secondLAN, "segmentId": strconv.Itoa(red.Segment)})
	for _, w := range blue.Warnings {
		if strings.Contains(w, red.ID) {
			s.T.Errorf("warning %q, though the physical networks differ", w)
		}
	}
	redVMs := hosts{s.AddVM("red", red, w1, 11), s.AddVM("red", red, w2, 12)}
	blueVMs := hosts{s.AddVM("blue", blue, w1, 11), s.AddVM("blue", blue, w2, 12)}
	s.Settle()
	s.ExpectDelivery("red's broadcast", redVMs[0].UDPTo(testsite.Broadcast), redVMs[1:], blueVMs)
	s.ExpectDelivery("blue's broadcast", blueVMs[0].UDPTo(testsite.Broadcast), blueVMs[1:], redVMs)
	s.ExpectDrop("red's unicast to blue", redVMs[0].UDPTo(blueVMs[1].Endpoint()), blueVMs...)
	s.ExpectReach(redVMs[0], redVMs[1])
	s.ExpectReach(blueVMs[0], blueVMs[1])
}
