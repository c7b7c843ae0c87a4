package kubernetes

import (
	"context"
	"errors"
	"fmt"

	"kvnet/cluster/store"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/vmport"
)

// maxPlans bounds one reconciliation of a VM that keeps changing.
const maxPlans = 8 * source.MaxInterfaces

// portReconciler writes what package vmport decides.
type portReconciler struct {
	tracker   *tracker
	inputs    *source.Inputs
	ledger    *claim.Ledger
	writer    *writer
	reserver  *reserver
	crds      crds
	waiters   *addressWaiters
	responses podResponses
	refusals  podRefusals
}

func (p *portReconciler) reconcile(ctx context.Context, x subject) error {
	err := p.complete(ctx, vmport.Task{Key: x.key}, func(task vmport.Task) (plan vmport.Plan, in source.Input) {
		in = p.tracker.RunLatest(x, func(in source.Input) bool {
			plan = vmport.Decide(in, p.ledger.At(in), task)
			return plan.Exists
		})
		if len(plan.Writes) > 0 {
			plan.Responses = nil // the next plan has the results
		}
		p.refusals.update(in, x.key, plan.Responses)
		p.responses.set(x.key, plan.Responses)
		return plan, in
	})
	p.waiters.set(x, awaitedByPort(err))
	return err
}

// restore stores the ports that a VM's Ports show.
func (p *portReconciler) restore(ctx context.Context, key string) error {
	return p.complete(ctx, vmport.Task{Key: key, Restore: true}, func(task vmport.Task) (vmport.Plan, source.Input) {
		in := p.inputs.Latest()
		return vmport.Decide(in, p.ledger.At(in), task), in
	})
}

// complete carries out plans until one has no writes, and returns its findings.
func (p *portReconciler) complete(ctx context.Context, task vmport.Task, decide func(vmport.Task) (vmport.Plan, source.Input)) error {
	task.Failed = map[vmport.WriteID]error{}
	for range maxPlans {
		plan, in := decide(task)
		if done, err := p.writer.swap(ctx, in, plan.Waiting...); err != nil {
			return err
		} else if done {
			continue
		}
		if len(plan.Writes) == 0 {
			p.reportLost(plan.Lost)
			return errors.Join(plan.Findings...)
		}
		for _, w := range plan.Writes {
			switch err := p.write(ctx, in, w); {
			case err == nil:
				p.reportLost(w.Lost)
			case errors.Is(err, store.ErrNotLeader), errors.Is(err, store.ErrUnavailable), ctx.Err() != nil:
				return err
			default:
				task.Failed[w.ID] = err
			}
		}
	}
	return fmt.Errorf("they still change after %d writes", maxPlans)
}

func (p *portReconciler) write(ctx context.Context, in source.Input, w vmport.Write) error {
	if w.Orphaned != nil {
		if err := p.crds.Defined(ctx, w.Orphaned); err != nil {
			return fmt.Errorf("port %s is kept: %w", w.Old.MAC, err)
		}
	}
	if w.Old == nil {
		return p.writer.put(ctx, store.Write{New: w.New})
	}
	if err := p.reserver.beforeWrite(ctx, in, w.Old, w.New); err != nil {
		return err
	}
	switch {
	case w.New == nil:
		return p.writer.put(ctx, store.Write{Old: w.Old})
	case w.Old.MAC != w.New.MAC:
		return p.writer.put(ctx, store.Write{Old: w.Old}, store.Write{New: w.New})
	}
	return p.writer.put(ctx, store.Write{Old: w.Old, New: w.New})
}

func (p *portReconciler) reportLost(values []vmport.Lost) {
	for _, lost := range values {
		why := lost.Why
		if lost.VM.IsPod() {
			why = fmt.Errorf("%w. Recreate the pod", why)
		} else if lost.Value.Address.IsValid() && lost.VM.VM != nil && lost.VM.VM.Phase == source.PhaseRunning {
			why = fmt.Errorf("%w. A guest that still uses it is cut off: renew its DHCP lease, or restart the VM", why)
		}
		p.writer.reportLost(lost.VM, lost.Value.String(), why)
	}
}
