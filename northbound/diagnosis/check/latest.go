package check

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"kvnet/model"
	"kvnet/northbound/api"
)

// latestLifetime is twice the interval at which the status page's overview checks.
const latestLifetime = time.Minute

// Latest keeps the findings of the latest check without test packets that the check of one object cannot make, because
// they need a host's response or the whole site. So an object never looks healthier than that check has said.
// The zero value is ready for use.
type Latest struct {
	result atomic.Pointer[latestResult]
}

type latestResult struct {
	time     time.Time
	byObject map[model.Ref]*keptFindings
}

// keptFindings count while the object and its own findings stay as they were.
type keptFindings struct {
	object model.Object
	own    []api.Finding
	other  []keptFinding
}

type keptFinding struct {
	api.Finding
	// witness is an object among whose own findings it is, if there is one. It counts only while that is so.
	witness model.Ref
}

// keep replaces the findings. x must have the state and the waits that they were made from.
func (l *Latest) keep(roots []*finding, x *objectChecker) {
	result := &latestResult{time: time.Now(), byObject: map[model.Ref]*keptFindings{}}
	for _, f := range roots {
		other := keptFinding{Finding: f.Finding}
		other.CheckedAt = result.time
		var lacking []*keptFindings
		for _, ref := range f.concerned {
			switch kept := result.of(ref, x); {
			case kept == nil:
			case hasState(kept.own, f.Finding):
				other.witness = ref
			default:
				lacking = append(lacking, kept)
			}
		}
		for _, kept := range lacking {
			kept.other = append(kept.other, other)
		}
	}
	maps.DeleteFunc(result.byObject, func(_ model.Ref, kept *keptFindings) bool { return len(kept.other) == 0 })
	l.result.Store(result)
}

// of returns the entry of an object, which it adds if there is none. It returns nil if the object is not stored.
func (r *latestResult) of(ref model.Ref, x *objectChecker) *keptFindings {
	if o := x.DB.Get(ref.Kind, ref.Key); o != nil && r.byObject[ref] == nil {
		r.byObject[ref] = &keptFindings{object: o, own: x.current(o)}
	}
	return r.byObject[ref]
}

// complete adds the kept findings to an object's own. A nil Latest has none.
func (l *Latest) complete(x *objectChecker, o model.Object, own []api.Finding) []api.Finding {
	if l == nil {
		return own
	}
	result := l.result.Load()
	if result == nil || time.Since(result.time) > latestLifetime {
		return own
	}
	kept := result.byObject[model.RefOf(o)]
	if kept == nil || kept.object != o || !slices.EqualFunc(kept.own, own, sameState) {
		return own
	}
	var others []api.Finding
	for _, f := range kept.other {
		if f.lasts(x) {
			others = append(others, f.Finding)
			own = slices.DeleteFunc(own, func(milder api.Finding) bool { return sameCause(milder, f.Finding) })
		}
	}
	return append(own, others...)
}

func (f keptFinding) lasts(x *objectChecker) bool {
	if f.witness == (model.Ref{}) {
		return true
	}
	witness := x.DB.Get(f.witness.Kind, f.witness.Key)
	return witness != nil && hasState(x.current(witness), f.Finding)
}

func hasState(list []api.Finding, f api.Finding) bool {
	return slices.ContainsFunc(list, func(other api.Finding) bool { return sameState(other, f) })
}

// sameCause compares remedies, because the other texts of a finding depend on how many objects were checked.
func sameCause(a, b api.Finding) bool { return a.Check == b.Check && a.Cure == b.Cure }

func sameState(a, b api.Finding) bool { return sameCause(a, b) && a.Severity == b.Severity }
