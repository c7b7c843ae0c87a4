package tenants

import (
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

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
	s.must(s.AddSegment(s.ctx, secondLAN, secondLANIntf, w1, w2))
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
	s.t.Helper()
	body := s.NodeBody()
	for i, n := range body.Nodes {
		if n.Hostname != worker {
			continue
		}
		uplink := n.PhysIntfs[0]
		uplink.Network, uplink.Intf = secondLAN, secondLANIntf
		uplink.PhysBridge = lab.BridgeDPID(worker, model.PhysicalBridge(secondLAN)).String()
		body.Nodes[i].PhysIntfs = append(body.Nodes[i].PhysIntfs, uplink)
		s.write(http.MethodPut, server.NodePath, lab.NodeBody{Nodes: body.Nodes[i : i+1]})
	}
	s.WaitBridge(s.ctx, worker, model.PhysicalBridge(secondLAN), true)
	s.WaitNode(s.ctx, worker, "COMPLETE", "")
}

// watchOtherUplinks captures what the nodes send to segments other than the provider LAN.
func (s *site) watchOtherUplinks() hosts {
	s.t.Helper()
	return hosts{s.watchUplink(w1, secondLAN), s.watchUplink(w2, secondLAN), s.watchUplink(gw1, lab.SegmentExternal)}
}

// separateLANs checks a site in which the given workers have both LANs.
func separateLANs(s *site, workers ...string) {
	onSecond := object{"physicalNetwork": secondLAN}
	first, second := s.addNetwork("first", flat, firstSubnet), s.addNetwork("second", flat, firstSubnet, onSecond)
	tagged := s.addNetwork("tagged", vlan, firstSubnet)
	firstVMs := hosts{s.addVM("first", first, w1, 11), s.addVM("first", first, w2, 12)}
	taggedVMs := hosts{s.addVM("tagged", tagged, w1, 11), s.addVM("tagged", tagged, w2, 12)}
	var secondVMs hosts
	for i, worker := range workers {
		secondVMs = append(secondVMs, s.addVM("second", second, worker, 21+i))
	}
	firstMachine := s.addMachine("lan", lab.SegmentProvider, first.address(201))
	secondMachine := s.addMachine("lan", secondLAN, second.address(202))
	provider := hosts{s.watchUplink(w1, lab.SegmentProvider), s.watchUplink(w2, lab.SegmentProvider), s.watchUplink(gw1, lab.SegmentProvider)}
	others := s.watchOtherUplinks()
	uplinks := slices.Concat(provider, others)
	s.settle()

	unused := first.address(99)
	for _, c := range []struct {
		name string
		send func(*host) sender
	}{
		{"ARP request", func(h *host) sender { return h.arpAs(h.endpoint(), unused) }},
		{"broadcast", func(h *host) sender { return h.udpTo(broadcast) }},
		{"multicast", func(h *host) sender { return h.udpTo(multicast) }},
	} {
		name, send := c.name, c.send
		s.expectDelivery(name+" on the first LAN", send(firstMachine), firstVMs, slices.Concat(uplinks, secondVMs, taggedVMs))
		s.expectDelivery(name+" on the second LAN", send(secondMachine), secondVMs, slices.Concat(uplinks, firstVMs, taggedVMs))
		s.expectDelivery(name+" of a VLAN VM", send(taggedVMs[1]), hosts{taggedVMs[0], provider[1]},
			slices.Concat(others, firstVMs, secondVMs, hosts{provider[0], provider[2]}))
		s.expectDelivery(name+" of a VM on the first LAN", send(firstVMs[1]), hosts{firstVMs[0], firstMachine}, slices.Concat(others, secondVMs, taggedVMs))
		s.expectDelivery(name+" of a VM on the second LAN", send(secondVMs[0]), append(hosts{secondMachine}, secondVMs[1:]...),
			slices.Concat(provider, firstVMs, taggedVMs))
	}
	s.expectDrop("unicast from one LAN to the other", firstMachine.udpTo(secondMachine.endpoint()), uplinks...)
	s.expectDrop("unicast from a LAN to a VM of the other", firstMachine.udpTo(secondVMs[0].endpoint()), slices.Concat(uplinks, secondVMs)...)
	s.expectDrop("broadcast on the external LAN", s.ext.udpTo(broadcast), slices.Concat(uplinks, firstVMs, secondVMs, taggedVMs)...)
	s.expectReach(firstMachine, firstVMs[1])
	s.expectReach(secondMachine, secondVMs[0])
}

func routedVLANWithoutPhysicalName(s *site) {
	first := s.addNetwork("red", vlan, firstSubnet, object{"name": "front"})
	second := s.addNetwork("red", vlan, secondSubnet, object{"name": "back"})
	r := s.addRouter("red", s.newMAC(), first, second)
	a, b, c := s.addVM("a", first, w1, 11), s.addVM("b", first, w2, 12), s.addVM("c", second, w2, 21)
	external := s.watchUplink(gw1, lab.SegmentExternal)
	s.settle()

	s.expectDelivery("routed unicast", a.udpTo(endpoint{r.mac, c.ip}), hosts{c}, hosts{external, b})
	s.expectDelivery("unicast", a.udpTo(b.endpoint()), hosts{b}, hosts{external, c})
	s.expectDelivery("broadcast", a.udpTo(broadcast), hosts{b}, hosts{external, c})
	s.expectDrop("unknown unicast", a.udpTo(endpoint{s.newMAC(), first.address(99)}), external, c)
	s.expectReach(c, a)
	s.expectSNAT(a, r)
	for _, f := range external.capture.Frames() {
		if flow := f.Packet().NetworkLayer(); flow != nil {
			if source, _ := netip.AddrFromSlice(flow.NetworkFlow().Src().Raw()); source == a.ip || source == c.ip {
				s.t.Errorf("a tenant's packet is on the external LAN: %s", f)
			}
		}
	}
}

func ambiguousUplink(s *site) {
	n := s.addNetwork("red", vlan, firstSubnet, object{"name": "front"})
	s.expectWarning("a network that fits two uplinks", n.warnings, "physicalNetwork")
	a, b := s.addVM("a", n, w1, 11), s.addVM("b", n, w2, 12)
	first, others := s.watchUplink(w1, lab.SegmentProvider), s.watchOtherUplinks()
	s.settle()
	s.expectDelivery("broadcast", a.udpTo(broadcast), hosts{b, first}, others)
}

func oneVLANIDOnTwoLANs(s *site) {
	red := s.addNetwork("red", vlan, firstSubnet)
	blue := s.addNetwork("blue", vlan, firstSubnet, object{"physicalNetwork": secondLAN, "segmentId": strconv.Itoa(red.segment)})
	for _, w := range blue.warnings {
		if strings.Contains(w, red.id) {
			s.t.Errorf("warning %q, though the physical networks differ", w)
		}
	}
	redVMs := hosts{s.addVM("red", red, w1, 11), s.addVM("red", red, w2, 12)}
	blueVMs := hosts{s.addVM("blue", blue, w1, 11), s.addVM("blue", blue, w2, 12)}
	s.settle()
	s.expectDelivery("red's broadcast", redVMs[0].udpTo(broadcast), redVMs[1:], blueVMs)
	s.expectDelivery("blue's broadcast", blueVMs[0].udpTo(broadcast), blueVMs[1:], redVMs)
	s.expectDrop("red's unicast to blue", redVMs[0].udpTo(blueVMs[1].endpoint()), blueVMs...)
	s.expectReach(redVMs[0], redVMs[1])
	s.expectReach(blueVMs[0], blueVMs[1])
}
