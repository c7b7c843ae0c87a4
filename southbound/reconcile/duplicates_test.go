package reconcile

import (
	"strings"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/oftest"
)

func TestDuplicateMatchesOfAnOwnerAreMergedOrReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	s := w.connect(oftest.New(1))

	w.want("a", rule(t, 1, http+"conjunction(7,2/2)"), rule(t, 1, http+"conjunction(8,2/2)"))
	holds(t, s, http+"conjunction(7,2/2),conjunction(8,2/2)")

	w.want("a", rule(t, 1, http+"drop"), rule(t, 1, http+"goto_table:80"))
	holds(t, s, http+"drop")
	if got := w.engine.Problems(Filter{}); len(got) != 1 || !strings.Contains(got[0].Problem.Message, http+"goto_table:80") {
		t.Errorf("the rule that is not installed is reported as %v", got)
	}

	w.want("a", rule(t, 1, http+"goto_table:80"), rule(t, 1, http+"goto_table:80"))
	holds(t, s, http+"goto_table:80")
	if got := w.engine.Problems(Filter{}); len(got) != 0 {
		t.Errorf("equal rules are reported as %v", got)
	}
}

func TestDuplicateGroupsOfAnOwnerAreReported(t *testing.T) {
	t.Parallel()
	first := flow.Group{Switch: 1, ID: flow.GroupIDMin}
	elsewhere, different := first, first
	elsewhere.Switch = 2
	different.Buckets = []flow.Bucket{{Actions: []flow.Action{flow.Output{Port: flow.Normal}}}}
	e := planned(t, map[flow.Owner]flow.Set{"w/a": {Groups: []flow.Group{first, first, elsewhere, different}}})
	groups, conflicts := e.Rules(Filter{}), e.Problems(Filter{})
	if len(groups) != 2 || len(conflicts) != 1 || !strings.Contains(conflicts[0].Problem.Message, different.String()) {
		t.Errorf("got groups %v and conflicts %q", groups, conflicts)
	}
}
