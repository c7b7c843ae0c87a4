// Package announce writes the responders for a router's addresses in its internal networks, with their gratuitous ARP or unsolicited
// neighbour advertisements. Guests cache a MAC for minutes, so they must be told when it changes. It also builds the RARP for VMs' MACs.
package announce

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// OnGateway writes a responder for each uplink of a FLAT or VLAN network, and tells the machines and switches there that the
// router's MAC is at its gateway (row S-18 of docs/develop/onos-differences.md). The MAC is the same on every gateway, so without
// that they would keep sending to the former one.
func OnGateway(set *rule.Set, site handlers.Site, n *model.Network, tag uint16, r handlers.ARPResponder) {
	announcement := &flow.Announcement{
		Address: r.IP, Scope: n.ID, Ports: site.PortsTo(set.View(), n),
		Frame: string(packet.Tagged(packet.AnnouncementFrame(r.MAC, r.IP), tag)), Roams: true,
	}
	arrivals, _ := site.IngressMatches(set.View(), n.ID, tag) // package network says what is missing
	for _, r.From = range arrivals {
		responder := r.Rule()
		responder.Announce = announcement
		set.On(site.Integration).Add(responder)
		announcement = nil // it leaves by all uplinks
	}
}

// OnWorkers writes a responder for each bridge of a tunnel network, and tells the VMs there. Each bridge responds by itself,
// so each has its own scope.
func OnWorkers(set *rule.Set, t handlers.Tunnel, r handlers.ARPResponder) {
	segment := handlers.TunnelSegment(t.Segment)
	responder := handlers.InSegment(segment, r.Rule())
	for _, s := range handlers.SwitchesOf(set.View(), t.Network) {
		responder.Announce = &flow.Announcement{
			Address: r.IP, Scope: t.Network + " on " + s.Name + " of " + s.Worker, Frame: string(packet.AnnouncementFrame(r.MAC, r.IP)),
			Actions: []flow.Action{segment.Load(), flow.Resubmit{Table: flow.TableForward}},
		}
		set.On(s.DPID).Add(responder)
	}
}
