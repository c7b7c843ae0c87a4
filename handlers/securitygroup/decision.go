package securitygroup

import (
	"slices"

	"kvnet/internal/quote"
	"kvnet/model"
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
			if i := slices.IndexFunc(p.lists, func(l firewallList) bool { return l.id == id }); i >= 0 {
				return withSelector(p.decision(), p.lists[i].selector), true
			}
		}
	case r.Table == flow.TableGroupRules:
		for g := range db.SecurityGroupsByNumber(id) {
			lists := listsOf.Of(db, g.ID)
			if i := slices.IndexFunc(lists, func(l list) bool { return l.ID == id }); i >= 0 {
				return withSelector(decisionOfGroup(db, g.ID), lists[i].Peer), true
			}
		}
	}
	return d, false
}

// maxSelectorText bounds what each line of the log repeats.
const maxSelectorText = 256

func withSelector(d connlog.Decision, s model.PeerSelector) connlog.Decision {
	d.Selector = quote.Truncate(s.String(), maxSelectorText)
	return d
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
