package reconcile

import (
	"testing"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
)

func TestATakeoverByAFollowerWritesOnlyWhatIsMissing(t *testing.T) {
	type result struct{ flowMods, mismatches, announcements int }
	for name, c := range map[string]struct {
		before func(*world, *oftest.Switch)
		want   result
	}{
		"no change": {func(*world, *oftest.Switch) {}, result{}},
		"old changes": {func(w *world, s *oftest.Switch) {
			w.want("a", rule(t, 1, drop2))
			s.RemovePort(1)
			s.AddPort(9, "p1", true)
			time.Sleep(time.Minute)
		}, result{}},
		"a recent responder": {func(w *world, _ *oftest.Switch) {
			w.want("a", responderRule(t, 1, "10.0.0.2"))
			time.Sleep(6 * time.Second) // the follower takes it for installed, but the leader may not have announced it
		}, result{announcements: 2}},
		"a change that the leader has installed": {func(w *world, _ *oftest.Switch) { w.want("a", rule(t, 1, drop2)) }, result{}},
		"a change without a leader": {func(w *world, _ *oftest.Switch) {
			w.end()
			w.want("a", rule(t, 1, drop2))
		}, result{flowMods: 2}},
		"a large change without a leader": {func(w *world, _ *oftest.Switch) {
			w.end()
			w.want("c", rulesOf(t, 40, 2000)...)
		}, result{flowMods: 2000, mismatches: 1}},
		"a long time without a leader": {func(w *world, _ *oftest.Switch) {
			w.end()
			w.want("a", rule(t, 1, drop2))
			time.Sleep(time.Minute)
		}, result{flowMods: 2, mismatches: 1}},
		"a deleted rule": {func(w *world, s *oftest.Switch) {
			w.end()
			s.RemoveFlows(func(r flow.Rule) bool { return r.String() == drop1 })
		}, result{flowMods: 1, mismatches: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				w := newWorld(t, nil)
				takeOver := w.follower()
				s := w.connect(oftest.New(1, "p1"))
				w.want("a", rule(t, 1, drop1))
				w.wantSet("b", mixedSet(t))
				time.Sleep(time.Minute)
				c.before(w, s)
				time.Sleep(2 * time.Second)
				before := s.Counts()
				announced := len(s.PacketOuts())
				takeOver()
				time.Sleep(time.Minute)
				w.settled()
				got := result{s.Counts().FlowMods - before.FlowMods, w.mismatches(), len(s.PacketOuts()) - announced}
				if dumps := s.Counts().FlowQueries - before.FlowQueries; got != c.want || dumps != 1+got.mismatches {
					t.Errorf("%+v with %d dumps, want %+v", got, dumps, c.want)
				}
			})
		})
	}
}
