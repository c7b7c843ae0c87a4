package external

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// ratesOf are the bandwidth limits of a router.
var ratesOf = state.NewFact(func(db state.View, router string) model.Rates {
	return model.BandwidthOf(db.Router(router)).Rates()
})

// meters returns the rules with the router's meters, which are numbered by its conntrack zone.
func (l link) meters() (_ []flow.Rule, missing *model.Problem) {
	number := uint32(model.ZoneNumber(l.WorkerZone))
	if number == 0 && l.rates != (model.Rates{}) {
		return nil, handlers.RequireZone(l.Site)
	}
	return handlers.LimitRules(handlers.SubjectOf(l.MAC), l.rates, flow.MeterIDRouterBandwidth+2*number), nil
}

// leaving returns actions for a packet that leaves the router, after its egress limit.
func (l link) leaving(actions ...flow.Action) []flow.Action {
	if l.rates.Egress == 0 {
		return actions
	}
	return append([]flow.Action{handlers.LimitEgress}, actions...)
}

// entering returns actions for a packet that enters the router, after its ingress limit.
func (l link) entering(actions ...flow.Action) []flow.Action {
	if l.rates.Ingress == 0 {
		return actions
	}
	return append([]flow.Action{handlers.SubjectOf(l.MAC).Load(), handlers.LimitIngress}, actions...)
}

// limitArrivals applies the ingress limit to what the uplink brings for some of the router's addresses.
func (l link) limitArrivals(to netip.Prefix) []flow.Rule {
	if l.rates.Ingress == 0 {
		return nil
	}
	// Above the rules that only decrement the TTL, and below those for an expired one. The longest prefix wins.
	priority := flow.PriorityFallback + 2 + uint16(to.Bits()*32/to.Addr().BitLen())
	return []flow.Rule{{
		Switch: l.Integration, Table: flow.TableGwTTL, Priority: priority,
		Match:   flow.Match{EthType: flow.EthTypeIPv4, Registers: l.network(), IPDst: to},
		Actions: l.entering(flow.DecTTL{}), Goto: flow.TableGwRoutes,
	}}
}
