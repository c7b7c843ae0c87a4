package reconcile

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
)

// conflictCounter counts the lines of a log that report a conflict.
type conflictCounter struct{ atomic.Int32 }

func (c *conflictCounter) Write(line []byte) (int, error) {
	c.Add(int32(bytes.Count(line, []byte("two owners have conflicting"))))
	return len(line), nil
}

func TestOwnersThatChangeASharedRuleTogetherAreInNoConflict(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		var logged conflictCounter
		w := newWorld(t, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
		s := w.connect(oftest.New(1))
		change := func(text string, owners ...string) {
			w.wishes.mu.Lock()
			for _, o := range owners {
				w.wishes.sets[flow.Owner("w/"+o)] = flow.Set{Rules: []flow.Rule{rule(t, 1, text)}}
			}
			w.wishes.mu.Unlock()
			w.touch(owners...)
			holds(t, s, text)
		}
		const pass = "table=31,priority=100,ip,nw_dst=10.0.0.1,actions=goto_table:32"
		change(drop1, "a", "b", "c")
		if change(pass, "a", "b", "c"); logged.Load() != 0 {
			t.Errorf("%d conflicts are logged, and there is none", logged.Load())
		}
		change(drop1, "a", "b")
		until(t, "the conflict with the third is logged", func() bool { return logged.Load() == 1 })
	})
}
