package traffic

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/counted"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

// The reasons for drops.
var (
	portSecurity     = api.Drops{Reason: "portSecurity", Description: "port security"}
	firewallEgress   = api.Drops{Reason: "firewallEgress", Description: "firewall policy, egress"}
	firewallIngress  = api.Drops{Reason: "firewallIngress", Description: "firewall policy, ingress"}
	groupEgress      = api.Drops{Reason: "securityGroupEgress", Description: "security group, egress"}
	groupIngress     = api.Drops{Reason: "securityGroupIngress", Description: "security group, ingress"}
	otherProtocol    = api.Drops{Reason: "otherProtocol", Description: "IPv6 without cidr6, or not IP"}
	noRoute          = api.Drops{Reason: "noRoute", Description: "no route"}
	blockedPrefix    = api.Drops{Reason: "blockedPrefix", Description: "blocked destination"}
	bandwidthEgress  = api.Drops{Reason: "bandwidthEgress", Description: "bandwidth limit, egress"}
	bandwidthIngress = api.Drops{Reason: "bandwidthIngress", Description: "bandwidth limit, ingress"}
	dnsLimit         = api.Drops{Reason: "dnsLimit", Description: "limit of DNS queries"}
	sourceRanges     = api.Drops{Reason: "sourceRanges", Description: "client outside sourceRanges"}
	floodLimit       = api.Drops{Reason: "floodLimit", Description: "limit of flooded frames"}
)

// plan says which counters of the switches add up to the traffic of one object.
type plan struct {
	db     state.View
	engine *reconcile.Engine
	out    *api.Traffic
	terms  map[term]struct{} // a set, because several owners may have one rule
}

// term is a counter with the sums that it is a part of.
type term struct {
	sw             model.DPID
	counter        counter
	packets, bytes *uint64 // drops have no bytes
}

func (t term) add(c api.TrafficCounter) {
	if *t.packets += c.Packets; t.bytes != nil {
		*t.bytes += c.Bytes
	}
}

func (p *plan) object(o model.Object) {
	p.out.Kind, p.out.Key, p.terms = string(o.Kind()), o.Key(), map[term]struct{}{}
	switch o := o.(type) {
	case *model.Port:
		p.port(o)
	case *model.Router:
		p.router(o)
	case *model.FloatingIP:
		p.floatingIP(o)
	case *model.LoadBalancer:
		p.loadBalancer(o)
	}
}

// rules returns an object's rules by what they count. Their owners have key in their names.
func (p *plan) rules(o model.Object, key string) map[counted.As][]reconcile.OwnedRule {
	var tables []uint8
	for _, c := range all.Counters {
		if c.Kind == o.Kind() {
			tables = append(tables, c.Table)
		}
	}
	counterIndex := func(r flow.Rule) int {
		return slices.IndexFunc(all.Counters, func(c handlers.Counter) bool { return c.Kind == o.Kind() && c.Table == r.Table && c.If(r) })
	}
	counts := func(r flow.Rule) bool { return counterIndex(r) >= 0 }
	out := map[counted.As][]reconcile.OwnedRule{}
	for _, r := range p.engine.RulesIn(key, all.OwnersOf(o.Kind(), o.Key()), counts, tables...) {
		as := all.Counters[counterIndex(r.Rule)].As
		out[as] = append(out[as], r)
	}
	return out
}

func (p *plan) count(sum *api.TrafficCounter, sw model.DPID, c counter) {
	p.terms[term{sw, c, &sum.Packets, &sum.Bytes}] = struct{}{}
}

func (p *plan) countRules(sum *api.TrafficCounter, rules ...reconcile.OwnedRule) {
	for _, r := range rules {
		p.count(sum, r.Switch, counterOf(r))
	}
}

// countDrops ignores a reason that does not apply to the object.
func (p *plan) countDrops(reason api.Drops, sw model.DPID, c counter) {
	if i := slices.Index(p.out.Drops, reason); i >= 0 {
		p.terms[term{sw, c, &p.out.Drops[i].Packets, nil}] = struct{}{}
	}
}

// countLimits counts the drops of the bandwidth limits of a port or router.
func (p *plan) countLimits(o model.Object) {
	for _, r := range p.meteredRules(o, flow.TableEgressLimit, flow.TableIngressLimit) {
		reason := bandwidthEgress
		if r.Table == flow.TableIngressLimit {
			reason = bandwidthIngress
		}
		p.countMeter(reason, r)
	}
}

// meteredRules returns an object's rules in some tables that have a meter.
func (p *plan) meteredRules(o model.Object, tables ...uint8) []reconcile.OwnedRule {
	return p.engine.RulesIn(o.Key(), all.OwnersOf(o.Kind(), o.Key()), isMetered, tables...)
}

func isMetered(r flow.Rule) bool {
	return slices.ContainsFunc(r.Actions, func(a flow.Action) bool {
		_, ok := a.(flow.Meter)
		return ok
	})
}

// countMeter counts the drops of a rule's meter, if it has one.
func (p *plan) countMeter(reason api.Drops, r reconcile.OwnedRule) {
	if m, ok := r.Actions[0].(flow.Meter); ok {
		p.countDrops(reason, r.Switch, counter{kind: meterStats, id: uint64(m.ID)})
	}
}

func counterOf(r reconcile.OwnedRule) counter {
	return counter{query: query{ruleStats, r.Table, r.Cookie}}
}

func dropsOf(s handlers.Subject) query { return query{kind: dropStats, id: uint64(s)} }
