package loadbalancer

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/byaddress"
	"kvnet/handlers/internal/rule"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A frontend is an address and port that clients connect to. If several lead to one port of a member, a new gateway
// cannot tell from the member's segment which one its client has used. So the leader gets that segment, and sends the
// client a keepalive from each frontend. It also gets the client's acknowledgement, and then commits the entry
// (package asker).

// The source MACs by which the leader recognises those segments. Their destination is the router.
var (
	// AmbiguousResponse marks a member's segment whose frontend is unknown.
	AmbiguousResponse = model.MAC{0xfe, 0x6e, 0, 0, 0, 1}
	// UnknownRequest marks a client's segment whose member is unknown. If it has the target port by now, the low half of
	// flow.FieldReg10 has that of the frontend.
	UnknownRequest = model.MAC{0xfe, 0x6e, 0, 0, 0, 2}
)

// askForFrontend finishes a rule for the segments of a member that several frontends lead to.
func askForFrontend(d rule.Draft) {
	d.After(act.SetEthSrc(AmbiguousResponse)).Goto(flow.TableGwMetered)
}

// unknownConnections sends both kinds of segment to the leader, and those of clients also to the recoveryGroup.
func (g gateway) unknownConnections(d rule.Draft) {
	metered := d.In(flow.TableGwMetered, flow.PriorityLB).After(flow.Meter{ID: g.meter})
	metered.FromMAC(AmbiguousResponse).ToMAC(g.mac).Do(handlers.HeadersToController)
	report := act.Clone(slices.Concat(g.beforeRefusal, []flow.Action{act.SetEthSrc(UnknownRequest), act.SetEthDst(g.mac), handlers.HeadersToController})...)
	metered.If(g.id()).FromMAC(g.mac).Do(report, flow.ToGroup{ID: model.AskingGroup(g.group)})
}

// publicAddresses are those at which the external network reaches a load balancer: its floating IPs, and a routed VIP.
var publicAddresses = state.NewFamilyFact(func(db state.View, name string) (addresses []netip.Addr) {
	c := configs.Of(db, name)
	if routedVIPs.Of(db, name) {
		addresses = append(addresses, c.vip)
	}
	for _, id := range byaddress.FloatingIPs(db, c.router, c.vip) {
		if f := db.FloatingIP(id); c.vip.Is4() && handlers.CheckFloatingAddress(db, f) == nil {
			addresses = append(addresses, f.FloatingIP)
		}
	}
	return dedup.List(addresses)
})

type routerAddress struct {
	router string
	ip     netip.Addr
}

// isPublic reports whether the external network reaches an address behind a router, by a floating IP or without NAT.
var isPublic = state.NewFamilyFact(func(db state.View, k routerAddress) bool {
	_, routed := handlers.RoutingTableOf(db, k.router).RoutedWith(k.ip)
	return routed || k.ip.Is4() && len(byaddress.FloatingIPs(db, k.router, k.ip)) > 0
})

// routedByGateway are the router's other networks whose traffic with a load balancer's network workers may leave to the gateway.
var routedByGateway = state.NewFamilyFact(func(db state.View, name string) []netip.Prefix {
	c := configs.Of(db, name)
	withoutGateway := []netip.Prefix{c.prefix}
	tunnels := distinctSubnets.Of(db, c.router)
	if own, ok := tunnels[c.network]; ok {
		for _, s := range tunnels {
			if s.MTU == own.MTU {
				withoutGateway = append(withoutGateway, s.Prefix)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(insides.Of(db, c.router).prefixes), func(p netip.Prefix) bool { return slices.Contains(withoutGateway, p) })
})

// Frontends returns those of a router by which a client may have reached a TCP port of a present or former member. The
// member itself is one if the client's path to it passes the gateway.
func Frontends(db state.View, r *model.Router, client netip.Addr, member netip.AddrPort) (out []netip.AddrPort) {
	isInside := slices.ContainsFunc(insides.Of(db, r.Name).prefixes, func(p netip.Prefix) bool { return p.Contains(client) })
	wanted := service{protocol: flow.ProtoTCP, ports: flow.ExactPort(member.Port())}
	for _, network := range r.Internal {
		for _, name := range withMember(db, network, member.Addr()) {
			c := configs.Of(db, name)
			if c.router != r.Name {
				continue
			}
			addresses := []netip.Addr{c.vip}
			if !isInside { // clients behind the router reach a floating IP with the SNAT address
				addresses = append(addresses, publicAddresses.Of(db, name)...)
			}
			for _, x := range answered.Of(db, name) {
				if !x.contains(wanted) {
					continue
				}
				for _, address := range addresses {
					out = append(out, netip.AddrPortFrom(address, cmp.Or(x.target, member.Port())))
				}
			}
			hasClient := func(p netip.Prefix) bool { return p.Contains(client) }
			if slices.ContainsFunc(routedByGateway.Of(db, name), hasClient) || !isInside && isPublic.Of(db, routerAddress{r.Name, member.Addr()}) {
				out = append(out, member)
			}
		}
	}
	return dedup.List(out)
}
