package loadbalancer

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A VIP in a prefix that its router routes without NAT also serves the external network.

// hasRoutedVIP reports whether that is so.
func (f front) hasRoutedVIP(db state.View) bool { return routedVIPs.Of(db, f.name) }

var routedVIPs = state.NewFamilyFact(func(db state.View, name string) bool {
	c := configs.Of(db, name)
	s, ok := handlers.RoutingTableOf(db, c.router).RoutedWith(c.vip)
	return ok && s.ID == c.network
})

// repliesInside are Lb-A. The replies of a routed VIP to other clients are routed like any packet of its network.
func (f front) repliesInside(db state.View) (rules []flow.Rule) {
	r := f.answerInside()
	if !f.hasRoutedVIP(db) {
		return []flow.Rule{r}
	}
	for _, r.Match.IPDst = range insides.Of(db, f.router).prefixes {
		rules = append(rules, r)
	}
	return rules
}

// routedVIP are the rules for clients in the external network. A connection that a member continues gets the VIP,
// unless the load balancer has a floating IP too.
func (f front) routedVIP(db state.View, enter []flow.Action) []flow.Rule {
	if !f.hasRoutedVIP(db) {
		return nil
	}
	site := handlers.SiteOf(db, f.router)
	if len(site.Check(handlers.RequirePatch, handlers.RequireExternalTag)) != 0 {
		return nil
	}
	m := flow.Match{InPort: flow.NamedPort(site.Patch), EthDst: site.ExternalMAC, IPDst: flow.Host(f.vip)}
	rules := []flow.Rule{f.untagged(flow.PriorityLB, m, site.ExternalTag, f.fromRouter(enter...)...)}
	for _, s := range f.sources() {
		rules = append(rules, s.rule(flow.PriorityLBResumed-2, netip.Prefix{}, s.as(f.vip)))
	}
	return rules
}
