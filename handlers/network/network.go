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
	wait := func(why handlers.Waiting) { give(owner(router, network), flow.Set{}, []handlers.Waiting{why}) }
	n := handlers.NetworkOf(db, network)
	if n == nil {
		wait(handlers.Waitf("network %s", network))
		return
	}
	tunnel := n.Type.IsTunnel()
	if !tunnel && n.Type != model.NetworkFLAT && n.Type != model.NetworkVLAN {
		return
	}
	site := handlers.SiteOf(db, router)
	if missing := handlers.NeedMAC(site); missing != "" {
		wait(cmp.Or(handlers.NeedGateway(site), missing))
		return
	}
	var rules []flow.Rule
	compute := provider
	if tunnel {
		rules, compute = onWorkers(db, site.MAC, n), overlay
	}
	missing := handlers.NeedGateway(site)
	switch {
	case missing == "":
		var more []flow.Rule
		more, missing = compute(db, site, n)
		rules = append(rules, more...)
	case tunnel && handlers.WorksWithoutGateway(db, router):
		missing = handlers.TunnelOf(db, network).Missing
	}
	give(owner(router, network), flow.Set{Rules: rules}, handlers.Waits(missing))
}

// provider are Net-PA and Net-PI: the gateway itself answers in a FLAT or VLAN network.
func provider(db state.View, site handlers.Site, n *model.Network) (rules []flow.Rule, missing handlers.Waiting) {
	tag, missing := handlers.Tag(db, n.ID)
	if missing != "" {
		return nil, missing
	}
	arrivals, missing := site.Arrivals(db, n.ID, tag)
	if missing != "" {
		return nil, missing
	}
	rules = admitProvider(site, n, tag, arrivals)
	if !n.GatewayIP.Is4() {
		return rules, ""
	}
	for i, from := range arrivals {
		responder := handlers.ARPResponder{Switch: site.Integration, From: from, IP: n.GatewayIP, MAC: site.MAC, SourceLast: true}.Rule()
		if i == 0 { // it leaves by all uplinks
			responder.Announce = announcement(db, site, n, tag)
		}
		rules = append(rules, responder)
	}
	return append(rules, handlers.EchoResponder(site.Integration, site.MAC, n.GatewayIP)), ""
}
