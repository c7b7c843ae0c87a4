package external

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// ratesOf are the bandwidth limits of a router.
var ratesOf = state.NewFact(func(db state.View, router string) model.Rates {
	return model.BandwidthOf(db.Router(router)).Rates()
})

// meters writes the rules with the router's meters, which are numbered by its conntrack zone.
func (w *writer) meters() {
	number := uint32(model.ZoneNumber(w.WorkerZone))
	if number == 0 && w.rates != (model.Rates{}) {
		w.set.WaitFor(handlers.RequireZone(w.Site))
		return
	}
	w.gateway.Add(handlers.LimitRules(handlers.SubjectOf(w.MAC), w.rates, flow.MeterIDRouterBandwidth+2*number)...)
}

// limitEgress applies the egress limit to packets that leave the router.
func (l link) limitEgress(d rule.Draft) rule.Draft {
	if l.rates.Egress == 0 {
		return d
	}
	return d.After(handlers.LimitEgress)
}

// limitIngress applies the ingress limit to packets that enter the router.
func (l link) limitIngress(d rule.Draft) rule.Draft {
	if l.rates.Ingress == 0 {
		return d
	}
	return d.After(handlers.SubjectOf(l.MAC).Load(), handlers.LimitIngress)
}

// limitArrivals applies the ingress limit to what the uplink brings for some of the router's addresses.
func (w *writer) limitArrivals(to netip.Prefix) {
	if w.rates.Ingress == 0 {
		return
	}
	// Above the rules that only decrement the TTL, and below those for an expired one. The longest prefix wins.
	priority := flow.PriorityFallback + 2 + uint16(to.Bits()*32/to.Addr().BitLen())
	w.limitIngress(w.gateway).In(flow.TableGwTTL, priority).If(w.network).To(to).After(flow.DecTTL{}).Goto(flow.TableGwRoutes)
}
