package team

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"kvnet/model"
	"kvnet/northbound/internal/defaults"
	"kvnet/northbound/internal/lint"
)

// warnOfClosedPorts says if the security groups of a member admit nobody to a target port. The health check does
// not show that, because groups admit it.
func (t Translator) warnOfClosedPorts(r *Result, lb *model.LoadBalancer, members []*model.Port, f model.Family) {
	if policy := t.DB.Policy(); policy != nil && !policy.Enforced() {
		return
	}
	admitted := map[string]uint64{} // by group, with a bit for each of at most maxServicePorts rules
	for _, p := range members {
		if !r.Internal && slices.Contains(p.SecurityGroups, defaults.IngressGroupID(lb.NetworkID)) {
			if f == model.IPv4 || r.IPv6Only { // once is enough
				r.warn("VM %s accepts connections only from its own network: a SecurityGroup must allow the target ports", p.VMName)
			}
			return
		}
		var open uint64
		for _, id := range p.SecurityGroups {
			if _, known := admitted[id]; !known {
				admitted[id] = admittedTargets(t.DB.SecurityGroup(id), lb.Rules, f)
			}
			open |= admitted[id]
		}
		if i := bits.TrailingZeros64(^open); i < len(lb.Rules) {
			hint := ""
			if f == model.IPv6 {
				hint = ", over IPv6: add IPv6 to a group's ipFamilies"
			}
			r.warn("no SecurityGroup of VM %s allows the target port, %s %d%s", p.VMName, lb.Rules[i].Protocol, targetPort(lb.Rules[i]), hint)
			return
		}
	}
}

// admittedTargets returns a bit for each rule to whose target port a group admits some client. One that is not
// stored yet may admit all.
func admittedTargets(g *model.SecurityGroup, rules []model.LoadBalancerRule, f model.Family) (set uint64) {
	if g == nil {
		return math.MaxUint64
	}
	for i, rule := range rules {
		if !lint.BlocksTarget(g, rule, f) {
			set |= 1 << i
		}
	}
	return set
}

func targetPort(rule model.LoadBalancerRule) int32 {
	return *cmp.Or(rule.TargetPort, rule.PortRangeMin)
}
