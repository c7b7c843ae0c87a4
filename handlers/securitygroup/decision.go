package securitygroup

import (
	"slices"

	"kvnet/model/connlog"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// DecisionOf returns the group or firewall policy for which a rule decides, if there is one. A Pass has no verdict.
func DecisionOf(db state.View, r flow.Rule) (d connlog.Decision, ok bool) {
	switch id := r.Match.ConjID; {
	case id == 0:
	case r.Table == flow.TableFirewallRules, r.Table == flow.TableFirewallRules6:
		for _, p := range firewallPolicies.Of(db, struct{}{}) {
			if slices.ContainsFunc(p.lists, func(l firewallList) bool { return l.id == id }) {
				return p.decision(), true
			}
		}
	case r.Table == flow.TableGroupRules:
		for g := range db.SecurityGroupsByNumber(id) {
			if slices.ContainsFunc(listsOf.Of(db, g.ID), func(l list) bool { return l.ID == id }) {
				return decisionOfGroup(db, g.ID), true
			}
		}
	}
	return d, false
}

func (p *firewallPolicy) decision() connlog.Decision {
	if p.passes { // the groups decide, and are logged
		return connlog.Decision{Policy: p.name}
	}
	if p.denies {
		return connlog.Decision{Verdict: connlog.Deny, Policy: p.name}
	}
	return connlog.Decision{Verdict: connlog.Allow, Policy: p.name}
}

func decisionOfGroup(db state.View, id string) connlog.Decision {
	if g := db.SecurityGroup(id); g != nil && g.Audit {
		return connlog.Decision{Verdict: connlog.Audit, Group: id}
	}
	return connlog.Decision{Verdict: connlog.Allow, Group: id}
}
