package diagnosis

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// isRouterAddress reports whether an address is a network's gateway, and a router of kvnet responds for it.
func isRouterAddress(db state.Snapshot, n *model.Network, ip netip.Addr) bool {
	isGateway := ip == n.GatewayIP || ip == n.Gateway6() && n.Addressing6().Served()
	return ip.IsValid() && isGateway && handlers.GatewayAddress(db.View, n.ID).IsValid()
}

func routerAsDNSServer(db state.Snapshot, n *model.Network, resolves string) (out lint.Findings) {
	for _, ip := range n.DNSes {
		if isRouterAddress(db, n, ip) {
			out.Add("the DNS server %s is the address of the network's router, which resolves %s: name a DNS server that the VMs can reach", ip, resolves)
		}
	}
	return out
}

// onlyLocalNames is advice, because an isolated network may need no other names.
func onlyLocalNames(db state.Snapshot, n *model.Network) lint.Findings {
	if !hasLocalNames(n) {
		return nil
	}
	return routerAsDNSServer(db, n, "only local names")
}

// routerAsServer warns of a habit from home routers, which also serve names, time and boot files.
func routerAsServer(db state.Snapshot, n *model.Network) (out lint.Findings) {
	if !hasLocalNames(n) {
		out = routerAsDNSServer(db, n, "no names")
	}
	for _, ip := range n.DHCPOptions.NTPServers {
		if isRouterAddress(db, n, ip) {
			out.Add("{dhcpOptions.ntpServers}: %s is the address of the network's router, which is no time server: name one that the VMs can reach", ip)
		}
	}
	if ip := n.DHCPOptions.BootServer; isRouterAddress(db, n, ip) {
		out.Add("{dhcpOptions.bootServer} %s is the address of the network's router, which serves no files: name a server that the VMs can reach", ip)
	}
	return out
}

// maxTunnelMTU is 0 while no agent has reported. As a fact, it spares its readers the agents' other reports.
var maxTunnelMTU = state.NewFact(func(db state.View, _ struct{}) int32 {
	limit, _ := defaults.MaxTunnelMTU(db)
	return limit
})

// exceedsUnderlay warns of an MTU that the tunnels cannot carry. The limit does not hold for GRE, which has a shorter header.
func exceedsUnderlay(db state.Snapshot, n *model.Network) lint.Findings {
	if !n.Type.IsTunnel() || n.Type == model.NetworkGRE {
		return nil
	}
	limit := maxTunnelMTU.Of(db.View, struct{}{})
	switch {
	case limit == 0 || n.TaggedMTU() <= limit:
		return nil
	case n.Plain:
		return lint.Found("{mtu} %d leaves no room for a VLAN tag between the nodes, so full frames are lost: a plain network can have %d", n.MTU, limit-model.VLANTagLength)
	}
	return lint.Found("{mtu} %d is more than the %d that the network between the nodes carries: longer packets are lost", n.MTU, limit)
}

// SegmentConflicts says which older network has the tunnel key or the VLAN of a stored network.
func SegmentConflicts(db state.Snapshot, n *model.Network) []string {
	if n.VLAN() == 0 {
		return segmentWarnings(db, n).Strings()
	}
	for other := range db.NetworksByVLAN(n.VLAN()) {
		if model.Older(other, n) { // spares the usual network a pass over all nodes
			return vlanConflict(db, n, carriers(db, n)).Strings()
		}
	}
	return nil
}

// segmentWarnings says that a tunnel network waits for its segment id.
func segmentWarnings(db state.Snapshot, n *model.Network) lint.Findings {
	segment, ok := n.Segment()
	if !ok || !n.Type.IsTunnel() {
		return nil
	}
	if first := db.NetworkBySegment(segment); first != nil && first.ID != n.ID {
		return lint.Found("the network has no effect as long as the older %s has {segmentId} %d, too", lint.Name(n, first), segment)
	}
	return nil
}
