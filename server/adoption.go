package server

import (
	"context"
	"errors"
	"fmt"

	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/rest"
	"kvnet/southbound/reconcile"
)

// adopter takes over switches for a client of REST.
type adopter struct{ s *server }

func (a adopter) Adopt(ctx context.Context, r rest.AdoptRequest) (out api.AdoptReport, err error) {
	adoption := reconcile.Adoption{Cookie: r.Cookie, Mask: r.Mask, Switch: r.Switch, DryRun: r.DryRun, RemoveUnsupported: r.RemoveUnsupported}
	if err := adoption.Validate(); err != nil && !r.Kvnet {
		return out, rest.AdoptRefusal(err.Error())
	}
	l := a.s.leading.Load()
	if l == nil {
		return out, a.s.node.NotLeading()
	}
	if r.Kvnet {
		out, err = a.adoptSwitches(ctx, l, r)
		if err == nil {
			out.Waiting = waiting(a.s.db.Snapshot(), l, r)
		}
		return out, err
	}
	views, err := l.engine.Adopt(ctx, adoption)
	if errors.Is(err, reconcile.ErrAdoption) {
		return out, rest.AdoptRefusal(err.Error())
	}
	if err != nil {
		return out, fmt.Errorf("adopt rules of a former controller: %w", err)
	}
	for _, v := range views {
		out.Switches = append(out.Switches, adoptView(v))
	}
	out.Waiting, out.Warnings = waiting(a.s.db.Snapshot(), l, r), diagnosis.OfAdoption(a.s.db.Snapshot())
	return out, nil
}

// adoptView is the form of REST.
func adoptView(v reconcile.AdoptView) api.AdoptView {
	x := api.AdoptView{ID: v.DPID.String(), Matched: v.Matched, Replaced: v.Replaced, Removed: v.Removed, Groups: v.Groups, Added: v.Added}
	if v.Err != nil {
		x.Error = v.Err.Error()
	}
	for _, r := range v.Rules {
		x.RemovedRules = append(x.RemovedRules, api.RemovedRule(r))
	}
	return x
}

// waiting lists whose rules are not whole yet.
func waiting(db state.Snapshot, l *leading, r rest.AdoptRequest) (out []api.WaitingView) {
	for _, w := range diagnosis.NameSwitches(db, l.engine.Problems(reconcile.Filter{Switch: r.Switch})) {
		out = append(out, api.WaitingView{Owner: string(w.Owner), For: w.Problem.Message})
	}
	return out
}
