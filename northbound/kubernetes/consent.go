package kubernetes

import (
	"context"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// A stored network or router outlasts an edit that is refused, and a deletion that must wait. A router's consent to a peering
// must not, nor must a VNI that the administrator has revoked. So each reconciliation that has left one as it was ends with this file.

// planWithdrawal returns the write that takes from a stored router what Kubernetes no longer offers to its peers.
// It is zero if there is nothing.
func planWithdrawal(in source.Input, name string) store.Write {
	old := in.DB.Router(name)
	if old == nil || len(old.Peerings) == 0 {
		return store.Write{}
	}
	consent, known := consentOf(in, old)
	next := consent.Restrict(old)
	if !known || source.Same(old, next) {
		return store.Write{}
	}
	return store.Write{Old: old, New: next}
}

// planTeamsWithdrawal is planWithdrawal for a Network or Router of kvnet.io, which also follows its EVPNInstance. If both
// are due, the first write queues the subject again.
func planTeamsWithdrawal(in source.Input, x subject) store.Write {
	ref := teamRef(x)
	if !x.mayWithdraw() {
		return store.Write{}
	}
	if old, next := in.Translator().Regranted(ref); old != nil && !source.Same(old, next) {
		return store.Write{Old: old, New: next}
	}
	if ref.Kind == team.KindRouter {
		return planWithdrawal(in, ref.ID())
	}
	return store.Write{}
}

// consentOf returns that of the object that a stored router came from. known is false for a router of REST, and
// until the objects have been listed.
func consentOf(in source.Input, r *model.Router) (consent team.Consent, known bool) {
	isKnown := func(k *source.Kind) bool { return len(unlisted(in.Snapshot, []*source.Kind{k})) == 0 }
	if ref, ok := team.RefOf(team.Key{Kind: model.KindRouter, ID: r.Name}); ok && ref.Owns(r) {
		return in.Translator().Consent(source.TeamObject(in.Team(ref))), isKnown(source.TeamKinds[team.KindRouter])
	}
	if r.Origin.Kind != source.Routers.OriginKind() {
		return consent, false
	}
	if holder := legacy.Holder(in, source.Routers, r); holder != nil {
		consent = holder.Consent
	}
	return consent, isKnown(source.Routers)
}

// withdraw writes the result of planWithdrawal, unless the object has been written since. That write queues it again.
func (w *writer) withdraw(ctx context.Context, withdrawal store.Write) error {
	if withdrawal.Old == nil || w.inputs.DB.Snapshot().Get(withdrawal.Old.Kind(), withdrawal.Old.Key()) != withdrawal.Old {
		return nil
	}
	return w.put(ctx, withdrawal)
}

// mayWithdraw reports whether a subject is a Router or a Network of kvnet.io.
func (s subject) mayWithdraw() bool {
	return s.kind == model.Kind(team.KindRouter) || s.kind == model.Kind(team.KindNetwork)
}

// withdrawOnly is the reconciliation of such a subject while the gate is closed, which may last. It chooses and deletes nothing.
func (t *teamReconciler) withdrawOnly(ctx context.Context, x subject) error {
	var withdrawal store.Write
	t.tracker.RunLatest(x, func(in source.Input) bool {
		withdrawal = planTeamsWithdrawal(in, x)
		return true
	})
	return t.writer.withdraw(ctx, withdrawal)
}
