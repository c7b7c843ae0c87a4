package securitygroup

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// network computes what passes all groups in a dual-stack network, as ARP does.
func network(db state.View, n *model.Network, out *rule.Output) { rule.IfIPv6(db, n, out, link) }

func link(db state.View, n *model.Network, out *rule.Output) {
	zone := handlers.ZoneOf(db, n.ID)
	if _, on := policyOf(db); !on || zone == 0 {
		return
	}
	segment := handlers.InVLAN(n.VLAN())
	if t := handlers.TunnelOf(db, n.ID); t != (handlers.Tunnel{}) {
		segment = handlers.TunnelSegment(t.Segment).Exactly()
	}
	bridges := out.Owner(db, name, "network", n.ID).On(shared.DPIDs(handlers.SwitchesOf(db, n.ID))...)
	trackFloods(bridges.Registers(segment))
	passLinkMessages(db, n.ID, bridges.In(flow.TableGroupRules, priorityWithoutGroups), flow.TableGroupAllowed)
}

// noConnection is the state of neighbour discovery and MLD. The table of the groups tracks only the prefixes of
// connections, so a match on a packet's own destination would cost a megaflow for each peer. But the switch compares the state first.
var noConnection = flow.Masked32{Mask: flow.CTNew | flow.CTEst | flow.CTRel}

var (
	anyMulticast  = netip.MustParsePrefix("ff00::/8")
	linkMulticast = netip.MustParsePrefix("ff02::/16")
)

// passLinkMessages sends what IPv6 needs to work in a network on to table next. Hop limit and destination keep all of it
// on that link. It writes nothing in IPv4.
func passLinkMessages(db state.View, network string, table rule.Draft, next uint8) {
	if db.Family() == model.IPv4 {
		return
	}
	n := db.Network(network)
	zone := handlers.ZoneOf(db, network)
	if n == nil || zone == 0 {
		return
	}
	inZone := reg.Zone.Is(uint32(zone))
	control := table.If(inZone).State(noConnection)
	discovery := control.TTL(packet.NDHopLimit)
	for _, destination := range []netip.Prefix{linkMulticast, model.LinkLocal, n.Prefix()} {
		discovery.Discovery(flow.NeighbourSolicitation).To(destination).Goto(next)
		discovery.Discovery(flow.NeighbourAdvertisement).To(destination).Goto(next)
	}
	for _, icmpType := range handlers.MulticastListenerTypes {
		control.TTL(1).ICMPType(icmpType).To(anyMulticast).Goto(next)
	}
	if handlers.HasExternalRouter(db, n.ID) {
		discovery.If(reg.Egress).ICMPType(flow.RouterSolicitation).To(linkMulticast).Goto(next)
		advertisements := discovery.If(reg.AnyIngress).ICMPType(flow.RouterAdvertisement)
		advertisements.To(linkMulticast).Goto(next)
		advertisements.To(model.LinkLocal).Goto(next)
	}
	if !n.ServesDHCP() {
		// Requests are matched by their connection, for the reason given at noConnection. Unless a packet is related, the
		// connection's addresses and ports are its own.
		requests := table.Matching(handlers.DHCPv6Request).Original().State(original).Not(flow.CTRel).Fragment(flow.FragmentNo)
		requests.If(inZone).If(reg.Egress).To(linkMulticast).Goto(next)
		table.Matching(handlers.DHCPv6Response).If(inZone).If(reg.AnyIngress).To(model.LinkLocal).Goto(next)
	}
}
