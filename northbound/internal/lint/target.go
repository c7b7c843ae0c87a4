package lint

import (
	"cmp"
	"fmt"
	"slices"

	"kvnet/model"
)

// Filters gives the stored objects that filter a port's traffic.
type Filters interface {
	SecurityGroup(id string) *model.SecurityGroup
	FirewallPoliciesOf(*model.Port) (policies []*model.FirewallPolicy, missing []string)
}

// BlockedTargets returns a function that names the first target port of a load balancer, such as "TCP 80", to which
// the groups of a member admit no client, or returns "". A group that is not stored yet may admit all. It skips the target
// ports that a policy opens to all.
func BlockedTargets(lb *model.LoadBalancer, db Filters) func(*model.Port, model.Family) string {
	return BlockedTargetsFor(lb, db, anyPeers)
}

// BlockedTargetsFor is BlockedTargets, but counts only the rules whose peers may be clients of the load balancer.
func BlockedTargetsFor(lb *model.LoadBalancer, db Filters, hasClients func(model.AccessList) bool) func(*model.Port, model.Family) string {
	type key struct {
		group  string
		family model.Family
	}
	blocks := map[key][]bool{} // by rule; members mostly share their groups
	opened := OpenedTargets(db)
	return func(member *model.Port, f model.Family) string {
		admitted := make([]bool, len(lb.Rules))
		for _, id := range member.SecurityGroups {
			g := db.SecurityGroup(id)
			known := blocks[key{id, f}]
			for i, rule := range lb.Rules {
				if i == len(known) {
					known = append(known, g != nil && blocksTarget(g, rule, f, hasClients))
				}
				admitted[i] = admitted[i] || !known[i]
			}
			blocks[key{id, f}] = known
		}
		for i, rule := range lb.Rules {
			if !admitted[i] && !opened(member, rule, f) {
				return fmt.Sprintf("%s %d", rule.Protocol, *cmp.Or(rule.TargetPort, rule.PortRangeMin))
			}
		}
		return ""
	}
}

// OpenedTargets returns a function that reports whether an Allow admits all peers to a rule's target port, so that the
// member's groups do not decide. An Allow for some peers, such as a scanner, leaves the other clients to the groups.
func OpenedTargets(db Filters) func(*model.Port, model.LoadBalancerRule, model.Family) bool {
	type key struct {
		policy string
		family model.Family
	}
	forAll := map[key]*model.SecurityGroup{} // members share their policies, which may be long block lists
	return func(member *model.Port, rule model.LoadBalancerRule, f model.Family) bool {
		policies, _ := db.FirewallPoliciesOf(member)
		for _, p := range policies {
			k := key{p.Key(), f}
			if forAll[k] == nil {
				forAll[k] = rulesForAllPeers(p, f)
			}
			if !blocksTarget(forAll[k], rule, f, anyPeers) {
				return p.Action == model.FirewallAllow
			}
		}
		return false
	}
}

func rulesForAllPeers(p *model.FirewallPolicy, f model.Family) *model.SecurityGroup {
	var group model.SecurityGroup
	for i := range p.Rules {
		if r := &p.Rules[i]; r.RemoteIPPrefix.Bits() <= 0 && len(r.Except) == 0 && slices.Contains(r.Families(), f) {
			rule := r.In(f)
			rule.PortRangeMax = cmp.Or(r.PortRangeMax, r.PortRangeMin)
			group.Rules = append(group.Rules, *rule)
		}
	}
	return &group
}

func anyPeers(model.AccessList) bool { return true }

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
