package reconcile

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
)

func TestFullRecomputeComputesAFactOnceForEachSnapshot(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		var facts, owners atomic.Int64
		networks := state.NewFact(func(db state.View, _ string) (n int) {
			facts.Add(1)
			for range db.Networks() {
				n++
			}
			return n
		})
		reader := desired.For(func(db state.View, n *model.Network, give desired.Give) {
			owners.Add(1)
			time.Sleep(time.Millisecond) // so that changes arrive during a full recompute
			r := rule(t, 1, fmt.Sprintf("table=0,priority=%d,actions=drop", networks.Of(db, "")))
			give(flow.Owner("count/"+n.ID), flow.Set{Rules: []flow.Rule{r}})
		})
		w := newWorld(t, func(c *Config) {
			c.Handlers, c.FullAuditInterval = []desired.Handler{{Name: "count", Each: []desired.Each{reader}}}, 5*time.Millisecond
		})
		recompute := func(n int64) {
			goal := owners.Load() + n
			until(t, "owners are computed", func() bool { return owners.Load() >= goal })
		}
		const size = 20
		for i := range size {
			w.want(fmt.Sprint(i), rule(t, 1, drop1))
			recompute(2*int64(i) + 3)
		}
		if n := w.differences(); n != 0 {
			t.Errorf("%v differences: the full recompute used a fact of an older snapshot", n)
		}
		facts.Store(0)
		owners.Store(0)
		recompute(5 * size)
		if f, o := facts.Load(), owners.Load(); f > o/size+2 {
			t.Errorf("the fact was computed %d times for %d owners, want once for %d", f, o, size)
		}
	})
}
