package securitygroup

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// network computes what passes all groups in a dual-stack network, as ARP does.
func network(db state.View, n *model.Network, give handlers.Give) { handlers.IfIPv6(db, n, give, link) }

func link(db state.View, n *model.Network, give handlers.Give) {
	zone := handlers.ZoneOf(db, n.ID)
	if _, on := policyOf(db); !on || zone == 0 {
		return
	}
	segment := handlers.InVLAN(n.VLAN())
	if t := handlers.TunnelOf(db, n.ID); t != (handlers.Tunnel{}) {
		segment = handlers.TunnelSegment(t.Segment).Exactly()
	}
	rules := []flow.Rule{trackFloods(flow.Match{EthType: flow.EthTypeIPv6, Registers: segment})}
	for _, m := range linkMessagesOf(db, n.ID) {
		rules = append(rules, flow.Rule{Table: flow.TableGroupRules, Priority: flow.PriorityGeneral, Match: m, Goto: flow.TableGroupAllowed})
	}
	var set flow.Set
	for _, s := range handlers.SwitchesOf(db, n.ID) {
		set.Rules = handlers.AppendOn(set.Rules, s.DPID, rules...)
	}
	give(handlers.OwnerOf(name, "network", n.ID), set, nil)
}

// linkMessagesOf returns the linkMessages in a network's zone. There are none in IPv4.
func linkMessagesOf(db state.View, network string) []flow.Match {
	if db.Family() == model.IPv4 {
		return nil
	}
	n := db.Network(network)
	zone := handlers.ZoneOf(db, network)
	if n == nil || zone == 0 {
		return nil
	}
	all := linkMessages(db, n)
	for i := range all {
		all[i].Registers = all[i].Registers.And(handlers.RegZone, uint32(zone), allBits)
	}
	return all
}

// noConnection is the state of neighbour discovery and MLD. The table of the groups tracks only the prefixes of
// connections, so a match on a packet's own destination would cost a megaflow for each peer. But the switch compares the state first.
var noConnection = flow.Masked32{Mask: flow.CTNew | flow.CTEst | flow.CTRel}

var linkMulticast = netip.MustParsePrefix("ff02::/16")

// linkMessages matches what IPv6 needs to work on a link. Hop limit and destination keep all of it on that link.
func linkMessages(db state.View, n *model.Network) (all []flow.Match) {
	discovery := func(icmpType uint8, direction flow.Registers, destinations ...netip.Prefix) {
		m := handlers.ICMPv6(icmpType)
		m.CTState = noConnection
		m.IPTTL, m.Registers = flow.Uint8(packet.NDHopLimit), direction
		for _, m.IPDst = range destinations {
			all = append(all, m)
		}
	}
	discovery(flow.NeighbourSolicitation, flow.Registers{}, linkMulticast, model.LinkLocal, n.Prefix())
	discovery(flow.NeighbourAdvertisement, flow.Registers{}, linkMulticast, model.LinkLocal, n.Prefix())
	for _, icmpType := range handlers.MulticastListenerTypes {
		m := handlers.ICMPv6(icmpType)
		m.CTState = noConnection
		m.IPTTL, m.IPDst = flow.Uint8(1), netip.MustParsePrefix("ff00::/8")
		all = append(all, m)
	}
	arriving := flow.Registers{}.And(handlers.RegDirection, handlers.DirectionIngress, handlers.DirectionIngress)
	if handlers.HasExternalRouter(db, n.ID) {
		discovery(flow.RouterSolicitation, egress, linkMulticast)
		discovery(flow.RouterAdvertisement, arriving, linkMulticast, model.LinkLocal)
	}
	if !n.ServesDHCP() {
		response := handlers.DHCPv6Response
		response.Registers, response.IPDst = arriving, model.LinkLocal
		all = append(all, forwardedDHCPv6(), response)
	}
	return all
}

// forwardedDHCPv6 matches a port's requests by their connection, for the reason given at noConnection.
func forwardedDHCPv6() flow.Match {
	m := handlers.DHCPv6Request
	m.Registers = egress
	m.IPDst = linkMulticast
	m.Connection = true
	m.CTState = original
	m.CTState.Mask |= flow.CTRel // so the connection's addresses and ports are the packet's own
	m.Fragment = flow.FragmentNo
	return m
}
