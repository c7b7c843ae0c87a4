package reconcile

import (
	"sync/atomic"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/openflow/wire"
)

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
