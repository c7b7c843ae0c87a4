package network

import (
	"cmp"

	"kvnet/handlers"
	"kvnet/handlers/internal/announce"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "network"

// New makes the handler that attaches routers to their internal networks. It has an owner for each
// router, and for each of its networks.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.ForFamilies(router), handlers.ForEach(internal, gateways), handlers.For(standIn)}}
}

func owner(router, network string) flow.Owner { return handlers.OwnerOf(name, router, network) }

func internal(r *model.Router) []string { return r.Internal }

// gateways runs gateway for each family that a router serves in a network.
func gateways(db state.View, router, network string, give handlers.Give) {
	gateway(db, router, network, give)
	if db.Addressing6(network).Served() {
		db, give = handlers.InFamily(db, model.IPv6, give)
		gateway(db, router, network, give)
	}
}

// gateway computes the responders for the gateway address of one network of a router.
func gateway(db state.View, router, network string, give handlers.Give) {
	wait := func(why *model.Problem) { give.Emit(owner(router, network), flow.Set{}, why) }
	n := handlers.NetworkOf(db, network)
	if n == nil {
		wait(handlers.CheckNetwork(db, network))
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
	rules = admitProvider(db, site, n, tag, arrivals)
	for _, ip := range handlers.GatewayAddressesOf(db, n) {
		for i, from := range arrivals {
			responder := handlers.ARPResponder{Switch: site.Integration, From: from, IP: ip, MAC: site.MAC, SourceLast: true}.Rule()
			if i == 0 { // it leaves by all uplinks
				responder.Announce = announce.OnGateway(db, site, n, ip, tag)
			}
			rules = append(rules, responder)
		}
		rules = append(rules, site.EchoRules(ip)...)
	}
	return dedup.By(rules, flow.Rule.Key), nil
}
