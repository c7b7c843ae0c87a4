package inventory

import (
	"cmp"
	"fmt"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// FirewallRules returns the rules of a firewall policy, or those of a port's policies in the order in which they decide.
func FirewallRules(db state.Snapshot, o model.Object) (out []api.FirewallRuleSummary) {
	var policies []*model.FirewallPolicy
	switch x := o.(type) {
	case *model.FirewallPolicy:
		policies = append(policies, x)
	case *model.Port:
		if !db.EscapesPolicies(x) {
			policies, _ = db.FirewallPoliciesOf(x)
		}
	}
	for _, p := range policies {
		out = append(out, policySummaries(p)...)
	}
	return out
}

// policySummaries joins the rules of a long list that differ only in their prefix, so that it hides no later policy.
func policySummaries(p *model.FirewallPolicy) (out []api.FirewallRuleSummary) {
	first := map[api.FirewallRuleSummary]int{} // by the summary without peers
	more := map[int]int{}
	for i := range p.Rules {
		r := &p.Rules[i]
		s := firewallRuleSummary(p, r)
		if len(p.Rules) > model.MaxSecurityGroupRules && r.RemoteIPPrefix.Bits() > 0 && len(r.Except) == 0 {
			service := s
			service.Peers = ""
			if at, ok := first[service]; ok {
				more[at]++
				continue
			}
			first[service] = len(out)
		}
		out = append(out, s)
	}
	for at, n := range more {
		out[at].Peers += fmt.Sprintf(" and %d more", n)
	}
	return out
}

func firewallRuleSummary(p *model.FirewallPolicy, r *model.FirewallRule) api.FirewallRuleSummary {
	families := r.Families()
	inGroup := ruleSummary("", r.In(families[0]), false)
	s := api.FirewallRuleSummary{
		Policy: p.Name, Priority: p.Priority, Action: string(p.Action),
		Direction: inGroup.Direction, Family: inGroup.Family, Protocol: inGroup.Protocol, Ports: inGroup.Ports, Peers: cmp.Or(r.Peer.String(), "any"),
	}
	if len(families) > 1 {
		s.Family = "both"
	}
	if r.RemoteIPPrefix.IsValid() {
		s.Peers = r.RemoteIPPrefix.String()
	}
	var except []string
	for _, prefix := range r.Except {
		except = append(except, prefix.String())
	}
	s.Peers += labeled(" except", strings.Join(except, ", "))
	return s
}
