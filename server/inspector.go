package server

import (
	"cmp"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/rest"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

// inspector provides the state of this server to package rest.
type inspector struct{ s *server }

func (i inspector) Flows(q rest.FlowsQuery) (api.FlowsReport, error) {
	l := i.s.leading.Load()
	if l == nil {
		return api.FlowsReport{}, i.s.node.LedElsewhere()
	}
	f := reconcile.Filter{Switch: q.Switch, Owner: flow.Owner(q.Owner)}
	rules, next := l.engine.RulesFrom(f, reconcile.Cursor{Switch: q.From.Switch, Owner: flow.Owner(q.From.Owner)}, q.Limit)
	if next == nil {
		return flowsReport(rules, diagnosis.NameSwitches(i.s.db.Snapshot(), l.engine.Problems(f))), nil
	}
	page := flowsReport(rules, nil)
	page.Continue = rest.FlowsCursor{Switch: next.Switch, Owner: string(next.Owner)}.Token()
	return page, nil
}

func (i inspector) IsPlanning(revision int64) bool {
	l := i.s.leading.Load()
	return l != nil && !l.engine.HasPlanned(revision)
}

func (i inspector) HoldDowns() (map[string][]string, error) {
	l := i.s.leading.Load()
	if l == nil {
		return nil, i.s.node.LedElsewhere()
	}
	return l.engine.HoldDowns(), nil
}

func flowsReport(rules []reconcile.RuleView, problems []reconcile.OwnerProblem) (r api.FlowsReport) {
	r.Flows = slices.Grow(r.Flows, len(rules))
	for _, v := range rules {
		r.Flows = append(r.Flows, api.FlowView{Switch: v.Switch.String(), Owner: string(v.Owner), Rule: v.Rule, State: string(v.State), Reason: v.Reason})
	}
	for _, w := range problems {
		r.Waiting = append(r.Waiting, api.WaitingView{Owner: string(w.Owner), For: w.Problem.Message})
	}
	return r
}

func (i inspector) Kubernetes() (api.KubernetesReport, error) {
	l := i.s.leading.Load()
	if l == nil {
		return api.KubernetesReport{}, i.s.node.NotLeading()
	}
	k := l.kubernetes.Report()
	out := api.KubernetesReport{Server: k.Server, Connected: k.Connected, Reason: k.Reason}
	for _, r := range k.Refused {
		out.Refused = append(out.Refused, api.RefusedView{Object: r.Object, Reason: r.Reason, Warning: r.Warning})
	}
	return out, nil
}

func (i inspector) Switches() []api.SwitchView {
	known := map[model.DPID]reconcile.SwitchView{}
	if l := i.s.leading.Load(); l != nil {
		for _, v := range l.engine.Switches() {
			known[v.DPID] = v
		}
	}
	snap := i.s.db.Snapshot()
	out := []api.SwitchView{}
	for sw := range snap.Switches() {
		v := api.SwitchView{ID: sw.DPID.String(), Address: sw.Address, TLS: sw.TLS, Role: sw.Role, Generation: sw.Generation, Connected: sw.Connected, LastError: sw.LastError}
		if n := snap.NodeByBridge(sw.DPID); n != nil {
			v.Node = n.Hostname
		}
		k := known[sw.DPID]
		v.Flows, v.Groups = k.Rules, k.Groups
		switch {
		case k.Blocked != "":
			v.LastError = k.Blocked
		case sw.Silent:
			v.LastError = "the switch is unresponsive"
		case v.LastError == "":
			v.LastError = k.LastError
		}
		out = append(out, v)
	}
	if i.s.c.ManageBridges {
		out = append(out, absent(snap)...)
	}
	names := map[string]handlers.Bridge{}
	for d, b := range handlers.Bridges(snap.View) {
		names[d.String()] = b
	}
	for i, v := range out {
		out[i].Node, out[i].Bridge = cmp.Or(v.Node, names[v.ID].Node), names[v.ID].Name
	}
	return out
}

// absent lists the switches that nodes must have and that have not been connected, with
// the reasons.
func absent(snap state.Snapshot) (out []api.SwitchView) {
	for n := range snap.Nodes() {
		for _, d := range decide.Switches(n) {
			if snap.Switch(d) == nil {
				out = append(out, api.SwitchView{ID: d.String(), Node: n.Hostname, Role: model.RoleEqual, LastError: snap.NodeReason(n.Hostname)})
			}
		}
	}
	return out
}
