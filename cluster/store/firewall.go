package store

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model"
)

// errPolicyCount says that the firewall policies must be counted again.
var errPolicyCount = fmt.Errorf("another firewall policy has just been created: %w", ErrConflict)

// admitFirewallPolicies refuses policies that would not be enforced, or that would be too many.
func (p *plan) admitFirewallPolicies(writes []Write) error {
	written := false
	added := 0
	for _, w := range writes {
		if policy, ok := w.New.(*model.FirewallPolicy); ok {
			written = true
			if w.Old == nil && p.db.FirewallPolicy(policy.Name) == nil {
				added++
			}
		} else if _, deleted := w.Old.(*model.FirewallPolicy); deleted {
			added--
		}
	}
	if !written {
		return nil
	}
	if added > 0 {
		p.requireNoLaterFirewallPolicy()
	}
	return p.db.AdmitFirewallPolicies(added)
}

// requireNoLaterFirewallPolicy demands that the plan's tables have all policies, so that concurrent writers cannot exceed the limit.
func (p *plan) requireNoLaterFirewallPolicy() {
	policies, _ := objectKey(model.KindFirewallPolicy, "")
	later := p.db.Revision() + 1
	p.require(condition{
		cmp:   clientv3.Compare(clientv3.CreateRevision(policies), "<", later).WithPrefix(),
		probe: clientv3.OpGet(policies, clientv3.WithPrefix(), clientv3.WithMinCreateRev(later), clientv3.WithKeysOnly()),
		broken: func(kvs []*mvccpb.KeyValue) error {
			if len(kvs) == 0 {
				return nil
			}
			return errPolicyCount
		},
	})
}
