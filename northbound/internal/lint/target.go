package lint

import (
	"cmp"
	"fmt"
	"slices"

	"kvnet/model"
)

// BlockedTargets returns a function that names the first target port of a load balancer, such as "TCP 80", to which
// the groups of a member admit no client, or returns "". A group that is not stored yet may admit all.
func BlockedTargets(lb *model.LoadBalancer, group func(id string) *model.SecurityGroup) func(*model.Port, model.Family) string {
	return BlockedTargetsFor(lb, group, func(model.AccessList) bool { return true })
}

// BlockedTargetsFor is BlockedTargets, but counts only the rules whose peers may be clients of the load balancer.
func BlockedTargetsFor(lb *model.LoadBalancer, group func(id string) *model.SecurityGroup, hasClients func(model.AccessList) bool) func(*model.Port, model.Family) string {
	type key struct {
		group  string
		family model.Family
	}
	blocks := map[key][]bool{} // by rule; members mostly share their groups
	return func(member *model.Port, f model.Family) string {
		admitted := make([]bool, len(lb.Rules))
		for _, id := range member.SecurityGroups {
			g, known := group(id), blocks[key{id, f}]
			for i, rule := range lb.Rules {
				if i == len(known) {
					known = append(known, g != nil && blocksTarget(g, rule, f, hasClients))
				}
				admitted[i] = admitted[i] || !known[i]
			}
			blocks[key{id, f}] = known
		}
		if i := slices.Index(admitted, false); i >= 0 {
			rule := lb.Rules[i]
			return fmt.Sprintf("%s %d", rule.Protocol, *cmp.Or(rule.TargetPort, rule.PortRangeMin))
		}
		return ""
	}
}

// blocksTarget reports whether a group admits no client of a family to any target port of a load balancer's rule.
func blocksTarget(g *model.SecurityGroup, rule model.LoadBalancerRule, f model.Family, hasClients func(model.AccessList) bool) bool {
	first, last := cmp.Or(rule.TargetPort, rule.PortRangeMin), cmp.Or(rule.TargetPort, rule.PortRangeMax, rule.PortRangeMin)
	served, _ := (&model.SecurityGroupRule{Protocol: &rule.Protocol}).ProtocolNumber()
	return first != nil && !slices.ContainsFunc(g.Rules, func(r model.SecurityGroupRule) bool {
		list, noEffect := r.List()
		protocol, _ := r.ProtocolNumber()
		below := r.PortRangeMax != nil && *r.PortRangeMax != 0 && *r.PortRangeMax < *first
		above := r.PortRangeMin != nil && *r.PortRangeMin > *last
		return noEffect == "" && !list.Egress && !list.Cluster && r.Family() == f && (protocol == 0 || protocol == served) && !below && !above && hasClients(list)
	})
}
