package external

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/icmp"
	"kvnet/handlers/snat"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A router with routeExternal forwards its routed prefixes without NAT and without state, so their connections
// survive a gateway change. For IPv4 it keeps the rules of SNAT: they answer ARP for its address, deliver to its VMs, and
// translate what those send to the router's own floating IPs.

// routed are the rules for the prefixes that a router routes.
func (l link) routed(db state.View, r *model.Router, table handlers.RoutingTable) (rules []flow.Rule) {
	if !r.RouteExternal || db.Family() == model.IPv4 && !snat.Delivers(db, r) {
		return nil
	}
	if !r.EnableSNAT && db.Family() == model.IPv4 { // package icmp rejects IPv6
		rules = append(rules, flow.Rule{Table: flow.TableGwEntry, Priority: flow.PriorityNoSNAT, Match: l.untranslated(), Goto: flow.TableDrops})
	}
	for _, s := range table.Routed {
		rules = slices.Concat(rules, l.inbound(s.Prefix), l.limitArrivals(s.Prefix), []flow.Rule{l.outbound(s)})
	}
	return rules
}

// untranslated matches what VMs send to the router, unless it is marked for SNAT.
func (l link) untranslated() flow.Match {
	return flow.Match{Registers: handlers.RouterFlag(handlers.FlagTranslate, false), EthType: flow.EthTypeIPv4, EthDst: l.MAC}
}

// outbound lets a routed prefix leave. Only sources inside it do, so a VM cannot pose as another tenant's.
func (l link) outbound(s handlers.Subnet) flow.Rule {
	m := l.untranslated()
	m.IPSrc = s.Prefix
	toPeer := []flow.Action{flow.SetMAC{Field: flow.FieldEthDst, MAC: l.PeerMAC}, flow.SetMAC{Field: flow.FieldEthSrc, MAC: l.ExternalMAC}}
	return handlers.EntryRule(flow.PriorityRoutedOutbound, m, s.Tag, append(toPeer, l.Leave()...)...)
}

// inbound delivers what the external network sends to a routed prefix. The frame must be for the gateway's MAC: a
// routed FLAT network may share the wire, and a switch may flood the frames between its VMs.
func (l link) inbound(prefix netip.Prefix) []flow.Rule {
	m := flow.Match{InPort: flow.NamedPort(l.Patch), EthType: flow.EthTypeIPv4, EthDst: l.ExternalMAC, IPDst: prefix}
	deliver := handlers.EntryRule(flow.PriorityRoutedInbound, m, l.ExternalTag, flow.SetMAC{Field: flow.FieldEthSrc, MAC: l.MAC}, flow.FromNowhere)
	deliver.Goto = flow.TableGwDrop
	// Another router of this gateway may have a static route through this one. Its packets go to the upstream router,
	// because passing both routers at once can exceed the recirculations of a host.
	transit := icmp.NextHopIs(l.key, l.SNATIP)
	transit.IPDst = prefix
	rules := []flow.Rule{deliver, {Table: flow.TableGwNeighbour, Priority: flow.PrioritySpecific + 1, Match: transit, Goto: flow.TableGwExternal}}
	for _, m := range handlers.Expired(flow.Match{Registers: l.network(), EthDst: l.ExternalMAC, IPDst: prefix}) {
		rules = append(rules, flow.Rule{
			Table: flow.TableGwTTL, Priority: flow.PriorityGeneral + 1, Match: m,
			Actions: handlers.Punt{Router: l.MAC, Reason: handlers.PuntExpiredOutside}.Actions(), Goto: flow.TableGwMetered,
		})
	}
	return rules
}

// hairpin marks what the router's VMs send to the floating IP of one of them for SNAT. That VM would otherwise
// reply directly, from an address that the client has not asked.
func (l link) hairpin(floating netip.Addr) flow.Rule {
	m := l.untranslated()
	m.IPDst = flow.Host(floating)
	return flow.Rule{
		Switch: l.Integration, Table: flow.TableGwEntry, Priority: flow.PriorityRoutedHairpin, Match: m,
		Actions: []flow.Action{handlers.Load(handlers.RegRouterFlags, handlers.FlagTranslate), flow.Resubmit{Table: flow.TableGwEntry}},
	}
}

var routesExternally = state.NewFamilyFact(func(db state.View, router string) bool {
	r := db.Router(router)
	return r != nil && r.RouteExternal
})

// spoofed drops what comes from the external network with a source of an internal one. Security groups would take
// it for a neighbour's.
func (l link) spoofed(db state.View) (rules []flow.Rule) {
	for _, prefix := range exposedPrefixes.Of(db, l.Router) {
		rules = append(rules, flow.Rule{
			Table: flow.TableGwDrop, Priority: flow.PrioritySpoofed,
			Match: flow.Match{Registers: l.network(), EthType: flow.EthTypeIPv4, EthSrc: l.MAC, IPSrc: prefix},
		})
	}
	return rules
}

// unroutable are the IPv6 sources that a guest takes for a neighbour's.
var unroutable = []netip.Prefix{netip.MustParsePrefix("fe80::/10"), flow.Host(netip.IPv6Unspecified())}

// exposedPrefixes are the internal prefixes of a router that need that check: all if it has routeExternal, and else
// those from which the VMs of another router can send.
var exposedPrefixes = state.NewFamilyFact(func(db state.View, router string) (out []netip.Prefix) {
	table, all := handlers.RoutingTableOf(db, router), routesExternally.Of(db, router)
	done := map[netip.Prefix]bool{}
	if db.Family() == model.IPv6 {
		out = append(out, unroutable...)
	}
	for _, s := range slices.Concat(table.Internal, behindVMs(table)) {
		exposed := all || overlapsRouted.Of(db, s.Prefix)
		if exposed && !done[s.Prefix] && !s.Prefix.Overlaps(table.External.Prefix) {
			done[s.Prefix], out = true, append(out, s.Prefix)
		}
	}
	return out
})

// behindVMs returns the routed prefixes that belong to static routes.
func behindVMs(table handlers.RoutingTable) []handlers.Subnet {
	return slices.DeleteFunc(slices.Clone(table.Routed), func(s handlers.Subnet) bool {
		return !slices.ContainsFunc(table.Routes, func(r handlers.Route) bool { return r.Destination == s.Prefix })
	})
}

// overlapsRouted reports whether any router routes an address of a prefix.
var overlapsRouted = state.NewFamilyFact(func(db state.View, p netip.Prefix) bool {
	for st := range db.RouterStatusesNear(p) {
		if slices.ContainsFunc(handlers.RoutingTableOf(db, st.Name).Routed, func(s handlers.Subnet) bool { return s.Prefix.Overlaps(p) }) {
			return true
		}
	}
	return false
})
