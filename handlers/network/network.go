package network

import (
	"cmp"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "network"

// New makes the handler that attaches routers to their internal networks. It has an owner for each
// router, and for each of its networks.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(router), handlers.ForEach(internal, gateway)}}
}

func owner(router, network string) flow.Owner { return handlers.OwnerOf(name, router, network) }

func internal(r *model.Router) []string { return r.Internal }

// gateway computes the responders for the gateway address of one network of a router.
func gateway(db state.View, router, network string, give handlers.Give) {
	wait := func(why *model.Problem) { give.Emit(owner(router, network), flow.Set{}, why) }
	n := handlers.NetworkOf(db, network)
	if n == nil {
		wait(model.NotFound(model.KindNetwork, network))
		return
	}
	tunnel := n.Type.IsTunnel()
	if !tunnel && n.Type != model.NetworkFLAT && n.Type != model.NetworkVLAN {
		return
	}
	site := handlers.SiteOf(db, router)
	if missing := handlers.RequireMAC(site); missing != nil {
		wait(cmp.Or(handlers.RequireGateway(site), missing))
		return
	}
	var rules []flow.Rule
	compute := provider
	if tunnel {
		rules, compute = onWorkers(db, site.MAC, n), overlay
	}
	missing := handlers.RequireGateway(site)
	switch {
	case missing == nil:
		var more []flow.Rule
		more, missing = compute(db, site, n)
		rules = append(rules, more...)
	case tunnel && handlers.WorksWithoutGateway(db, router):
		missing = handlers.TunnelOf(db, network).Problem
	}
	give.Emit(owner(router, network), flow.Set{Rules: rules}, missing)
}

// provider are Net-PA and Net-PI: the gateway itself answers in a FLAT or VLAN network.
func provider(db state.View, site handlers.Site, n *model.Network) (rules []flow.Rule, missing *model.Problem) {
	tag, missing := handlers.VLANTag(db, n.ID)
	if missing != nil {
		return nil, missing
	}
	arrivals, missing := site.IngressMatches(db, n.ID, tag)
	if missing != nil {
		return nil, missing
	}
	rules = admitProvider(site, n, tag, arrivals)
	if !n.GatewayIP.Is4() {
		return rules, nil
	}
	for i, from := range arrivals {
		responder := handlers.ARPResponder{Switch: site.Integration, From: from, IP: n.GatewayIP, MAC: site.MAC, SourceLast: true}.Rule()
		if i == 0 { // it leaves by all uplinks
			responder.Announce = announcement(db, site, n, tag)
		}
		rules = append(rules, responder)
	}
	return append(rules, site.EchoRules(n.GatewayIP)...), nil
}
