package reconcile

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/openflow/wire"
)

func limit(n, kbps uint32) flow.Meter {
	return flow.Meter{ID: flow.MeterIDPortBandwidth + n, Kbps: kbps}
}

func meteredBy(priority uint16, m flow.Meter) flow.Rule {
	return flow.Rule{Switch: 1, Table: flow.TableEgressLimit, Priority: priority, Actions: []flow.Action{m}}
}

// hasMeters waits until the switch has exactly these meters, which are ordered by id.
func hasMeters(t *testing.T, s *oftest.Switch, what string, meters ...flow.Meter) {
	t.Helper()
	until(t, what, func() bool {
		return slices.EqualFunc(s.Meters(), meters, func(c wire.MeterConfig, m flow.Meter) bool { return c == openflow.ConfigOf(m) })
	})
}

func TestMeterFollowsItsRulesAndGoesWithTheLast(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		shared := flow.Meter{ID: flow.MeterIDPorts}
		w.want("a", meteredBy(1, limit(0, 1000)), meteredBy(2, shared))
		w.want("b", meteredBy(3, shared))
		w.settled()
		hasMeters(t, s, "both meters", shared, limit(0, 1000))

		mods := s.Counts().FlowMods
		w.want("a", meteredBy(1, limit(0, 2000)), meteredBy(2, shared))
		hasMeters(t, s, "the new rate", shared, limit(0, 2000))
		w.settled()
		if n := s.Counts().FlowMods - mods; n != 0 {
			t.Errorf("a new rate sent %d rules", n)
		}

		w.want("a")
		hasMeters(t, s, "the meter that is still used", shared)
		holds(t, s, meteredBy(3, shared).String())
		w.want("b")
		hasMeters(t, s, "no meter")
	})
}

func TestAuditRepairsMetersAndLeavesThoseOfOthers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.AuditInterval = 30 * time.Millisecond })
		s := w.connect(oftest.New(1))
		wanted, foreign := limit(0, 1000), flow.Meter{ID: 9, Kbps: 5}
		w.want("a", meteredBy(1, wanted))
		w.settled()
		add := func(m flow.Meter) openflow.Message { return openflow.SetMeter(openflow.ConfigOf(m))[0] }
		for _, change := range []struct {
			what string
			openflow.Message
		}{
			{"another's meter", add(foreign)},
			{"another rate", openflow.ModifyMeter(wanted.ID, 7)},
			{"an unused meter", add(limit(2, 1))},
			{"a deleted meter", openflow.DeleteMeter(wanted.ID)},
		} {
			if err := w.server.Session(1).SendAll(t.Context(), []openflow.Message{change.Message}); err != nil {
				t.Fatal(err)
			}
			hasMeters(t, s, "the repair of "+change.what, foreign, wanted)
			holds(t, s, meteredBy(1, wanted).String())
		}
	})
}

func TestNewLeaderSendsOnlyTheMetersThatDiffer(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		w.want("a", meteredBy(1, limit(0, 1000)), meteredBy(2, limit(1, 1000)), meteredBy(3, limit(2, 1000)))
		w.settled()
		var touched atomic.Bool
		s.Refuse(func(m oftest.Mod) *oftest.Refusal {
			if m.Meter == limit(0, 0).ID {
				touched.Store(true)
			}
			return nil
		})
		w.end()
		w.want("a", meteredBy(1, limit(0, 1000)), meteredBy(2, limit(1, 2000)))
		w.takeOver()
		hasMeters(t, s, "the new leader's meters", limit(0, 1000), limit(1, 2000))
		if touched.Load() {
			t.Error("the unchanged meter was sent again, which refills its bucket")
		}
	})
}

func TestMeterStaysWhileTheSwitchKeepsItsRule(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		old := meteredBy(1, limit(0, 1000))
		w.want("a", old)
		w.settled()
		s.Refuse(func(m oftest.Mod) *oftest.Refusal {
			if m.Type == wire.TypeFlowMod && m.Command == oftest.FlowAdd {
				return &oftest.Refusal{Type: 5, Code: 1} // FLOW_MOD_FAILED/TABLE_FULL
			}
			return nil
		})
		w.want("a", meteredBy(1, limit(1, 1000)))
		w.refused("a")
		time.Sleep(time.Second)
		holds(t, s, old.String())
		s.Refuse(nil)
		hasMeters(t, s, "only the new meter", limit(1, 1000))
	})
}

func TestLimitOnASwitchWithoutMetersShowsAsRefused(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := oftest.New(1)
		s.Refuse(func(m oftest.Mod) *oftest.Refusal {
			if m.Type == wire.TypeMeterMod {
				return &oftest.Refusal{Type: 12, Code: 10, AtAdd: true} // METER_MOD_FAILED/OUT_OF_METERS
			}
			return nil
		})
		w.connect(s)
		w.want("a", meteredBy(1, limit(0, 1000)))
		w.refused("a")
		w.want("a", logRule(50))
		until(t, "a rule without copies", func() bool {
			rules := s.Rules()
			return len(rules) == 1 && rules[0].Table == flow.TableLog && len(rules[0].Actions) == 0
		})
		w.refused("a")
	})
}

func logRule(rate uint32) flow.Rule {
	return flow.Rule{Switch: 1, Table: flow.TableLog, Actions: []flow.Action{flow.CopyToController{ID: 8, Meter: flow.MeterIDLog, Rate: rate}}}
}

func TestMeterOfACopyFollowsItsRule(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		for _, rate := range []uint32{50, 20} {
			w.want("a", logRule(rate))
			hasMeters(t, s, "the meter", flow.Meter{ID: flow.MeterIDLog, Packets: rate})
			w.settled()
			holds(t, s, logRule(rate).String())
		}
		w.want("a")
		hasMeters(t, s, "no meter")
	})
}
