package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvnet/northbound/api/lint"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// missing lists the objects that others name and that do not exist. What depends on them is not stored, so no check of
// the store can find them.
func (t *teamReconciler) missing(objects source.Snapshot) (out []Refused) {
	for ref, users := range t.waitersByCause() {
		if objects.Team(ref) != nil {
			continue
		}
		slices.Sort(users)
		users = slices.Compact(users)
		if more := len(users) - lint.MaxShown; more > 0 {
			users = append(users[:lint.MaxShown], fmt.Sprintf("%d more", more))
		}
		out = append(out, Refused{Object: ref.String(), Reason: "it does not exist, and is needed by " + strings.Join(users, ", "), Warning: true})
	}
	slices.SortFunc(out, func(a, b Refused) int { return cmp.Compare(a.Object, b.Object) })
	return out
}

func (t *teamReconciler) waitersByCause() map[team.Ref][]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	waiters := map[team.Ref][]string{}
	for ref, last := range t.outcomes {
		for _, p := range last.problems {
			if cause := teamRef(subject{p.Cause.Kind, p.Cause.Key}); source.TeamKinds[cause.Kind] != nil {
				waiters[cause] = append(waiters[cause], ref.String())
			}
		}
	}
	return waiters
}
