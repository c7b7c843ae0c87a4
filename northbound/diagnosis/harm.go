package diagnosis

import (
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// harmed names the objects that have a finding after a write, and did not have it before. It returns one warning for each
// check, and leaves out the objects that the write's other warnings are about.
func harmed(before, after state.Snapshot, objects []model.Object, reported lint.Findings) (out lint.Findings) {
	before.View = before.CacheFacts()
	after.View = after.CacheFacts()
	done := map[model.Ref]bool{}
	for _, f := range reported {
		for _, ref := range f.Related {
			done[ref] = true
		}
	}
	var first lint.Findings
	names := map[*lint.Check][]string{}
	for _, o := range objects {
		ref := model.RefOf(o)
		if done[ref] {
			continue
		}
		done[ref] = true
		name := ref.String()
		if p, ok := o.(*model.Port); ok {
			name = model.Workload(model.Shown(p.QualifiedVMName()))
		}
		for _, f := range newFindings(before, after, o) {
			if names[f.Check] == nil {
				first = append(first, f)
			}
			names[f.Check] = append(names[f.Check], name)
		}
	}
	for _, f := range first {
		all := dedup.List(names[f.Check])
		others := ""
		if len(all) > 1 {
			others = "; likewise " + joinFirst(all[1:], lint.MaxShown, ", ")
		}
		out.Add("this affects %s: %s%s", all[0], f, others)
	}
	return out.Bounded()
}

// newFindings compares by check and field, because a text may change with a value that it quotes.
func newFindings(before, after state.Snapshot, o model.Object) lint.Findings {
	old, now := before.Get(o.Kind(), o.Key()), after.Get(o.Kind(), o.Key())
	if old == nil || now == nil || old.Revisions().Modified != now.Revisions().Modified { // somebody else has written it meanwhile
		return nil
	}
	found := Findings(after, o, lint.Advisory)
	if len(found) == 0 {
		return nil
	}
	had := Findings(before, o, lint.Advisory)
	return slices.DeleteFunc(found, func(f lint.Finding) bool {
		return f.MayPass || slices.ContainsFunc(had, func(g lint.Finding) bool { return g.Check == f.Check && g.Field == f.Field })
	})
}

// dependents returns the objects whose findings a write may change, some of them twice.
func dependents(w Write) (out []model.Object) {
	if w.Old != nil {
		out = relation.Dependents(w.Before, w.Old)
	}
	if w.New != nil {
		out = append(out, relation.Dependents(w.After, w.New)...)
	}
	// Policies do not use each other, but form one list, in which this one may lift quarantines.
	if policy, ok := w.New.(*model.FirewallPolicy); ok && mayAllowEgress(policy) {
		for other := range w.After.FirewallPolicies() {
			if other.DeniesAllEgress(model.IPv4) {
				out = append(out, other)
			}
		}
	}
	return out
}
