package reconcile

import (
	"fmt"
	"testing"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
)

// A switch refuses a rule that leads to no group, so such a rule must not make
// its owner back off.
func TestRulesWaitForThePortsOfTheirGroup(t *testing.T) {
	t.Parallel()
	t.Run("as actions", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T) {
			testWaitForPorts(t, "%s", func(a flow.Action) flow.Action { return a })
		})
	})
	t.Run("within a clone", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T) {
			testWaitForPorts(t, "clone(%s)", func(a flow.Action) flow.Action { return flow.Clone{a} })
		})
	})
}

// testWaitForPorts adds and removes the port of a group and of a rule. within and form put an
// action into another one.
func testWaitForPorts(t *testing.T, form string, within func(flow.Action) flow.Action) {
	w := newWorld(t, func(c *Config) { c.RefusedBackoff, c.DeleteHold = time.Hour, time.Millisecond })
	s := w.connect(oftest.New(1, "p1"))
	const id = flow.GroupIDMin + 1
	toGroup := "table=32,priority=9,ip,actions=" + fmt.Sprintf(form, fmt.Sprintf("group:%d", id))
	toPort := "table=32,priority=8,ip,actions=" + form
	w.wantSet("lb", flow.Set{
		Groups: []flow.Group{{Switch: 1, ID: id, Type: flow.GroupSelect, Buckets: []flow.Bucket{{Weight: 1, Actions: []flow.Action{within(flow.Output{Port: flow.NamedPort("p2")})}}}}},
		Rules:  []flow.Rule{rule(t, 1, drop1), rule(t, 1, toGroup), rule(t, 1, fmt.Sprintf(toPort, `output:"p2"`))},
	})
	holds(t, s, drop1)
	s.AddPort(2, "p2", true)
	holds(t, s, drop1, toGroup, fmt.Sprintf(toPort, "output:2"))
	s.RemovePort(2)
	holds(t, s, drop1)
	until(t, "the group is gone", func() bool { return len(s.Groups()) == 0 })
	s.AddPort(5, "p2", true)
	holds(t, s, drop1, toGroup, fmt.Sprintf(toPort, "output:5"))
	for _, v := range w.engine.Rules(Filter{}) {
		if v.State == StateRefused {
			t.Errorf("refused: %+v", v)
		}
	}
}
