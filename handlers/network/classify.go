package network

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A router's rules on its gateway recognise frames from inside by the router's MAC, which no other router
// uses, and their network by the source address. So a frame for that MAC passes classification only if it
// entered from one of the router's networks, and not with an address of another one. The rules for the
// router's external addresses match the external uplink themselves.

// Priorities of classification, from low to high.
const (
	priorityForeign   = flow.PriorityGeneral
	priorityAnySource = flow.PrioritySpecific
	prioritySpoofed   = flow.PrioritySpecific + 1
	priorityOwnSource = flow.PrioritySpecific + 2
	priorityExternal  = flow.PriorityException
)

// router drops what comes for a router's MAC and no network admits.
func router(db state.View, r *model.Router, give handlers.Give) {
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	rules := []flow.Rule{classify(db, site, priorityForeign, flow.Match{}, 0)}
	if len(r.Internal) > 0 {
		rules = handlers.AppendOn(rules, site.Integration, handlers.CountUnrouted(db.Family(), site.MAC))
	}
	tunnels := site.Tunnel != 0 && slices.ContainsFunc(r.Internal, func(id string) bool { return handlers.TunnelOf(db, id) != handlers.Tunnel{} })
	if tunnels && site.Combined || site.Tunnel != 0 && db.Family() == model.IPv6 {
		rules = append(rules, fromTunnel(db, site, priorityForeign, flow.Match{}))
	}
	done := map[netip.Prefix]bool{}
	for _, id := range r.Internal {
		source, ok := withSourceIn(db, handlers.NetworkOf(db, id), flow.Match{})
		if !ok || done[source.IPSrc] {
			continue
		}
		done[source.IPSrc] = true
		if rules = append(rules, classify(db, site, prioritySpoofed, source, 0)); tunnels {
			rules = append(rules, fromTunnel(db, site, prioritySpoofed, source))
		}
	}
	o := handlers.OwnerOf(name, r.Name)
	if db.Family() == model.IPv6 { // no network has an empty id, but one may have the ending of IPv6 owners
		o, rules = owner(r.Name, ""), append(rules, linkScope(site)...)
	}
	give(o, flow.Set{Rules: rules}, nil)
}

// linkScope drops the IPv6 packets that must not leave their link, unless the router answers them itself.
func linkScope(site handlers.Site) (rules []flow.Rule) {
	linkLocal, multicast := netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("ff00::/8")
	for _, m := range []flow.Match{{IPSrc: linkLocal}, {IPSrc: flow.Host(netip.IPv6Unspecified())}, {IPDst: linkLocal}, {IPDst: multicast}} {
		m.EthType, m.EthDst = flow.EthTypeIPv6, site.MAC
		rules = append(rules, flow.Rule{Switch: site.Integration, Table: flow.TableGwEntry, Priority: flow.PrioritySpoofed, Match: m})
	}
	return rules
}

// withSourceIn narrows m to packets from the prefix of a network. ok is false if it has none.
func withSourceIn(db state.View, n *model.Network, m flow.Match) (_ flow.Match, ok bool) {
	if n == nil {
		return m, false
	}
	m.EthType, m.IPSrc = flow.EthTypeIPv4, n.Prefix()
	return m, db.Family().Has(m.IPSrc.Addr()) && m.IPSrc.Bits() > 0
}

// inFamily puts the classification of IPv6 above that of all other frames, so a router accepts IPv6 only from the
// networks in which it serves it.
func inFamily(db state.View, priority uint16, m flow.Match) (uint16, flow.Match) {
	if db.Family() == model.IPv4 || priority == priorityExternal {
		return priority, m
	}
	m.EthType = flow.EthTypeIPv6
	if priority == priorityForeign {
		return priorityOwnSource + 1, m
	}
	return priorityOwnSource + 2 + priority - priorityAnySource, m
}

func classify(db state.View, site handlers.Site, priority uint16, from flow.Match, next uint8) flow.Rule {
	priority, from = inFamily(db, priority, from)
	from.EthDst = site.MAC
	r := flow.Rule{Switch: site.Integration, Table: flow.TableClassify, Priority: priority, Match: from, Goto: next}
	if next != 0 {
		r.Actions = []flow.Action{handlers.AdmittedBy(site.MAC).Load()}
	}
	return r
}

func fromTunnel(db state.View, site handlers.Site, priority uint16, m flow.Match, actions ...flow.Action) flow.Rule {
	priority, m = inFamily(db, priority, m)
	m.EthDst = site.MAC
	if site.Combined { // win over the rules that output to the bridges of VMs
		priority += flow.PrioritySpecific
	}
	return flow.Rule{Switch: site.Tunnel, Table: flow.TableOutput, Priority: priority, Match: m, Actions: actions}
}

// admitProvider admits frames from the uplinks of a FLAT or VLAN network. If those aren't known, any port
// may be one, but the external network must not pass for a new network.
func admitProvider(db state.View, site handlers.Site, n *model.Network, tag uint16, arrivals []flow.Match) (rules []flow.Rule) {
	for _, from := range arrivals {
		rules = append(rules, classify(db, site, priorityAnySource, from, flow.TableGwTTL))
		if own, ok := withSourceIn(db, n, from); ok {
			rules = append(rules, classify(db, site, priorityOwnSource, own, flow.TableGwTTL))
		}
		if site.Patch != "" && from.InPort == flow.NamedPort(site.Patch) && tag == site.ExternalTag {
			rules = append(rules, notFromOutside(site, from))
		}
		if from.InPort.IsZero() && n.Strict && site.Patch != "" && tag == site.ExternalTag {
			from.InPort = flow.NamedPort(site.Patch)
			rules = append(rules, classify(db, site, priorityExternal, from, 0))
		}
	}
	return rules
}

// notFromOutside is for a network that shares uplink and VLAN with the external one. The rules of external addresses
// take whatever enters there, so a packet that a VM sends to its router must lose its input port, or it would skip SNAT.
func notFromOutside(site handlers.Site, from flow.Match) flow.Rule {
	from.EthType, from.EthDst = flow.EthTypeIPv4, site.MAC
	return flow.Rule{
		Switch: site.Integration, Table: flow.TableGwTTL, Priority: flow.PriorityFallback + 1, Match: from,
		Actions: []flow.Action{flow.DecTTL{}, flow.FromNowhere}, Goto: flow.TableGwRoutes,
	}
}

// admitTunnel admits frames of a tunnel network. Only br-tun knows their network, so it does the checks.
func admitTunnel(db state.View, site handlers.Site, n *model.Network, t handlers.Tunnel) []flow.Rule {
	from := flow.Match{Registers: handlers.TunnelSegment(t.Segment).Exactly(), VLAN: flow.NoVLAN}
	onIntegration, onTunnel := site.TunnelPatch()
	toRouter := flow.Output{Port: onTunnel}
	rules := []flow.Rule{
		t.Classify(site.Tunnel),
		fromTunnel(db, site, priorityAnySource, from, toRouter),
		classify(db, site, priorityOwnSource, flow.Match{InPort: onIntegration}, flow.TableGwTTL),
	}
	if own, ok := withSourceIn(db, n, from); ok {
		rules = append(rules, fromTunnel(db, site, priorityOwnSource, own, toRouter))
	}
	return rules
}
