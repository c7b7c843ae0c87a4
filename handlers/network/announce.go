package network

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// announcement tells the machines and switches of network n that the router's MAC is
// at its gateway (row S-18 of docs/deviations.md). The MAC is the same on every
// gateway, so without it they would go on sending to the gateway before.
func announcement(db state.View, site handlers.Site, n *model.Network, ip netip.Addr, tag uint16) *flow.Announcement {
	return &flow.Announcement{
		Address: ip, Scope: n.ID, Ports: site.PortsTo(db, n),
		Frame: string(packet.Tagged(packet.AnnouncementFrame(site.MAC, ip), tag)), Roams: true,
	}
}
