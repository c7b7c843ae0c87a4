package lint

import (
	"cmp"
	"slices"

	"kvnet/model"
)

// BlocksTarget reports whether a group admits no client of a family to any target port of a load balancer's rule.
func BlocksTarget(g *model.SecurityGroup, rule model.LoadBalancerRule, f model.Family) bool {
	first, last := cmp.Or(rule.TargetPort, rule.PortRangeMin), cmp.Or(rule.TargetPort, rule.PortRangeMax, rule.PortRangeMin)
	served, _ := (&model.SecurityGroupRule{Protocol: &rule.Protocol}).ProtocolNumber()
	return first != nil && !slices.ContainsFunc(g.Rules, func(r model.SecurityGroupRule) bool {
		list, noEffect := r.List()
		protocol, _ := r.ProtocolNumber()
		below := r.PortRangeMax != nil && *r.PortRangeMax != 0 && *r.PortRangeMax < *first
		above := r.PortRangeMin != nil && *r.PortRangeMin > *last
		return noEffect == "" && !list.Egress && r.Family() == f && (protocol == 0 || protocol == served) && !below && !above
	})
}
