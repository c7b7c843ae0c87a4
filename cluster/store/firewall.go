package store

import (
	"cmp"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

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
		p.requireNoLaterFirewallPolicy()
	}
	return cmp.Or(p.db.AdmitFirewallPolicies(added), p.db.AdmitFirewallPrefixes(prefixes))
}

// requireNoLaterFirewallPolicy demands that the plan's tables have the latest policies, so that concurrent writers cannot exceed a limit.
func (p *plan) requireNoLaterFirewallPolicy() {
	policies, _ := objectKey(model.KindFirewallPolicy, "")
	later := p.db.Revision() + 1
	p.require(condition{
		cmp:   clientv3.Compare(clientv3.ModRevision(policies), "<", later).WithPrefix(),
		probe: clientv3.OpGet(policies, clientv3.WithPrefix(), clientv3.WithMinModRev(later), clientv3.WithKeysOnly()),
		broken: func(kvs []*mvccpb.KeyValue) error {
			if len(kvs) == 0 {
				return nil
			}
			return errTablesBehind
		},
	})
}
