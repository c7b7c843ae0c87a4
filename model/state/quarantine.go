package state

import (
	"slices"

	"kvnet/model"
)

// egressEffect is what a policy means for a quarantine.
type egressEffect struct {
	rank                int
	deniesAll, mayAllow bool
}

// egressEffects keeps an edit of other rules from the readers of QuarantinedBy.
var egressEffects = NewFamilyFact(func(db View, name string) egressEffect {
	p := db.FirewallPolicy(name)
	if p == nil { // its ports pass nothing
		return egressEffect{deniesAll: true}
	}
	hasEgress := slices.ContainsFunc(p.Rules, func(r model.FirewallRule) bool { return r.IsEgress() })
	return egressEffect{p.Rank(), p.DeniesAllEgress(db.Family()), hasEgress && !p.Denies()}
})

// QuarantinedBy names the policy that denies all of a port's egress in the view's family, unless an earlier Allow or Pass
// has an egress rule. Otherwise it returns "".
func (v View) QuarantinedBy(p *model.Port) (policy string) {
	var first egressEffect
	for _, name := range v.FirewallPolicyNames(p) {
		if e := egressEffects.Of(v, name); (e.deniesAll || e.mayAllow) && (policy == "" || e.rank < first.rank) {
			first = e
			policy = name
		}
	}
	if !first.deniesAll || !v.Policy().Enforced() {
		return ""
	}
	return policy
}

// EscapesPolicies reports whether no firewall policy filters a port, because it is in a plain network and not quarantined.
func (v View) EscapesPolicies(p *model.Port) bool {
	return v.Network(p.NetworkID).IsPlain() && v.QuarantinedBy(p) == ""
}
