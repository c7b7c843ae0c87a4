package routing

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// static computes the static routes of a router on its gateway. They are looked up twice: before translation,
// to see whether a packet from inside stays inside, and where the router delivers, which replies from outside
// reach too.
func static(db state.View, r *model.Router, give handlers.Give) {
	table := handlers.RoutingTableOf(db, r.Name)
	if len(table.Routes) == 0 {
		return
	}
	site := handlers.SiteOf(db, r.Name)
	missing := site.Check(handlers.RequireGateway, handlers.RequireMAC)
	var rules []flow.Rule
	switch {
	case len(missing) == 0:
		rules, missing = staticRules(db, site, table)
	case handlers.WorksWithoutGateway(db, r.Name):
		missing = nil
		for _, route := range table.Routes {
			missing = append(missing, waitfor.All(missingNextHop(db, r.Name, route))...)
		}
	}
	give.Emit(handlers.OwnerOf(name, r.Name, "routes"), flow.Set{Rules: distinct(rules)}, missing...)
}

func staticRules(db state.View, site handlers.Site, table handlers.RoutingTable) (rules []flow.Rule, waiting []*model.Problem) {
	lookup := func(to netip.Prefix, actions ...flow.Action) flow.Rule {
		return flow.Rule{
			Switch: site.Integration, Table: flow.TableGwRoutes, Priority: flow.PriorityRoute(to.Bits()),
			Match: flow.Match{EthType: flow.EthTypeIPv4, EthDst: site.MAC, IPDst: handlers.MatchPrefix(to)}, Actions: actions, Goto: flow.TableGwHairpin,
		}
	}
	undelivered := func(to netip.Prefix) flow.Rule {
		return flow.Rule{
			Switch: site.Integration, Table: flow.TableGwDrop, Priority: flow.PriorityRoute(to.Bits()),
			Match: flow.Match{EthType: flow.EthTypeIPv4, EthSrc: site.MAC, IPDst: handlers.MatchPrefix(to)}, Goto: flow.TableDrops,
		}
	}
	for _, s := range table.Connected() {
		rules = append(rules, lookup(s.Prefix), undelivered(s.Prefix))
	}
	for _, s := range table.Internal {
		inside := between(site, s.Tag, netip.Prefix{}, netip.Prefix{}, true)
		inside.Priority, inside.Match.Registers = flow.PriorityStaticRoute, handlers.RouterFlag(handlers.FlagStaticRoute, true)
		rules = append(rules, inside)
	}
	for _, route := range table.Routes {
		last := undelivered(route.Destination)
		if route.External {
			rules = append(rules, lookup(route.Destination, handlers.Load(handlers.RegNextHop, handlers.AddressBits(route.Nexthop))), last)
			continue
		}
		// Without its next hop a route drops: its packets must not leave by SNAT.
		toHop, missing := toNextHop(db, site, route)
		if missing != nil {
			waiting = append(waiting, missing)
		} else {
			last.Actions, last.Goto = toHop[0].Actions, toHop[0].Goto
			for _, tunnel := range toHop[1:] {
				tunnel.Priority, tunnel.Match.IPDst = flow.PriorityRoutedTunnel-1, netip.Prefix{}
				rules = append(rules, tunnel)
			}
		}
		rules = append(rules, lookup(route.Destination, handlers.Load(handlers.RegRouterFlags, handlers.FlagStaticRoute)), last)
	}
	return rules, waiting
}

// toNextHop returns the rules that deliver to the next hop of a route into an internal network.
func toNextHop(db state.View, site handlers.Site, route handlers.Route) ([]flow.Rule, *model.Problem) {
	if missing := missingNextHop(db, site.Router, route); missing != nil {
		return nil, missing
	}
	d, missing := site.DeliveryIn(db, route.Via)
	if missing != nil {
		return nil, missing
	}
	return d.Rules(db, nextHop(db, route))
}

// missingNextHop says what a route into an internal network lacks to have a port as its next hop.
func missingNextHop(db state.View, router string, route handlers.Route) *model.Problem {
	switch {
	case route.Via == "":
		return waitfor.Field(model.KindRouter, router, "routes", "a network of router %s with next hop %s", router, route.Nexthop)
	case nextHop(db, route) == nil:
		return waitfor.Any(model.KindPort, "a port with address %s in network %s, the next hop to %s", route.Nexthop, route.Via, route.Destination)
	}
	return nil
}

func nextHop(db state.View, route handlers.Route) *model.Port {
	return handlers.WithAddress(db.HolderOfAddress(route.Via, route.Nexthop), route.Nexthop)
}
