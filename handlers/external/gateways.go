package external

import (
	"cmp"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
)

// gateway is a gateway's br-int, and the key that an external network has there.
type gateway struct {
	sw  model.DPID
	key uint32
}

// gatewaysOf are the gateways with a router on an external network, and those that relay its floating IPs. Handlers use
// the scopes below instead, or a gateway's first router would recompute all others.
var gatewaysOf = state.NewFamilyFact(func(db state.View, network string) (out []gateway) {
	for r := range db.RoutersByExternal(network) {
		if g := gatewayOf.Of(db, r.Name); g != (gateway{}) {
			out = append(out, g)
		}
	}
	if db.Family() == model.IPv4 {
		for _, hostname := range relaysOf.Of(db, network) {
			l := relayLink(db, network, hostname)
			out = append(out, gateway{l.Integration, l.key})
		}
	}
	slices.SortFunc(out, func(a, b gateway) int { return cmp.Or(cmp.Compare(a.sw, b.sw), cmp.Compare(a.key, b.key)) })
	return slices.Compact(out)
})

// gatewayOf is zero for a router by which nothing can leave.
var gatewayOf = state.NewFamilyFact(func(db state.View, router string) gateway {
	if l, ok := linkOf(db, handlers.SiteOf(db, router)); ok {
		return gateway{l.Integration, l.key}
	}
	return gateway{}
})

// keysOf are the keys that an external network has on its gateways. There is one, unless their patch ports differ.
var keysOf = state.NewFamilyFact(func(db state.View, network string) (keys []uint32) {
	for _, g := range gatewaysOf.Of(db, network) {
		keys = append(keys, g.key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
})

// gatewaysByNetwork get the blocked destinations. A gateway that lacks them drops all that its routers send outside.
var gatewaysByNetwork = shared.NewSpanningScopes(func(db state.View, network string) (bridges []model.DPID) {
	for _, g := range gatewaysOf.Of(db, network) {
		bridges = append(bridges, g.sw)
	}
	return bridges
})

// networkKey is an external network with one of its keys.
type networkKey struct {
	network string
	key     uint32
}

var gatewaysByKey = shared.NewSpanningScopes(func(db state.View, k networkKey) (bridges []model.DPID) {
	for _, g := range gatewaysOf.Of(db, k.network) {
		if g.key == k.key {
			bridges = append(bridges, g.sw)
		}
	}
	return bridges
})
