package kubernetes

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/firewall"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// removal is what must happen for a team's object that does not exist.
type removal struct {
	// blocked says why nothing can be deleted yet.
	blocked error
	// waits says that other subjects have to write first.
	waits bool
	// detached lose their router first, because the store deletes none that is in use.
	detached  []*model.FloatingIP
	deletions []store.Write
	// egress is defaultEgress if it is to be created.
	egress *unstructured.Unstructured
}

func planRemoval(in source.Input, ref team.Ref) (r removal) {
	for _, key := range ref.Keys() {
		if o := in.DB.Get(key.Kind, key.ID); ref.Owns(o) {
			r.deletions = append(r.deletions, store.Write{Old: o})
		}
	}
	switch policy := in.DB.Policy(); {
	case ref.Kind == team.KindFirewallPolicy && len(r.deletions) > 0:
		step, ok := firewall.Removal(in, in.DB.FirewallPolicy(ref.ID()))
		if !ok {
			return removal{waits: true}
		}
		r.deletions = []store.Write{step}
	case ref.Kind == team.KindRouter:
		for f := range in.DB.FloatingIPsByRouter(ref.ID()) {
			if source.IsTeams(f) {
				r.detached = append(r.detached, f)
			}
		}
	case ref.Kind == team.KindProviderNetwork && in.DB.Network(ref.ID()).IsNodeEgress() && policy != nil && !policy.NodeEgressUsed:
		r.blocked = errors.New("the leader has yet to record that the node egress was in use")
	case ref == defaultEgress:
		r.egress = missingEgress(in)
	}
	return r
}

func (t *teamReconciler) remove(ctx context.Context, ref team.Ref, r removal) error {
	if r.blocked != nil || len(r.deletions) == 0 {
		return r.blocked
	}
	if err := t.crds.Defined(ctx, source.TeamKinds[ref.Kind]); err != nil {
		return fmt.Errorf("is kept: %w", err)
	}
	for _, w := range r.deletions {
		if err := t.reserver.beforeWrite(ctx, t.writer.inputs.Latest(), w.Old, nil); err != nil {
			return err
		}
	}
	for _, f := range r.detached {
		if err := t.writer.replace(ctx, f, team.Detached(f)); err != nil {
			return err
		}
	}
	return t.writer.put(ctx, r.deletions...)
}
