package network

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A router's rules on its gateway recognise frames from inside by the router's MAC, which no other router
// uses, and their network by the source address. So a frame for that MAC passes classification only if it
// entered from one of the router's networks, and not with an address of another one. The rules for the
// router's external addresses match the external uplink themselves.

// priorities are those of classification in one family, from low to high.
type priorities struct{ foreign, anySource, spoofed, ownSource uint16 }

// IPv6 is classified above all other frames, so a router accepts it only from the networks in which it serves it.
var familyPriorities = [...]priorities{
	model.IPv4: {flow.PriorityGeneral, flow.PrioritySpecific, flow.PrioritySpecific + 1, flow.PrioritySpecific + 2},
	model.IPv6: {flow.PrioritySpecific + 3, flow.PrioritySpecific + 4, flow.PrioritySpecific + 5, flow.PrioritySpecific + 6},
}

// classifier has the drafts for the frames that a router's gateway gets for its MAC.
type classifier struct {
	priorities
	// onGateway is in the classification of the router's bridge, and onTunnel in the output stage of br-tun.
	onGateway, onTunnel rule.Draft
	// tunnelOffset is added to the priorities of onTunnel.
	tunnelOffset uint16
}

func classifierOf(set *rule.Set, site handlers.Site) classifier {
	family := set.View().Family()
	c := classifier{
		priorities: familyPriorities[family],
		onGateway:  set.On(site.Integration).In(flow.TableClassify, 0).ToMAC(site.MAC),
		onTunnel:   set.On(site.Tunnel).In(flow.TableOutput, 0).ToMAC(site.MAC),
	}
	if family == model.IPv6 {
		c.onGateway = c.onGateway.IP()
		c.onTunnel = c.onTunnel.IP()
	}
	if site.Combined { // win over the rules that output to the bridges of VMs
		c.tunnelOffset = flow.PrioritySpecific
	}
	return c
}

// router drops what comes for a router's MAC and no network admits.
func router(db state.View, r *model.Router, out *rule.Output) {
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	var set *rule.Set
	if db.Family() == model.IPv6 {
		set = out.Owner(db, name, r.Name, "") // no network has an empty id, but one may have the ending of IPv6 owners
		dropLinkScope(set, site)
	} else {
		set = out.Owner(db, name, r.Name)
	}
	c := classifierOf(set, site)
	c.onGateway.Priority(c.foreign).Drop()
	if len(r.Internal) > 0 {
		set.On(site.Integration).Add(handlers.CountUnrouted(db.Family(), site.MAC))
	}
	isTunnel := func(id string) bool { return handlers.TunnelOf(db, id) != handlers.Tunnel{} }
	tunnels := site.Tunnel != 0 && slices.ContainsFunc(r.Internal, isTunnel)
	if tunnels && site.Combined || site.Tunnel != 0 && db.Family() == model.IPv6 {
		c.onTunnel.Priority(c.tunnelOffset + c.foreign).Drop()
	}
	for _, prefix := range shared.PrefixesOf(db, r.Internal...) {
		c.onGateway.Priority(c.spoofed).From(prefix).Drop()
		if tunnels {
			c.onTunnel.Priority(c.tunnelOffset + c.spoofed).From(prefix).Drop()
		}
	}
}

var (
	linkLocal = netip.MustParsePrefix("fe80::/10")
	multicast = netip.MustParsePrefix("ff00::/8")
)

// dropLinkScope drops the IPv6 packets that must not leave their link, unless the router answers them itself.
func dropLinkScope(set *rule.Set, site handlers.Site) {
	toRouter := set.On(site.Integration).In(flow.TableGwEntry, flow.PrioritySpoofed).ToMAC(site.MAC)
	toRouter.From(linkLocal).Drop()
	toRouter.FromIP(netip.IPv6Unspecified()).Drop()
	toRouter.To(linkLocal).Drop()
	toRouter.To(multicast).Drop()
}

// admitProvider admits frames from the uplinks of a FLAT or VLAN network. If those aren't known, any port
// may be one, but the external network must not pass for a new network.
func admitProvider(set *rule.Set, site handlers.Site, n *model.Network, tag uint16, arrivals []flow.Match) {
	c := classifierOf(set, site)
	for _, from := range arrivals {
		admit := c.onGateway.InPort(from.InPort).Tagged(tag).After(handlers.AdmittedBy(site.MAC).Load())
		admit.Priority(c.anySource).Goto(flow.TableGwTTL)
		for _, prefix := range shared.PrefixesOf(set.View(), n.ID) {
			admit.Priority(c.ownSource).From(prefix).Goto(flow.TableGwTTL)
		}
		if site.Patch == "" || tag != site.ExternalTag {
			continue
		}
		patch := flow.NamedPort(site.Patch)
		external := set.On(site.Integration).InPort(patch).Tagged(tag).ToMAC(site.MAC)
		switch {
		case from.InPort == patch:
			// The network shares uplink and VLAN with the external one. The rules of external addresses take whatever
			// enters there, so a packet that a VM sends to its router must lose its input port, or it would skip SNAT.
			external.In(flow.TableGwTTL, flow.PriorityFallback+1).IP().After(flow.DecTTL{}, flow.FromNowhere).Goto(flow.TableGwRoutes)
		case from.InPort.IsZero() && n.Strict:
			external.In(flow.TableClassify, flow.PriorityException).Drop()
		}
	}
}

// admitTunnel admits frames of a tunnel network. Only br-tun knows their network, so it does the checks.
func admitTunnel(set *rule.Set, site handlers.Site, n *model.Network, t handlers.Tunnel) {
	c := classifierOf(set, site)
	fromTunnel, toRouter := site.TunnelPatch()
	set.Add(t.Classify(site.Tunnel))
	admit := c.onTunnel.Registers(handlers.TunnelSegment(t.Segment).Exactly()).Tagged(0)
	admit.Priority(c.tunnelOffset + c.anySource).Do(act.Output(toRouter))
	for _, prefix := range shared.PrefixesOf(set.View(), n.ID) {
		admit.Priority(c.tunnelOffset + c.ownSource).From(prefix).Do(act.Output(toRouter))
	}
	c.onGateway.Priority(c.ownSource).InPort(fromTunnel).After(handlers.AdmittedBy(site.MAC).Load()).Goto(flow.TableGwTTL)
}
