// Package announce builds the gratuitous ARP and unsolicited neighbour advertisements for the addresses that a router has in
// its internal networks. Guests cache a MAC for minutes, so they must be told when it changes. It also builds the RARP for VMs' MACs.
package announce

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// OnGateway tells the machines and switches of a FLAT or VLAN network that the router's MAC is at its gateway (row S-18 of
// docs/develop/deviations.md). The MAC is the same on every gateway, so without it they would keep sending to the former one.
func OnGateway(db state.View, site handlers.Site, n *model.Network, ip netip.Addr, tag uint16) *flow.Announcement {
	return &flow.Announcement{
		Address: ip, Scope: n.ID, Ports: site.PortsTo(db, n),
		Frame: string(packet.Tagged(packet.AnnouncementFrame(site.MAC, ip), tag)), Roams: true,
	}
}

// OnWorker tells the VMs of a tunnel network on one bridge. Each bridge responds by itself, so each has its own scope.
func OnWorker(s handlers.Switch, segment handlers.Segment, mac model.MAC, network string, ip netip.Addr) *flow.Announcement {
	return &flow.Announcement{
		Address: ip, Scope: network + " on " + s.Name + " of " + s.Worker, Frame: string(packet.AnnouncementFrame(mac, ip)),
		Actions: []flow.Action{segment.Load(), flow.Resubmit{Table: flow.TableForward}},
	}
}
