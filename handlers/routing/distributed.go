package routing

import (
	"cmp"
	"math/bits"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The sender's br-tun routes between the tunnel networks of a router. Both bridge layouts pass it, and one
// rule for each port serves all networks. Whatever needs more goes on to the gateway: other destinations, an
// expiring TTL, a packet that exceeds the next MTU, and replies that a balancer has to translate.

// priorityHost is that of the route to one address, which wins over every static route.
func priorityHost(f model.Family) uint16 {
	if f == model.IPv6 {
		return flow.PriorityRoute(129)
	}
	return flow.PriorityRoute(33)
}

// workersOf are the br-tuns of all workers with a port in a router's tunnel networks, if it has several.
var workersOf = state.NewFamilyFact(func(db state.View, router string) (out []handlers.Endpoint) {
	for _, s := range handlers.RoutingTableOf(db, router).Tunnels() {
		out = append(out, handlers.EndpointsOf(db, s.ID)...)
	}
	slices.SortFunc(out, func(a, b handlers.Endpoint) int { return cmp.Compare(a.Worker, b.Worker) })
	return slices.Compact(out)
})

// distributed computes which packets the workers of a router route, and its static routes there.
func distributed(db state.View, r *model.Router, give handlers.Give) {
	workers := workersOf.Of(db, r.Name)
	if len(workers) == 0 {
		return
	}
	table := handlers.RoutingTableOf(db, r.Name)
	mtus := mtusOf(table)
	var rules []flow.Rule
	hops := nextHops(db, table)
	for _, w := range distinctBridges(workers) {
		rules = handlers.AppendOn(rules, w.DPID, distinct(staticOn(db, table, hops, w.Worker))...)
	}
	common := distinct(slices.Concat(defaults(db.Family()), destinations(db, table), narrower(db.Family(), table, mtus)))
	rules = routerTunnels.AppendAll(rules, db, r.Name, common)
	for _, s := range dedup.By(table.Tunnels(), func(s handlers.Subnet) string { return s.ID }) {
		entry := distinct(sources(db.Family(), table, s, handlers.TunnelSegment(handlers.TunnelOf(db, s.ID).Segment), mtus.rank(s)))
		rules = shared.NetworkTunnels.AppendAll(rules, db, s.ID, entry)
	}
	give(handlers.OwnerOf(name, r.Name, "workers"), flow.Set{Rules: rules}, nil)
}

// distinctBridges keeps the first of the workers that name one bridge.
func distinctBridges(workers []handlers.Endpoint) []handlers.Endpoint {
	return dedup.By(slices.Clone(workers), func(w handlers.Endpoint) model.DPID { return w.DPID })
}

// defaults are the rules that all routers on a worker share.
func defaults(f model.Family) []flow.Rule {
	rules := []flow.Rule{
		{Table: flow.TableRouteDestination, Actions: handlers.ToGateway},
		{Table: flow.TableRouteMember, Goto: flow.TableRoute},
		{Table: flow.TableRouteMember, Priority: priorityHost(model.IPv4), Match: flow.Match{Registers: flow.Register(handlers.RegTooLarge, 1)}, Actions: handlers.ToGateway},
		{Table: flow.TableRouteTracked, Actions: handlers.ToGateway},
		{Table: flow.TableRouteTracked, Priority: flow.PrioritySpecific, Match: flow.Match{CTMark: flow.Masked32{Value: 1, Mask: 1<<32 - 1}}, Goto: flow.TableRoute},
		{Table: flow.TableRoute, Actions: handlers.ToGateway},
	}
	for _, m := range handlers.Expired(flow.Match{}) {
		rules = append(rules, flow.Rule{Table: flow.TableRouteDestination, Priority: priorityHost(f) + 3, Match: m, Actions: handlers.ToGateway})
	}
	return rules
}

// sources take the packets for the router from one network, if their source lies in or behind it.
func sources(f model.Family, table handlers.RoutingTable, from handlers.Subnet, segment handlers.Segment, mtuRank uint16) (rules []flow.Rule) {
	var actions []flow.Action
	if mtuRank != 0 {
		actions = []flow.Action{handlers.Load(handlers.RegMTURank, uint32(mtuRank))}
	}
	m := flow.Match{Registers: segment.Exactly().And(handlers.RegCentral, 0, 1), EthType: flow.EthTypeIPv4, VLAN: flow.NoVLAN, EthDst: table.MAC}
	for _, prefix := range table.Behind(from) {
		// The gateway tells a source behind a wide route from one in the router's other networks.
		if prefix == from.Prefix || !slices.ContainsFunc(table.Internal, func(s handlers.Subnet) bool { return s.Prefix.Overlaps(prefix) }) {
			m.IPSrc = prefix
			rules = append(rules, flow.Rule{
				Table: flow.TableForward, Priority: flow.PriorityException, Match: m, Actions: actions, Goto: flow.TableRouteDestination,
			})
		}
	}
	to := flow.Match{Registers: segment.Exactly(), EthType: flow.EthTypeIPv4, EthDst: table.MAC, IPDst: from.Prefix}
	return append(rules, flow.Rule{Table: flow.TableRouteDestination, Priority: priorityHost(f) + 2, Match: to, Actions: handlers.ToGateway})
}

// mtus are the distinct MTUs of a router's tunnel networks, ascending.
type mtus []uint16

func mtusOf(table handlers.RoutingTable) (all mtus) {
	for _, s := range table.Tunnels() {
		if s.MTU != 0 {
			all = append(all, s.MTU)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (all mtus) rank(s handlers.Subnet) uint16 {
	i, _ := slices.BinarySearch(all, s.MTU)
	return uint16(i)
}

// narrower checks the length of packets that go to a network with a smaller MTU than their sender's. A few masks match all higher
// ranks, so no rule names a pair of networks.
func narrower(f model.Family, table handlers.RoutingTable, all mtus) (rules []flow.Rule) {
	for _, s := range table.Tunnels() {
		rank := all.rank(s)
		if s.MTU == 0 || int(rank) == len(all)-1 {
			continue
		}
		highest := uint16(1<<bits.Len(uint(len(all)-1)) - 1)
		for _, higher := range flow.PortRange(rank+1, highest) {
			from := flow.Registers{}.And(handlers.RegMTURank, uint32(higher.Value), uint32(higher.Mask))
			to := flow.Match{Registers: from, EthType: flow.EthTypeIPv4, EthDst: table.MAC, IPDst: s.Prefix}
			fragments := to
			fragments.Fragment = flow.FragmentYes // the gateway needs all of them to cut them anew
			rules = append(rules,
				flow.Rule{Table: flow.TableRouteDestination, Priority: priorityHost(f) + 1, Match: fragments, Actions: handlers.ToGateway},
				flow.Rule{
					Table: flow.TableRouteDestination, Priority: priorityHost(f), Match: to,
					Actions: []flow.Action{s.CheckLength(handlers.RegTooLarge)}, Goto: flow.TableRouteMember,
				})
		}
	}
	return rules
}

// destinations let a packet go on if the longest prefix that matches it leads into a tunnel network.
func destinations(db state.View, table handlers.RoutingTable) (rules []flow.Rule) {
	add := func(to netip.Prefix, here bool) {
		r := toPrefix(flow.TableRouteDestination, table.MAC, to)
		if r.Actions = handlers.ToGateway; here {
			r.Actions, r.Goto = nil, flow.TableRouteMember
		}
		rules = append(rules, r)
	}
	for _, s := range table.Tunnels() {
		add(s.Prefix, true)
	}
	if len(table.Routes) == 0 {
		return rules
	}
	for _, s := range table.Connected() {
		add(s.Prefix, s.Tunnel)
		for _, vip := range handlers.VIPsOf(db, s.ID) {
			add(flow.Host(vip), false)
		}
	}
	for _, route := range table.Routes {
		add(route.Destination, onWorkers(table, route))
	}
	return rules
}

// onWorkers reports whether workers follow a static route. They check no length for one.
func onWorkers(table handlers.RoutingTable, route handlers.Route) bool {
	via, _ := table.SubnetWith(route.Nexthop)
	return via.Tunnel && !slices.ContainsFunc(table.Internal, func(s handlers.Subnet) bool { return s.Tunnel && s.MTU > via.MTU })
}

func toPrefix(table uint8, router model.MAC, to netip.Prefix) flow.Rule {
	return flow.Rule{
		Table: table, Priority: flow.PriorityRoute(to.Bits()),
		Match: flow.Match{EthType: flow.EthTypeIPv4, EthDst: router, IPDst: handlers.MatchPrefix(to)},
	}
}

// staticOn are the static routes of a router on one worker.
func staticOn(db state.View, table handlers.RoutingTable, hops []hop, worker string) (rules []flow.Rule) {
	if len(table.Routes) == 0 {
		return nil
	}
	rules = make([]flow.Rule, 0, len(table.Internal)+len(hops))
	add := func(to netip.Prefix, actions []flow.Action) {
		r := toPrefix(flow.TableRoute, table.MAC, to)
		r.Actions = actions
		rules = append(rules, r)
	}
	for _, s := range table.Tunnels() { // an address that no port has there
		add(s.Prefix, handlers.ToGateway)
	}
	for _, h := range hops {
		if h.port != nil {
			add(h.to, handlers.RouteToPort(db, table.MAC, h.port, h.places, worker))
		} else {
			add(h.to, handlers.ToGateway)
		}
	}
	return rules
}

// hop is a static route that workers follow. port is nil while its next hop is unreachable.
type hop struct {
	to     netip.Prefix
	port   *model.Port
	places []handlers.Place
}

func nextHops(db state.View, table handlers.RoutingTable) (hops []hop) {
	for _, route := range table.Routes {
		if !onWorkers(table, route) {
			continue
		}
		h := hop{to: route.Destination}
		if p := nextHop(db, route); p != nil && reachable(db, p) {
			h.port, h.places = p, handlers.PlacesOf(db, p)
		}
		hops = append(hops, h)
	}
	return hops
}

func reachable(db state.View, p *model.Port) bool {
	return !p.MAC.IsMulticast() && handlers.CheckMAC(db, p) == nil && handlers.CheckWorker(db, p) == nil
}

// routerOnWorkers is a router that workers route for.
type routerOnWorkers struct {
	name   string
	mac    model.MAC
	prefix netip.Prefix // of the network
}

var routerTunnels = shared.NewScopes(func(db state.View, router string) []model.DPID { return shared.Bridges(workersOf.Of(db, router)) })

// routersOf are those of a tunnel network. All its ports read them. Where two networks of a router overlap, two
// ports may have one address, and only the gateway chooses between them.
var routersOf = state.NewFamilyFact(func(db state.View, network string) (out []routerOnWorkers) {
	for r := range db.RoutersByInternal(network) {
		table := handlers.RoutingTableOf(db, r.Name)
		for _, s := range table.Tunnels() {
			if s.ID == network && !table.Overlaps(s) {
				out = append(out, routerOnWorkers{r.Name, table.MAC, s.Prefix})
			}
		}
	}
	return out
})

// distributedPort computes the routes to a port's addresses, on every worker of its routers.
func distributedPort(db state.View, p *model.Port, give handlers.Give) {
	routers := routersOf.Of(db, p.NetworkID)
	if len(routers) == 0 || !reachable(db, p) {
		return
	}
	addresses, places := handlers.VirtualAddresses(db, p), handlers.PlacesOf(db, p)
	if ip := handlers.OwnAddress(db, p); ip.IsValid() && !slices.Contains(handlers.VIPsOf(db, p.NetworkID), ip) {
		addresses = append(addresses, ip)
	}
	for _, router := range routers {
		var set flow.Set
		for _, ip := range addresses {
			if router.prefix.Contains(ip) {
				route := func(worker string) []flow.Action {
					return handlers.RouteToPort(db, router.mac, handlers.WithAddress(p, ip), places, worker)
				}
				r := toPrefix(flow.TableRoute, router.mac, flow.Host(ip))
				r.Priority = priorityHost(db.Family())
				set.Rules = routerTunnels.AppendToPort(set.Rules, db, router.name, r, places, route)
			}
		}
		give(handlers.OwnerOf(name, router.name, "workers", p.Key()), set, nil)
	}
}
