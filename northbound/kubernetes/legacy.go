package kubernetes

import (
	"context"
	"errors"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
)

// legacyReconciler writes what package legacy decides.
type legacyReconciler struct {
	tracker *tracker
	writer  *writer
	crds    crds
}

func (l *legacyReconciler) reconcile(ctx context.Context, x subject) error {
	var (
		write      store.Write
		withdrawal store.Write
		findings   error
		candidates []*source.Object
		deletes    bool
	)
	in := l.tracker.RunLatest(x, func(in source.Input) bool {
		write, findings = legacy.Plan(in, x.ref(), func(*source.Kind) error {
			deletes = true
			return nil
		})
		if x.kind == model.KindRouter {
			withdrawal = planWithdrawal(in, x.key)
		}
		candidates = in.By(legacy.KindOf(x.kind), source.ByKey, x.key)
		return write.Old != nil || len(candidates) > 0 || x.kind == model.KindSecurityGroup && len(in.By(source.SecurityGroupRules, source.ByKey, x.key)) > 0
	})
	if deletes { // that needs a question to the API server, which must not be asked during a run
		write, findings = legacy.Plan(in, x.ref(), func(k *source.Kind) error { return l.crds.Defined(ctx, k) })
	}
	if findings != nil && write.Old != nil {
		if done, err := l.writer.swap(ctx, in, write.Old); done {
			return errors.Join(err, l.writer.withdraw(ctx, withdrawal))
		}
	}
	err := l.writer.replace(ctx, write.Old, write.New)
	findings = errors.Join(findings, l.writer.withdraw(ctx, withdrawal))
	var refusal error
	if upgrade, ok := errors.AsType[*model.UpgradeError](err); ok {
		refusal = upgrade
	} else if errors.Is(err, model.ErrUnencryptable) {
		refusal = model.ErrUnencryptable
	} else if isTaken(err) {
		refusal = err
	}
	if refusal == nil || len(candidates) == 0 {
		return errors.Join(findings, err)
	}
	for _, o := range candidates {
		findings = errors.Join(findings, o.Finding(refusal))
	}
	return findings
}
