// Package icmp does what a router owes beyond forwarding (RFC 1812, RFC 4443, RFC 5508). Its rules find the packets on
// the gateway, and its agent or the leader answers them with ICMP errors, fragments them, translates errors
// for floating IPs, and resolves next hops.
package icmp

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const name = "icmp"

// New makes the handler. It has an owner for each router, and for each of its secondary sites.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.ForFamilies(router), shared.ForFloatingNodes(secondary)}}
}

func router(db state.View, r *model.Router, out *rule.Output) {
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	table := handlers.RoutingTableOf(db, r.Name)
	set := out.Owner(db, name, r.Name)
	gateway := set.On(site.Integration)
	meters(gateway, site)
	expiry(gateway, table)
	lengths(gateway, table, site.Combined)
	if db.Family() == model.IPv6 {
		noRoute(gateway, site.MAC)
		return
	}
	if !r.EnableSNAT && routesIPv6.Of(db, r.Name) {
		noRoute(gateway.If(reg.ForceSNAT.Unset()), site.MAC)
	}
	arpReplies(gateway, site)
}

// secondary does the same for the floating IPs that another node than the router's gateway translates.
func secondary(db state.View, site handlers.Site, out *rule.Output) {
	if !site.Secondary || handlers.RequireMAC(site) != nil {
		return
	}
	table := handlers.RoutingTableOf(db, site.Router)
	node := out.Owner(db, name, site.Router, "node", site.Hostname).On(site.Integration)
	meters(node, site)
	expiry(node, table)
	lengths(node, table, site.Combined)
	arpReplies(node, site)
}

// priorityMeters is above the other rules of flow.TableGwMetered.
const priorityMeters = 50000

// meters send the router's punts to the agent or the leader, and bound them.
func meters(gateway rule.Draft, site handlers.Site) {
	errorMeter := routerMeter(flow.MeterIDErrors, site.Zone)
	toLeader := gateway.In(flow.TableGwMetered, priorityMeters).FromMAC(site.MAC)
	toLeader.If(reg.Punt.Only()).Do(errorMeter, act.ToLeader)
	toLeader.If(reg.PuntBulk.Only()).Do(routerMeter(flow.MeterIDFragments, site.Zone), act.ToLeader)

	toAgent := offload.WhileLeased(toLeader).IP() // each family has its record
	toAgent.If(reg.Punt.Only()).Do(errorMeter, offload.Send(offload.RoutersID, recordOf(site)))
	fragmentsToAgent(gateway, toAgent.If(reg.PuntBulk.Only()), site.Zone, recordOf(site))
}

// routerMeter returns a router's meter from the range that begins at first.
func routerMeter(first uint32, zone uint16) flow.Action {
	return flow.Meter{ID: first + uint32(model.ZoneNumber(zone))}
}

// fragmentsToAgent sends some oversized packets to the agent, through the meters of their router and of the whole bridge.
func fragmentsToAgent(bridge, packets rule.Draft, zone uint16, r record) {
	packets.Do(routerMeter(flow.MeterIDAgentFragments, zone), act.Resubmit(flow.TableGwFragmentLimit), offload.Send(offload.FragmentsID, r))
	bridge.In(flow.TableGwFragmentLimit, 0).Do(flow.Meter{ID: flow.MeterIDGatewayFragments})
}

// expiry finds the packets from inside whose TTL runs out. Those for the router itself are not forwarded.
func expiry(gateway rule.Draft, table handlers.RoutingTable) {
	toRouter := gateway.ToMAC(table.MAC)
	punt := handlers.Punt{Router: table.MAC, Reason: handlers.PuntExpiredInside}.Actions()
	for _, expired := range toRouter.Expired() {
		expired.In(flow.TableGwTTL, flow.PrioritySpecific).After(punt...).Goto(flow.TableGwMetered)
	}
	done := map[netip.Addr]bool{}
	for _, s := range table.Internal {
		if model.FamilyOf(s.Prefix.Addr()).Has(s.Gateway) && !done[s.Gateway] {
			done[s.Gateway] = true
			toRouter.In(flow.TableGwTTL, flow.PriorityException).ToIP(s.Gateway).Goto(flow.TableGwHairpin)
		}
	}
}

// deliver goes on with a packet whose length is checked.
var deliver = act.Resubmit(flow.TableGwDrop)

// lengths check packets against the MTU of the internal network that they are about to enter, where another
// network has a larger one.
func lengths(gateway rule.Draft, table handlers.RoutingTable, combined bool) {
	if !slices.ContainsFunc(table.Internal, table.Narrows) {
		return
	}
	gateway.In(flow.TableGwLength, 0).Do(deliver)
	done := map[netip.Prefix]bool{}
	for _, s := range table.Internal {
		for _, prefix := range table.Behind(s) {
			// A wider route must not check the packets of a network that needs no check.
			if done[prefix] || !table.Narrows(s) && len(table.Routes) == 0 {
				continue
			}
			done[prefix] = true
			length(gateway, table, s, prefix, combined)
		}
	}
}

// length checks the packets for one prefix in or behind a network.
func length(gateway rule.Draft, table handlers.RoutingTable, s handlers.Subnet, prefix netip.Prefix, combined bool) {
	bits := uint16(prefix.Bits()) // the longest prefix wins
	routed := gateway.FromMAC(table.MAC).To(handlers.MatchPrefix(prefix))
	unchecked := routed.In(flow.TableGwDrop, flow.PriorityMTU+bits).If(reg.LengthChecked.Unset())
	if !table.Narrows(s) {
		unchecked.Do(handlers.SkipLengthCheck, deliver)
		return
	}
	unchecked.After(handlers.SkipLengthCheck, s.CheckLength(int(reg.RouterFlags))).Goto(flow.TableGwLength)
	punt := handlers.PuntMTU(table.MAC, handlers.PuntTooLargeInside, s.MTU, s.Tag).Actions()
	routed.In(flow.TableGwLength, flow.PrioritySpecific+bits).If(reg.TooLarge.Set()).After(punt...).Goto(flow.TableGwMetered)
	if prefix.Addr().Is6() { // no router fragments IPv6
		return
	}
	// The controller needs a datagram's last fragment to cut it anew, and that one usually fits. So it gets a copy.
	later := routed.In(flow.TableGwLength, flow.PriorityGeneral+bits).Fragment(flow.FragmentLater)
	if combined { // the conntrack of a local VM keeps the fragment, which ends all later actions
		later.Do(puntCopy(punt), deliver)
	} else {
		later.After(act.Clone(deliver)).After(punt...).Goto(flow.TableGwMetered)
	}
}

// puntCopy returns the action that punts a copy of the packet.
func puntCopy(punt []flow.Action) flow.Action {
	return act.Clone(append(slices.Clip(punt), act.Resubmit(flow.TableGwMetered))...)
}
