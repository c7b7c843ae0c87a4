package reconcile

import (
	"slices"
	"sync/atomic"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/openflow/wire"
)

func TestZonesAreEmptiedWhereTheirFirstResponderComesFromElsewhere(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s1, s2 := w.connect(oftest.New(1, "p1")), w.connect(oftest.New(2, "p1"))
		flushed := func(when string, one, two []uint16) {
			t.Helper()
			w.settled()
			if a, b := s1.Flushed(), s2.Flushed(); !slices.Equal(a, one) || !slices.Equal(b, two) {
				t.Errorf("%s: emptied zones %d and %d, want %d and %d", when, a, b, one, two)
			}
		}
		r := responderRule(t, 1, "10.0.0.1")
		r.Announce.Zones = []uint16{3, 4}
		second := responderRule(t, 1, "10.0.0.2")
		second.Announce.Zones = []uint16{4, 5}

		w.want("a", r)
		flushed("it comes", []uint16{3, 4}, nil)
		w.want("b", second)
		flushed("another address of a zone comes", []uint16{3, 4, 5}, nil)
		r.Actions = r.Actions[1:]
		w.want("a", r)
		until(t, "the rule is changed", func() bool { return s1.Counts().FlowMods == 3 })
		flushed("the rule changes", []uint16{3, 4, 5}, nil)
		w.takeOver()
		flushed("another server leads", []uint16{3, 4, 5}, nil)
		w.end()
		r.Actions = append([]flow.Action{flow.SetMAC{Field: flow.FieldEthSrc, MAC: ownMAC}}, r.Actions...)
		w.want("a", r)
		w.takeOver()
		until(t, "the new leader has changed the rule", func() bool {
			return slices.ContainsFunc(s1.Rules(), func(x flow.Rule) bool { return slices.Equal(x.Actions, r.Actions) })
		})
		flushed("a new leader wants another rule", []uint16{3, 4, 5}, nil)
		s1.RemoveFlows(func(flow.Rule) bool { return true })
		until(t, "the rules are put back", func() bool { return len(s1.Rules()) == 2 })
		flushed("somebody deletes the rules", []uint16{3, 4, 5}, nil)

		w.want("b")
		r.Switch = 2
		w.want("a", r)
		until(t, "it is on the other switch", func() bool { return len(s2.Rules()) == 1 })
		flushed("it moves", []uint16{3, 4, 5}, []uint16{3, 4})
		holds(t, s1)
		r.Switch = 1
		w.want("a", r)
		until(t, "it is back", func() bool { return len(s1.Rules()) == 1 })
		flushed("it moves back", []uint16{3, 4, 5, 3, 4}, []uint16{3, 4})
	})
}

func TestMeterIsThereBeforeTheRuleThatUsesIt(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const metered = "table=32,priority=1,ip,actions=meter:7,CONTROLLER:128"
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		w.want("a", rule(t, 1, metered))
		holds(t, s, metered)
		w.want("a")
		holds(t, s)
		w.want("a", rule(t, 1, metered))
		holds(t, s, metered)
	})
}

func TestSwitchThatRefusesMetersGetsItsRulesWithoutThem(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := oftest.New(1)
		var asked atomic.Int32
		s.Refuse(func(m oftest.Mod) *oftest.Refusal {
			if m.Type != wire.TypeMeterMod {
				return nil
			}
			asked.Add(1)
			return &oftest.Refusal{Type: 12, Code: 10, AtAdd: true} // METER_MOD_FAILED/OUT_OF_METERS
		})
		w.connect(s)
		w.want("a", rule(t, 1, "table=32,priority=1,ip,actions=meter:7,CONTROLLER:128"), rule(t, 1, drop1))
		const without = "table=32,priority=1,ip,actions=CONTROLLER:128"
		holds(t, s, without, drop1)
		w.settled()
		w.want("b", rule(t, 1, "table=32,priority=2,ip,actions=meter:8,CONTROLLER:128"))
		holds(t, s, without, drop1, "table=32,priority=2,ip,actions=CONTROLLER:128")
		w.settled()
		if n := asked.Load(); n != 2 {
			t.Errorf("%d messages about meters, want 2: one refusal is enough", n)
		}
		mods := s.Counts().FlowMods
		w.takeOver()
		w.settled()
		if n := s.Counts().FlowMods; n != mods {
			t.Errorf("a new leader sent %d rules", n-mods)
		}
	})
}

func TestMeterOfManyRulesIsSentOnce(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := oftest.New(1)
		var sent atomic.Int32
		s.Refuse(func(m oftest.Mod) *oftest.Refusal {
			if m.Type == wire.TypeMeterMod {
				sent.Add(1)
			}
			return nil
		})
		w.connect(s)
		var rules []flow.Rule
		for i := range uint16(6) {
			rules = append(rules, flow.Rule{Switch: 1, Priority: i, Actions: []flow.Action{flow.Meter{ID: uint32(7 + i%2)}}})
		}
		w.want("a", rules...)
		w.settled()
		if n := sent.Load() / 2; n != 4 { // the switch asks twice about each message
			t.Errorf("%d meter messages, want an add and a modify for each of two meters", n)
		}
	})
}
