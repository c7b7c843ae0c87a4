package external

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/icmp"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/snat"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A router with routeExternal forwards its routed prefixes without NAT and without state, so their connections
// survive a gateway change. For IPv4 it keeps the rules of SNAT: they answer ARP for its address, deliver to its VMs, and
// translate what those send to the floating IPs of the router and its peers.

// routed writes the rules for the prefixes that a router routes.
func (w *writer) routed(db state.View, r *model.Router, table handlers.RoutingTable) {
	if !r.RouteExternal || db.Family() == model.IPv4 && !snat.Delivers(db, r) {
		return
	}
	untranslated := w.gateway.IP().ToMAC(w.MAC).If(reg.ForceSNAT.Unset())
	if !r.EnableSNAT && db.Family() == model.IPv4 { // package icmp rejects IPv6
		untranslated.In(flow.TableGwEntry, flow.PriorityNoSNAT).Goto(flow.TableDrops)
	}
	for _, s := range table.Routed {
		w.inbound(s.Prefix)
		w.limitArrivals(s.Prefix)
		// Only sources inside the prefix leave, so a VM cannot pose as another tenant's.
		untranslated.In(flow.TableGwEntry, flow.PriorityRoutedOutbound).Untag(s.Tag).From(s.Prefix).
			After(act.SetEthDst(w.PeerMAC), act.SetEthSrc(w.ExternalMAC)).Do(w.Leave()...)
	}
}

// inbound delivers what the external network sends to a routed prefix. The frame must be for the gateway's MAC: a
// routed FLAT network may share the wire, and a switch may flood the frames between its VMs.
func (w *writer) inbound(prefix netip.Prefix) {
	toPrefix := w.gateway.ToMAC(w.ExternalMAC).To(prefix)
	toPrefix.In(flow.TableGwEntry, flow.PriorityRoutedInbound).InPort(flow.NamedPort(w.Patch)).Untag(w.ExternalTag).
		After(act.SetEthSrc(w.MAC), flow.FromNowhere).Goto(flow.TableGwDrop)
	w.puntExpired(toPrefix.In(flow.TableGwTTL, flow.PriorityGeneral+1))

	// Another router of this gateway may have a static route through this one. Its packets go to the upstream router,
	// because passing both routers at once can exceed the recirculations of a host.
	transit := w.gateway.Matching(icmp.NextHopIs(w.key, w.SNATIP)).To(prefix)
	transit.In(flow.TableGwNeighbour, flow.PrioritySpecific+1).Goto(flow.TableGwExternal)
}

// hairpin marks what the router's VMs send to the floating IP of one of them for SNAT. That VM would otherwise
// reply directly, from an address that the client has not asked.
func (w *writer) hairpin(floating netip.Addr) { w.forceSNAT(netip.Prefix{}, floating) }

// forceSNAT marks what some sources send to a floating IP for SNAT. The zero prefix stands for all.
func (w *writer) forceSNAT(sources netip.Prefix, floating netip.Addr) {
	w.gateway.In(flow.TableGwEntry, flow.PriorityRoutedHairpin).ToMAC(w.MAC).If(reg.ForceSNAT.Unset()).From(sources).ToIP(floating).
		Do(reg.ForceSNAT.Only().Load(), act.Resubmit(flow.TableGwEntry))
}

var routesExternally = state.NewFamilyFact(func(db state.View, router string) bool {
	r := db.Router(router)
	return r != nil && r.RouteExternal
})
