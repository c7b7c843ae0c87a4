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
				return targetName(rule)
			}
		}
		return ""
	}
}

// OpenedTargets returns a function that reports whether an Allow admits all peers to a rule's target port, so that the
// member's groups do not decide. An Allow for some peers, such as a scanner, leaves the other clients to the groups.
func OpenedTargets(db Filters) func(*model.Port, model.LoadBalancerRule, model.Family) bool {
	matchesAllPeers := policyMatcher(isForAllPeers)
	return func(member *model.Port, rule model.LoadBalancerRule, f model.Family) bool {
		policies, _ := db.FirewallPoliciesOf(member)
		for _, p := range policies {
			if matchesAllPeers(p, rule, f) {
				return p.Action == model.FirewallAllow
			}
		}
		return false
	}
}

// DeniedTargets returns a function that names the first target port of a load balancer that a policy denies to all clients
// of a member, and that policy. Otherwise it returns "". Of a range it checks the first port.
func DeniedTargets(lb *model.LoadBalancer, db Filters) func(*model.Port, model.Family) (target, policy string) {
	matchesAllPeers := policyMatcher(isForAllPeers)
	matchesSomePeers := policyMatcher(func(*model.FirewallRule) bool { return true })
	return func(member *model.Port, f model.Family) (target, policy string) {
		policies, _ := db.FirewallPoliciesOf(member)
		for _, rule := range lb.Rules {
			rule.TargetPort = cmp.Or(rule.TargetPort, rule.PortRangeMin)
			if rule.TargetPort == nil {
				continue
			}
			denies := func(p *model.FirewallPolicy) bool {
				return p.Action == model.FirewallDeny && matchesAllPeers(p, rule, f)
			}
			exempts := func(p *model.FirewallPolicy) bool {
				return p.Action != model.FirewallDeny && matchesSomePeers(p, rule, f)
			}
			if i := slices.IndexFunc(policies, denies); i >= 0 && !slices.ContainsFunc(policies[:i], exempts) {
				return targetName(rule), policies[i].Key()
			}
		}
		return "", ""
	}
}

// policyMatcher returns a function that reports whether one of the selected rules of a policy matches a target port.
func policyMatcher(selects func(*model.FirewallRule) bool) func(*model.FirewallPolicy, model.LoadBalancerRule, model.Family) bool {
	type key struct {
		policy string
		family model.Family
	}
	groups := map[key]*model.SecurityGroup{} // members share their policies, which may be long lists
	return func(p *model.FirewallPolicy, rule model.LoadBalancerRule, f model.Family) bool {
		k := key{p.Key(), f}
		if groups[k] == nil {
			groups[k] = asGroup(p, f, selects)
		}
		return !blocksTarget(groups[k], rule, f, anyPeers)
	}
}

// asGroup returns the selected ingress rules of a policy, with only one for all that differ in their peers.
func asGroup(p *model.FirewallPolicy, f model.Family, selects func(*model.FirewallRule) bool) *model.SecurityGroup {
	type ports struct {
		protocol    string
		first, last int32
	}
	seen := map[ports]bool{}
	var group model.SecurityGroup
	var none int32
	for i := range p.Rules {
		r := &p.Rules[i]
		if r.IsEgress() || !selects(r) || !slices.Contains(r.Families(), f) {
			continue
		}
		if k := (ports{r.Protocol, *cmp.Or(r.PortRangeMin, &none), *cmp.Or(r.PortRangeMax, &none)}); !seen[k] {
			seen[k] = true
			rule := r.In(f)
			rule.PortRangeMax = cmp.Or(r.PortRangeMax, r.PortRangeMin)
			group.Rules = append(group.Rules, *rule)
		}
	}
	return &group
}

func isForAllPeers(r *model.FirewallRule) bool {
	return r.IsForAllPeers() && len(r.Except) == 0
}

func targetName(rule model.LoadBalancerRule) string {
	return fmt.Sprintf("%s %d", rule.Protocol, *cmp.Or(rule.TargetPort, rule.PortRangeMin))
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
