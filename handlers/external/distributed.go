package external

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A node that translates a floating IP for its own VM has the router's external side on br-gw, as a secondary site. That
// has neither routes nor SNAT, so it drops every packet that no floating IP translates.

// viaGateway are the actions of flow.TableFloating that leave a packet to the router's gateway.
var viaGateway = []flow.Action{reg.NotByThisNode.Load(), act.Resubmit(flow.TableForward)}

// routerOnNode writes what a router's floating IPs have in common on the node of their VMs.
func routerOnNode(db state.View, site handlers.Site, out *rule.Output) {
	l, ok := linkOf(db, site)
	if !ok {
		return
	}
	w := l.writeTo(out.Owner(db, name, "router", site.Router, "node", site.Hostname))
	w.chooseExit(db)
	if !site.Secondary {
		return
	}
	table := handlers.RoutingTableOf(db, site.Router)
	w.admitLocalVMs()
	w.arrivals()
	w.neighbours(db, table)
	w.keepOnLink()
	w.length(table)
	w.blocking()
	if ip := snatAddresses.Of(db, site.Router); ip.Is4() { // the router's other VMs come from there
		w.unblocked(w.gateway, ip)
	}
	w.resolution(model.IPv4)
	w.outputs()
	w.resolverRequests().Drop()
	w.dropSpoofed(model.IPv4, table)
}

var snatAddresses = state.NewFact(func(db state.View, router string) netip.Addr { return handlers.SiteOf(db, router).SNATIP })

// resolverRequests starts a rule for the ARP requests by which a secondary site looks for a next hop. They come from a
// floating IP, and go on for a while. So they pass only while the node answers for it, or they would take it back.
func (w *writer) resolverRequests() rule.Draft {
	return w.gateway.In(flow.TableGwExternal, flow.PrioritySpecific+1).About(w.MAC).ARP(flow.ARPRequest)
}

// chooseExit has br-tun pass a diverted packet to its own br-gw, unless the router's gateway would do more than translate it.
func (w *writer) chooseExit(db state.View) {
	tunnel := w.set.On(w.Tunnel)
	tunnel.In(flow.TableFloating, 0).Do(viaGateway...)
	for _, prefix := range gatewayDestinations.Of(db, w.Router) {
		w.leaveToGateway(tunnel, prefix)
	}
	_, toRouter := w.TunnelPatch()
	tunnel.In(flow.TableFloating, flow.PriorityGeneral).IP().ToMAC(w.MAC).Do(act.Output(toRouter))
}

func (w *writer) leaveToGateway(tunnels rule.Draft, to netip.Prefix) {
	tunnels.In(flow.TableFloating, flow.PrioritySpecific).IP().ToMAC(w.MAC).To(handlers.MatchPrefix(to)).Do(viaGateway...)
}

// gatewayDestinations are a router's networks with their gateway addresses and VIPs, its static routes and its peers' prefixes.
var gatewayDestinations = state.NewFact(func(db state.View, router string) []netip.Prefix {
	r := db.Router(router)
	if r == nil {
		return nil
	}
	prefixes := shared.PrefixesOf(db, r.Internal...)
	for _, id := range r.Internal {
		for _, ip := range append(slices.Clip(handlers.VIPsOf(db, id)), handlers.GatewayAddress(db, id)) {
			if ip.Is4() && !slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(ip) }) {
				prefixes = append(prefixes, flow.Host(ip))
			}
		}
	}
	for _, route := range handlers.RoutingTableOf(db, router).Routes {
		prefixes = append(prefixes, route.Destination)
	}
	return dedup.List(prefixes)
})

// admitLocalVMs accepts frames for the router's MAC only from br-tun. Otherwise a host of the external network could send
// from a floating IP. The priorities are those of the router's gateway, so the rules stay when the router comes or goes.
func (w *writer) admitLocalVMs() {
	fromTunnel, _ := w.TunnelPatch()
	toRouter := w.gateway.ToMAC(w.MAC)
	toRouter.In(flow.TableClassify, flow.PriorityGeneral).Drop()
	toRouter.In(flow.TableClassify, flow.PrioritySpecific+2).InPort(fromTunnel).After(handlers.AdmittedBy(w.MAC).Load()).Goto(flow.TableGwTTL)
}

// acceptOnlyOwnMAC is for a site that translates a floating IP, and does not answer for it. It would otherwise deliver a
// second copy of a flooded frame. The router's gateway has answered with the VM's MAC until the network got its field.
func (w *writer) acceptOnlyOwnMAC(f *model.FloatingIP, vm *model.Port) {
	// Above the rules that decrement the TTL, and below the one that reports an expired one.
	arrived := w.gateway.In(flow.TableGwTTL, flow.PriorityGeneral+50).If(w.network).ToIP(f.FloatingIP)
	arrived.Drop()
	accepted := arrived.Above().After(flow.DecTTL{})
	accepted.ToMAC(w.ExternalMAC).Goto(flow.TableGwRoutes)
	if former := f.ExternalMAC(vm, w.ExternalMAC); !w.Secondary && former != w.ExternalMAC {
		accepted.ToMAC(former).Goto(flow.TableGwRoutes)
	}
}

// distributedAddress writes a floating IP's rules on the nodes that do not translate it. w is of the site that answers.
func (w *writer) distributedAddress(db state.View, ip netip.Addr, d handlers.Distribution, sites []handlers.Site) {
	w.relayTo(db, ip, bridgesOf(sites))
	if w.Secondary {
		w.toUplink(w.resolverRequests().Above().ARPFrom(flow.Host(ip)))
	}
	if d.Reason == model.FallbackNoVM || d.Reason == model.FallbackOutsideSubnet {
		// A load balancer must see the router's own VMs as internal clients, whichever node translates their floating IPs.
		// An address outside the subnet would go to the upstream router.
		w.leaveToGateway(floatingTunnels.On(w.set, w.Router), flow.Host(ip))
	} else {
		w.unblocked(floatingGateways.On(w.set, w.Router, bridgesOf(sites)...), ip)
	}
	w.set.Distinct() // two nodes may name one bridge
}

// floatingGateways and floatingTunnels are br-gw and br-tun of a router's handlers.FloatingNodes.
var (
	floatingGateways = floatingScopes(func(s handlers.Site) model.DPID { return s.Integration })
	floatingTunnels  = floatingScopes(func(s handlers.Site) model.DPID { return s.Tunnel })
)

func floatingScopes(bridgeOf func(handlers.Site) model.DPID) *shared.Scopes[string] {
	return shared.NewScopes(func(db state.View, router string) (bridges []model.DPID) {
		for _, hostname := range handlers.FloatingNodes(db, router) {
			bridges = append(bridges, bridgeOf(handlers.SiteOn(db, router, hostname)))
		}
		return bridges
	})
}
