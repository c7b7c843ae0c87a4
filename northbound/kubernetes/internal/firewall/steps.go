package firewall

import (
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// A policy and its ports are written separately. In between, no port may get rules that were never meant for it, or name
// a policy that is gone. So ports leave first, then the policy changes, and then ports join.

// Toward returns the next version of a stored policy, which may be nil, on its way to the wanted one.
func Toward(in source.Input, old, wanted *model.FirewallPolicy) *model.FirewallPolicy {
	if old == nil || old.Selectors == wanted.Selectors || source.Same(withSelectors(old, wanted.Selectors), wanted) {
		return wanted
	}
	had, _ := team.SelectionsOf(old)      // what cannot be read is replaced
	wants, _ := team.SelectionsOf(wanted) // the translation has just encoded them
	if len(had) > 0 && had[len(had)-1:].Encode() != wanted.Selectors {
		return withSelectors(old, slices.Concat(had, wants).Encode()) // which selects only the VMs that both versions select
	}
	for p := range in.DB.PortsSelectedBy(old) {
		if isLeaving(in, p, old.Name, wants[0]) {
			return old
		}
	}
	return wanted
}

// isLeaving reports whether a port is about to drop a policy, because the wanted selection does not match it.
func isLeaving(in source.Input, p *model.Port, name string, wanted team.Selection) bool {
	return p.Origin != (model.Origin{}) && candidateOf(in, vmOf(in, p)).matches(wanted) == no && !slices.Contains(PoliciesOf(in, p, p), name)
}

// Removal returns the next write that removes a stored policy. ok is false while ports have yet to leave it.
func Removal(in source.Input, old *model.FirewallPolicy) (w store.Write, ok bool) {
	isEnforced := in.DB.AdmitFirewallPolicies(0) == nil // or else the store refuses the edit
	if old.Selectors != "" && isEnforced {
		return store.Write{Old: old, New: withSelectors(old, "")}, true
	}
	for p := range in.DB.PortsSelectedBy(old) {
		switch {
		case p.Origin == (model.Origin{}): // a client of REST has taken it over, and cannot edit the list
			next := *p
			next.FirewallPolicies = slices.DeleteFunc(slices.Clone(p.FirewallPolicies), func(name string) bool { return name == old.Name })
			return store.Write{Old: p, New: &next}, true
		case isEnforced:
			return w, false
		}
	}
	return store.Write{Old: old}, true
}

func withSelectors(p *model.FirewallPolicy, selectors string) *model.FirewallPolicy {
	next := *p
	next.Selectors = selectors
	return &next
}
