package reconcile

import (
	"fmt"
	"sync"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// rulesOf are n different rules for switch 1.
func rulesOf(t testing.TB, table, n int) []flow.Rule {
	t.Helper()
	out := make([]flow.Rule, n)
	for i := range out {
		out[i] = rule(t, 1, fmt.Sprintf("table=%d,priority=%d,ip,actions=drop", table, i+1))
	}
	return out
}

func TestALargeChangeIsOneBundle(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		w.want("z", rule(t, 1, drop1))
		w.settled()
		before := s.Counts().Bundles
		w.want("a", rulesOf(t, 40, switchsync.MaxBundle)...)
		w.settled()
		if n := s.Counts().Bundles - before; n != 1 {
			t.Errorf("%d bundles", n)
		}
	})
}

func TestALongFirewallPolicyIsOneBundle(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		w.want("z", rule(t, 1, drop1))
		w.settled()
		before := s.Counts().Bundles
		w.want("a", rulesOf(t, int(flow.TableFirewallRules), switchsync.MaxBundle+1)...)
		w.settled()
		if n := s.Counts().Bundles - before; n != 1 {
			t.Errorf("%d bundles", n)
		}
	})
}

// The refusal of the second bundle shows what the first one holds.
func TestASplitChangeAdmitsFramesLast(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w, s := refusing(t)
		filters := rulesOf(t, 20, switchsync.MaxBundle+666)[665:] // the lowest priority is 666
		w.want("a", append(filters, rule(t, 1, "table=0,priority=1,actions=goto_table:20"), rule(t, 1, "table=71,priority=1,actions=drop"))...)
		w.refused("a")
		byTable := map[uint8]int{}
		for _, r := range s.Rules() {
			byTable[r.Table]++
		}
		if byTable[flow.TableClassify] != 0 || byTable[flow.TableGroupRules] != 1 || len(s.Rules()) != switchsync.MaxBundle {
			t.Errorf("rules by table: %v, want one bundle with table 71 and without table 0", byTable)
		}
	})
}

func TestRefusalLateInALargeBundleLeavesNothingOfIt(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w, s := refusing(t)
		w.want("z", rule(t, 1, drop1))
		w.settled()
		w.want("a", rulesOf(t, 40, 5*switchsync.LargeTransfer)...) // one of them has priority 666
		w.refused("a")
		holds(t, s, drop1)
	})
}

// midPlan is a world whose planner stands still after the first owner of a change. goOn lets it end.
func midPlan(t *testing.T) (w *world, s *oftest.Switch, goOn func()) {
	t.Helper()
	w = newWorld(t, nil)
	s = oftest.New(1)
	w.connect(s)
	w.want("b", rule(t, 1, drop1))
	w.settled()
	g := newGate("w/c")
	w.wishes.gate.Store(g)
	w.wishes.mu.Lock()
	w.wishes.sets["w/a"] = flow.Set{Rules: rulesOf(t, 40, 3*switchsync.LargeTransfer)}
	w.wishes.sets["w/c"] = flow.Set{Rules: []flow.Rule{rule(t, 1, drop2)}}
	w.wishes.mu.Unlock()
	w.touch("a", "c")
	<-g.reached
	return w, s, sync.OnceFunc(func() { close(g.open) })
}

func TestAPlanIsInForceAsAWhole(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w, s, goOn := midPlan(t)
		defer goOn()
		holds(t, s, drop1)
		before := s.Counts().Bundles
		goOn()
		w.settled()
		if n := s.Counts().Bundles - before; n != 1 {
			t.Errorf("%d bundles", n)
		}
	})
}

func TestConnectionLostDuringAPlan(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w, s, goOn := midPlan(t)
		defer goOn()
		connections := s.Counts().FlowQueries
		s.Disconnect()
		until(t, "the switch is read again", func() bool { return s.Counts().FlowQueries > connections })
		goOn()
		w.settled()
		if n := len(s.Rules()); n != 3*switchsync.LargeTransfer+2 {
			t.Errorf("%d rules", n)
		}
	})
}

func TestLeadLostDuringAPlan(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w, s, goOn := midPlan(t)
		ended := make(chan struct{})
		go func() { w.end(); close(ended) }()
		goOn()
		<-ended
		w.takeOver()
		w.settled()
		if n := len(s.Rules()); n != 3*switchsync.LargeTransfer+2 {
			t.Errorf("%d rules", n)
		}
	})
}

func TestRefusedBundleLeavesNothingOfTheNextOneBehind(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w, s := refusing(t)
		w.want("z", rule(t, 1, drop1))
		w.settled()
		bad := rulesOf(t, 40, switchsync.MaxBundle) // one of them has priority 666
		good := rulesOf(t, 41, switchsync.MaxBundle/2)
		for i := range good {
			good[i].Priority += 1000
		}
		w.wishes.mu.Lock()
		w.wishes.sets["w/a"], w.wishes.sets["w/b"] = flow.Set{Rules: bad}, flow.Set{Rules: good}
		w.wishes.mu.Unlock()
		w.touch("a", "b")
		w.refused("a")
		until(t, "the other owner's rules", func() bool { return len(s.Rules()) == len(good)+1 })
		for _, r := range s.Rules() {
			if r.Table == 40 {
				t.Fatalf("of the refused owner there is %s", r)
			}
		}
	})
}
