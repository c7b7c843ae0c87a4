package network

import (
	"cmp"

	"kvnet/handlers"
	"kvnet/handlers/internal/announce"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

const name = "network"

// New makes the handler that attaches routers to their internal networks. It has an owner for each
// router, and for each of its networks.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.ForFamilies(router), rule.ForEach(internal, gateways), rule.For(standIn)}}
}

func internal(r *model.Router) []string { return r.Internal }

// gateways runs gateway for each family that a router serves in a network.
func gateways(db state.View, router, network string, out *rule.Output) {
	gateway(db, router, network, out)
	if db.Addressing6(network).Served() {
		gateway(db.In(model.IPv6), router, network, out)
	}
}

// gateway computes the responders for the gateway address of one network of a router.
func gateway(db state.View, router, network string, out *rule.Output) {
	n := handlers.NetworkOf(db, network)
	if n != nil && !n.Type.IsTunnel() && n.Type != model.NetworkFLAT && n.Type != model.NetworkVLAN {
		return
	}
	set := out.Owner(db, name, router, network)
	if n == nil {
		set.WaitFor(handlers.CheckNetwork(db, network))
		return
	}
	site := handlers.SiteOf(db, router)
	noGateway := handlers.RequireGateway(site)
	if missing := handlers.RequireMAC(site); missing != nil {
		set.WaitFor(cmp.Or(noGateway, missing))
		return
	}
	tunnel := n.Type.IsTunnel()
	if tunnel {
		onWorkers(set, site.MAC, n)
	}
	switch {
	case noGateway == nil && tunnel:
		overlay(set, site, n)
	case noGateway == nil:
		provider(set, site, n)
	case tunnel && handlers.WorksWithoutGateway(db, router):
		set.WaitFor(handlers.TunnelOf(db, network).Problem)
	default:
		set.WaitFor(noGateway)
	}
}

// provider connects a FLAT or VLAN network to the gateway, which itself answers ARP and pings there.
func provider(set *rule.Set, site handlers.Site, n *model.Network) {
	db := set.View()
	tag, missing := handlers.VLANTag(db, n.ID)
	if set.WaitFor(missing) {
		return
	}
	arrivals, missing := site.IngressMatches(db, n.ID, tag)
	if set.WaitFor(missing) {
		return
	}
	admitProvider(set, site, n, tag, arrivals)
	for _, ip := range handlers.GatewayAddressesOf(db, n) {
		announce.OnGateway(set, site, n, tag, handlers.ARPResponder{IP: ip, MAC: site.MAC, SourceLast: true})
		set.Add(site.EchoRules(ip)...)
	}
	set.Distinct()
}
