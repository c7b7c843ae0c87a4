package store

import (
	"cmp"

	"kvnet/model"
)

// admitFirewallPolicies refuses policies that would not be enforced, or that would be too many or too long together.
func (p *plan) admitFirewallPolicies(writes []Write) error {
	written := false
	var added, prefixes int
	for _, w := range writes {
		if policy, ok := w.New.(*model.FirewallPolicy); ok {
			written = true
			old, _ := w.Old.(*model.FirewallPolicy)
			prefixes += policy.Prefixes() - cmp.Or(old, p.db.FirewallPolicy(policy.Name)).Prefixes()
			if w.Old == nil && p.db.FirewallPolicy(policy.Name) == nil {
				added++
			}
		} else if old, deleted := w.Old.(*model.FirewallPolicy); deleted {
			added--
			prefixes -= old.Prefixes()
		}
	}
	if !written {
		return nil
	}
	if added > 0 || prefixes > 0 {
		p.watch(under(kindPrefix(model.KindFirewallPolicy))) // so that concurrent writers cannot exceed a limit
	}
	return cmp.Or(p.db.AdmitFirewallPolicies(added), p.db.AdmitFirewallPrefixes(prefixes))
}
