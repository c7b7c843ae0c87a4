package reconcile

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// mixedSet has rules with a port, a group, a meter, a zone and an announcement.
func mixedSet(t *testing.T) flow.Set {
	group := flow.Group{Switch: 1, ID: flow.GroupIDMin, Type: flow.GroupSelect, Buckets: []flow.Bucket{
		{Weight: 1, Actions: []flow.Action{flow.Output{Port: flow.NamedPort("p1")}}},
	}}
	return flow.Set{Groups: []flow.Group{group}, Rules: []flow.Rule{
		{Switch: 1, Priority: 1, Actions: []flow.Action{flow.ToGroup{ID: group.ID}}},
		rule(t, 1, "table=1,priority=1,ip,actions=meter:7,CONTROLLER:128"),
		rule(t, 1, "table=2,priority=1,ip,actions=ct(commit,zone=5)"),
		responderRule(t, 1, "10.0.0.1"),
	}}
}

func TestAnEmptySwitchIsFilledInOneBundle(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.want("a", rulesOf(t, 40, switchsync.MaxBundle)...)
		w.wantSet("b", mixedSet(t))
		synctest.Wait()
		s := w.connect(oftest.New(1, "p1"))
		want := switchsync.MaxBundle + len(mixedSet(t).Rules)
		for fills := 1; fills <= 2; fills++ {
			time.Sleep(time.Minute)
			view := w.current().Switches()[0]
			if s.RuleCount() != want || view.Rules != want || view.Groups != 1 || s.Counts().Bundles != fills || len(s.PacketOuts()) != 3*fills {
				t.Fatalf("fill %d: %d rules, %d announcements, %+v, %+v", fills, s.RuleCount(), len(s.PacketOuts()), s.Counts(), view)
			}
			s.Wipe()
			s.Disconnect()
		}
	})
}

func TestARefusalInAnEmptySwitchLeavesNoRuleOfItsOwner(t *testing.T) {
	for name, bad := range map[string]flow.Rule{
		"by the switch":  rule(t, 1, tooMuch),
		"by the encoder": {Switch: 1, Priority: 2, Actions: []flow.Action{flow.DecTTL{}}},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				w := newWorld(t, func(c *Config) { c.RefusedBackoff = time.Hour })
				w.want("a", append(rulesOf(t, 40, 4*switchsync.LargeTransfer)[666:], bad)...)
				w.wantSet("b", mixedSet(t))
				synctest.Wait()
				s := oftest.New(1, "p1")
				s.Refuse(full)
				w.connect(s)
				time.Sleep(time.Minute)
				w.refused("a")
				if s.RuleCount() != len(mixedSet(t).Rules) || slices.ContainsFunc(s.Rules(), func(r flow.Rule) bool { return r.Table == 40 }) {
					t.Errorf("the switch has %d rules, want only the other owner's", s.RuleCount())
				}
			})
		})
	}
}
