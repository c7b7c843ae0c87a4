package kubernetes

import (
	"context"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/firewall"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file sees to it that a new leader has the FirewallPolicies before it writes a port.

// policyListTimeout is listTimeout for the policies and a store that is not intact.
const policyListTimeout = 20 * time.Second

// awaitPolicies waits for their list, but not for long, because the stored policies keep selecting. It fails only with ctx.
func (r restorer) awaitPolicies(ctx context.Context, intact bool) error {
	timeout := policyListTimeout
	if intact {
		timeout = listTimeout
	}
	for began := time.Now(); !r.inputs.Latest().Known(source.FirewallPolicies) && time.Since(began) < timeout; {
		if !pause.For(ctx, restorePause) {
			break
		}
	}
	if intact || ctx.Err() != nil {
		return ctx.Err()
	}
	return r.awaitLostPolicies(ctx)
}

// awaitLostPolicies waits for the list without a limit if a Port shows a policy that the store lacks.
func (r restorer) awaitLostPolicies(ctx context.Context) error {
	isListed := func() bool { return r.inputs.Latest().Listed(source.FirewallPolicies) }
	if isListed() {
		return nil
	}
	name := lostPolicy(r.inputs.Latest())
	if name == "" {
		return nil
	}
	r.log.Error("no port is restored until FirewallPolicies can be listed, because a Port shows one: apply the CRDs and roles of this version", "policy", name)
	for !isListed() {
		if !pause.For(ctx, restorePause) {
			return ctx.Err()
		}
	}
	return nil
}

// lostPolicy names a FirewallPolicy that a Port shows and the store lacks, or returns "".
func lostPolicy(in source.Input) string {
	for _, view := range in.All(source.PortViews) {
		for _, name := range team.ReadPort(view.RawStatus).OwnPolicies() {
			if in.DB.FirewallPolicy(name) == nil {
				return name
			}
		}
	}
	return ""
}

// policyPhases store one policy each, because the store counts them, and concurrent creations would conflict.
func (r restorer) policyPhases() (phases [][]restoreStep) {
	all := r.inputs.Latest().All(source.FirewallPolicies)
	slices.SortFunc(all, source.CompareAge)
	for _, o := range all {
		steps := r.stepsFor(storeSubjects(o))
		if shown := firewall.LastValid(o); shown != nil {
			steps = []restoreStep{func(ctx context.Context) error {
				old := r.inputs.Latest().DB.Get(model.KindFirewallPolicy, o.Name)
				if old == nil || r.overrules && o.Spec.Owns(old) {
					return r.writer.replace(ctx, old, shown)
				}
				return nil
			}}
		}
		phases = append(phases, steps)
	}
	return phases
}
