package routing

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/handlers/internal/waitfor"
	"kvnet/handlers/snat"
	"kvnet/internal/counted"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "routing"

// New makes the handler. It has owners for each router, and for
// each port that a router leads to without SNAT or on workers.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{
		handlers.ForFamilies(router), handlers.ForFamilies(within), shared.OnGateway(handlers.ForFamilies(port)), handlers.ForFamilies(static),
		handlers.ForFamilies(distributed), handlers.ForFamilies(distributedPort), handlers.ForFamilies(unrouted),
	}}
}

// router computes Net-R1: what VMs of one network send to another goes on to where the
// router has a rule for each VM.
func router(db state.View, r *model.Router, give handlers.Give) {
	table := handlers.RoutingTableOf(db, r.Name)
	if len(table.Internal) < 2 || handlers.WorksWithoutGateway(db, r.Name) {
		return
	}
	site := handlers.SiteOf(db, r.Name)
	set, missing := flow.Set{}, site.Check(handlers.RequireGateway, handlers.RequireMAC)
	switch {
	case len(missing) != 0:
	case len(table.Internal) <= fewNetworks:
		set.Rules = pairs(db, site, table)
	default:
		set.Rules = conjunctions(db, site, table)
	}
	set.Rules = distinct(set.Rules)
	give.Emit(handlers.OwnerOf(name, r.Name), set, missing...)
}

// within forwards packets back into their own network. After a prefix is widened, guests that still have the old
// mask send the router what is for the new part.
func within(db state.View, r *model.Router, give handlers.Give) {
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	var rules []flow.Rule
	for _, s := range handlers.RoutingTableOf(db, r.Name).Internal {
		back := between(site, s.Tag, s.Prefix, s.Prefix, true)
		back.Priority, back.Actions = flow.PriorityWithinNetwork, append(back.Actions, handlers.PastHairpin)
		rules = append(rules, back)
	}
	give(handlers.OwnerOf(name, r.Name, "within"), flow.Set{Rules: distinct(rules)}, nil)
}

// fewNetworks is the number of networks up to which a router has ONOS's rule for each pair of them.
const fewNetworks = 8

func pairs(db state.View, site handlers.Site, table handlers.RoutingTable) (rules []flow.Rule) {
	for _, to := range table.Internal {
		d, _ := site.DeliveryIn(db, to.ID)
		for _, from := range table.Internal {
			if from.ID == to.ID {
				continue
			}
			for _, source := range table.Behind(from) {
				rules = append(rules, between(site, from.Tag, source, to.Prefix, d.Learns()))
			}
		}
	}
	return rules
}

// distinct keeps the first of the rules with one match. Two networks with one prefix may look the same.
func distinct(rules []flow.Rule) []flow.Rule {
	type key struct {
		sw model.DPID
		flow.Key
	}
	return dedup.By(rules, func(r flow.Rule) key { return key{r.Switch, r.Key()} })
}

func between(site handlers.Site, tag uint16, from, to netip.Prefix, learns bool) flow.Rule {
	rule := flow.Rule{
		Switch: site.Integration, Table: flow.TableGwEntry, Priority: flow.PriorityInternalRouting,
		Match: flow.Match{EthType: flow.EthTypeIPv4, VLAN: flow.NoVLAN, EthDst: site.MAC, IPSrc: handlers.MatchPrefix(from), IPDst: to},
		Goto:  flow.TableGwDrop,
	}
	if tag != 0 {
		rule.Match.VLAN = flow.VLANID(tag)
		rule.Actions = append(rule.Actions, flow.PopVLAN{})
	}
	rule.Actions = append(rule.Actions, flow.SetMAC{Field: flow.FieldEthSrc, MAC: site.MAC})
	if learns {
		rule.Actions = append(rule.Actions, flow.FromNowhere)
	}
	return rule
}

// way is how a router sends packets of its other networks to the VMs of one.
type way struct {
	router   string
	missing  *model.Problem
	delivery handlers.Delivery
	// optional says that only packets from the network itself use it, so nothing waits for it.
	optional bool
}

// ways are those of a network's routers, unless SNAT has them. All ports of the network read them.
var ways = state.NewFamilyFact(func(db state.View, id string) (out []way) {
	for r := range db.RoutersByInternal(id) {
		table := handlers.RoutingTableOf(db, r.Name)
		used := len(table.Internal) > 1 || len(table.Routes) > 0 || balanced.Of(db, id) || db.Family() == model.IPv6 && r.External != nil
		connected := slices.ContainsFunc(table.Internal, func(s handlers.Subnet) bool { return s.ID == id })
		if !connected || snat.Delivers(db, r) || handlers.WorksWithoutGateway(db, r.Name) {
			continue
		}
		w := way{router: r.Name, optional: !used}
		if site := handlers.SiteOf(db, r.Name); len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
			w.missing = waitfor.Ready(model.KindRouter, r.Name, "router %s to be ready", r.Name)
		} else {
			w.delivery, w.missing = site.DeliveryIn(db, id)
		}
		out = append(out, w)
	}
	return out
})

// balanced reports whether a network has a balancer. Its answers come from the router, also to VMs of
// the same network.
var balanced = state.NewFamilyFact(func(db state.View, network string) bool {
	for range db.LoadBalancersByNetwork(network) {
		return true
	}
	return false
})

// port computes the rules that lead to a VM from the other networks of its routers.
func port(db state.View, p *model.Port, give handlers.Give) {
	if model.FamilyOf(p.IP) != db.Family() && len(p.AllowedAddresses) == 0 {
		return
	}
	for _, w := range ways.Of(db, p.NetworkID) {
		set, missing := flow.Set{}, w.missing
		if missing == nil {
			set.Rules, missing = w.toVM(db, p)
		}
		if missing == nil || !w.optional {
			give.Emit(handlers.OwnerOf(name, w.router, "port", p.Key()), set, missing)
		}
	}
}

// toVM are Net-R2 and for a tunnel network Net-R3: Snat-P and Snat-T with priorities of their
// own, so that a switch shows whether SNAT is on.
func (w way) toVM(db state.View, p *model.Port) (rules []flow.Rule, missing *model.Problem) {
	rules, missing = w.delivery.AllRules(db, p)
	for i := range rules {
		rules[i].Priority = flow.PriorityRouted
		if rules[i].Table == flow.TableTunnelDefault {
			rules[i].Priority = flow.PriorityRoutedTunnel
		}
	}
	return rules, missing
}

// Counters count what a router forwards between its networks, or has no route for.
var Counters = []handlers.Counter{
	{Kind: model.KindRouter, Table: flow.TableDrops, As: counted.Unrouted, If: func(r flow.Rule) bool { return len(r.Actions) > 0 }},
	{Kind: model.KindRouter, Table: flow.TableGwEntry, As: counted.Routed, If: forwardsToVM},
	{Kind: model.KindRouter, Table: flow.TableRouteDestination, As: counted.Routed, If: forwardsToVM},
}

func forwardsToVM(r flow.Rule) bool {
	return r.Goto == flow.TableGwDrop || r.Goto == flow.TableRouteMember
}
