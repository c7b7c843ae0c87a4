package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// A switch has the meters that its rules use. They cannot be part of a bundle, so prepare sets them before
// the rules that need them, and syncMeters does the rest afterwards: new rates, repairs and deletions.

// meterReader is a session that can read meters. *openflow.Session is one.
type meterReader interface {
	Meters(ctx context.Context) ([]openflow.MeterConfig, error)
}

// meters are the meters of one switch. target.mu guards them.
type meters struct {
	byID  map[uint32]meter
	dirty map[uint32]struct{} // those that may differ from what the switch has
}

type meter struct {
	rules int32                // that use it
	kbps  uint32               // flow.Meter.Kbps of those rules
	have  openflow.MeterConfig // zero: the switch lacks it
}

func newMeters() meters { return meters{map[uint32]meter{}, map[uint32]struct{}{}} }

// update changes a meter, and notes whether the switch has to be told.
func (m *meters) update(id uint32, change func(*meter)) {
	x := m.byID[id]
	change(&x)
	var want openflow.MeterConfig
	if x.rules > 0 {
		want = openflow.ConfigOf(flow.Meter{ID: id, Kbps: x.kbps})
	}
	m.byID[id] = x
	if x.have != want {
		m.dirty[id] = struct{}{}
		return
	}
	delete(m.dirty, id)
	if x.rules == 0 {
		delete(m.byID, id)
	}
}

// count adds the rule of a cell to the users of its meter, or removes it with -1.
func (m *meters) count(c *cell, n int32) {
	w := c.winner()
	if w == nil {
		return
	}
	if used, ok := meterOf(w.actions); ok {
		m.update(used.ID, func(x *meter) {
			if x.rules += n; n > 0 {
				x.kbps = used.Kbps
			}
		})
	}
}

// hold records what the switch has of a meter.
func (m *meters) hold(id uint32, c openflow.MeterConfig) {
	m.update(id, func(x *meter) { x.have = c })
}

// takeIn records all meters that the switch has, and returns how many were not as recorded.
func (m *meters) takeIn(all []openflow.MeterConfig) (differences int) {
	read := make(map[uint32]openflow.MeterConfig, len(all))
	for _, c := range all {
		if _, known := m.byID[c.ID]; known || c.ID >= flow.MeterIDMin && c.ID <= flow.MeterIDMax {
			read[c.ID] = c
		}
	}
	for id := range m.byID {
		if _, there := read[id]; !there {
			read[id] = openflow.MeterConfig{}
		}
	}
	for id, c := range read {
		if m.byID[id].have != c {
			m.hold(id, c)
			differences++
		}
	}
	return differences
}

// readMeters reads the meters of the switch, and returns how many were not as recorded.
func (t *target) readMeters(ctx context.Context, s Session) (differences int, _ error) {
	r, ok := s.(meterReader)
	if !ok {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	all, err := r.Meters(ctx)
	var unsupported *openflow.RefusedError
	if err != nil && !errors.As(err, &unsupported) {
		return 0, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meters.takeIn(all), nil
}

// syncMeters sets the meters that differ from what their rules want, and deletes those without rules.
func (t *target) syncMeters(ctx context.Context, s Session) error {
	set, unused := t.dirtyMeters(s)
	if len(set) > 0 {
		if err := t.prepare(ctx, s, needs{meters: set}); errors.Is(err, errMeterless) {
			t.wake()
		} else if err != nil {
			return err
		}
	}
	if len(unused) == 0 {
		return nil
	}
	msgs := make([]openflow.Message, len(unused))
	for i, id := range unused {
		msgs[i] = openflow.DeleteMeter(id)
	}
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	var refused *openflow.BundleError
	if err := s.SendAll(ctx, msgs); errors.As(err, &refused) {
		t.e.log.Warn("switch keeps unused meters until the next audit", "switch", t.dpid, "error", err)
	} else if err != nil {
		return fmt.Errorf("delete meters of switch %s: %w", t.dpid, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range unused {
		t.meters.hold(id, openflow.MeterConfig{})
	}
	return nil
}

// dirtyMeters returns the meters that may be set and deleted now.
func (t *target) dirtyMeters(s Session) (set []flow.Meter, unused []uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.meters.dirty) == 0 || t.session != s || !t.synced || t.blocked != "" {
		return nil, nil
	}
	if t.staged {
		t.skipped = true
		return nil, nil
	}
	for id := range t.meters.dirty {
		switch x := t.meters.byID[id]; {
		case x.rules == 0:
			unused = append(unused, id)
		case !t.meterless:
			set = append(set, flow.Meter{ID: id, Kbps: x.kbps})
		}
	}
	if len(unused) > 0 && t.hasOutdatedMeteredRules() {
		unused = nil
	}
	return set, unused
}

// hasOutdatedMeteredRules reports whether the switch may have a rule with a meter that no claim accounts for.
// Deleting that meter would delete the rule before its time. It is called after a flush.
func (t *target) hasOutdatedMeteredRules() bool {
	return t.holdDeletes(time.Now()) ||
		slices.ContainsFunc(t.dirty.all(), func(c *cell) bool { return c.have && c.spec.key.table >= flow.TableMetered })
}

// meterRemedy is for a bug of Open vSwitch, the usual cause of refused meters.
const meterRemedy = "if ovs-vswitchd has crashed, reboot the node, and install Open vSwitch 3.3.7, 3.4.5, 3.5.3, 3.6.1 or later " +
	"(docs/bandwidth.md#refused-meters)"

// limitState returns the state of a rule with a bandwidth limit that is not in force. ok is false for all other rules.
func (t *target) limitState(w *ruleSpec) (s RuleState, reason string, ok bool) {
	m, _ := meterOf(w.actions)
	switch {
	case m.Kbps == 0:
		return "", "", false
	case t.meterless:
		return StateRefused, "the switch refuses meters, so the bandwidth limit has no effect; " + meterRemedy, true
	}
	return StatePending, t.pendingReason(), t.meters.byID[m.ID].have != openflow.ConfigOf(m)
}
