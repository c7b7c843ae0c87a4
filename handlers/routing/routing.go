package routing

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/snat"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "routing"

// New makes the handler. It has an owner for each router with several networks, and one
// for each port that a router leads to without SNAT.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(router), handlers.For(port)}}
}

// network is one of a router's networks, as routes need it.
type network struct {
	id     string
	prefix netip.Prefix
	tag    uint16
}

// networksOf are the networks of a router between which packets can travel. What the
// others lack is told by other owners.
func networksOf(db state.View, r *model.Router) (out []network) {
	for _, id := range r.Internal {
		n := handlers.NetworkOf(db, id)
		if n == nil {
			continue
		}
		tag, missing := handlers.Tag(db, id)
		if p := n.Prefix(); missing == "" && handlers.TunnelOf(db, id).Missing == "" && p.IsValid() && p.Addr().Is4() && p.Bits() > 0 {
			out = append(out, network{id, p, tag})
		}
	}
	return out
}

// router computes Net-R1: what VMs of one network send to another goes on to where the
// router has a rule for each VM.
func router(db state.View, r *model.Router, give handlers.Give) {
	networks := networksOf(db, r)
	if len(networks) < 2 {
		return
	}
	site := handlers.SiteOf(db, r.Name)
	set, missing := flow.Set{}, site.Lacks(handlers.NeedGateway, handlers.NeedMAC)
	if len(missing) == 0 {
		for _, to := range networks {
			d, _ := site.DeliveryTo(db, to.id)
			for _, from := range networks {
				route := between(site, from, to, d.Learns())
				// Two networks with one prefix may look the same.
				if from.id != to.id && !slices.ContainsFunc(set.Rules, func(o flow.Rule) bool { return o.Key() == route.Key() }) {
					set.Rules = append(set.Rules, route)
				}
			}
		}
	}
	give(handlers.OwnerOf(name, r.Name), set, missing)
}

func between(site handlers.Site, from, to network, learns bool) flow.Rule {
	rule := flow.Rule{
		Switch: site.Integration, Table: flow.TableGwEntry, Priority: flow.PriorityInternalRouting,
		Match: flow.Match{EthType: flow.EthTypeIPv4, VLAN: flow.NoVLAN, EthDst: site.MAC, IPSrc: from.prefix, IPDst: to.prefix},
		Goto:  flow.TableGwDrop,
	}
	if from.tag != 0 {
		rule.Match.VLAN = flow.VLANID(from.tag)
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
	missing  handlers.Waiting
	delivery handlers.Delivery
}

// ways are those of all routers that a network shares with another one, or that serve a balancer
// in it, unless SNAT has them. All ports of the network read them.
var ways = state.NewFact(func(db state.View, id string) (out []way) {
	for r := range db.RoutersByInternal(id) {
		networks := networksOf(db, r)
		if len(networks) < 2 && !balanced.Of(db, id) || snat.Delivers(db, r) || !slices.ContainsFunc(networks, func(n network) bool { return n.id == id }) {
			continue
		}
		w := way{router: r.Name}
		if site := handlers.SiteOf(db, r.Name); len(site.Lacks(handlers.NeedGateway, handlers.NeedMAC)) != 0 {
			w.missing = handlers.Waitf("router %s", r.Name)
		} else {
			w.delivery, w.missing = site.DeliveryTo(db, id)
		}
		out = append(out, w)
	}
	return out
})

// balanced reports whether a network has a balancer. Its answers come from the router, also to VMs of
// the same network.
var balanced = state.NewFact(func(db state.View, network string) bool {
	for range db.LoadBalancersByNetwork(network) {
		return true
	}
	return false
})

// port computes the rules that lead to a VM from the other networks of its routers.
func port(db state.View, p *model.Port, give handlers.Give) {
	if p.IP.Is6() && len(p.AllowedAddresses) == 0 {
		return
	}
	for _, w := range ways.Of(db, p.NetworkID) {
		set, missing := flow.Set{}, w.missing
		if missing == "" {
			set.Rules, missing = w.toVM(db, p)
		}
		give(handlers.OwnerOf(name, w.router, "port", p.Key()), set, handlers.Waits(missing))
	}
}

// toVM are Net-R2 and for a tunnel network Net-R3: Snat-P and Snat-T with priorities of their
// own, so that a switch shows whether SNAT is on.
func (w way) toVM(db state.View, p *model.Port) (rules []flow.Rule, missing handlers.Waiting) {
	rules, missing = w.delivery.ToAll(db, p)
	for i := range rules {
		rules[i].Priority = flow.PriorityRouted
		if rules[i].Table == flow.TableTunnelDefault {
			rules[i].Priority = flow.PriorityRoutedTunnel
		}
	}
	return rules, missing
}
