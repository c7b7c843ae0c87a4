package switchsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// meterRemedy is for a bug of Open vSwitch, the usual cause of refused meters.
const meterRemedy = "if ovs-vswitchd has crashed, reboot the node, and install Open vSwitch 3.3.7, 3.4.5, 3.5.3, 3.6.1 or later " +
	"(docs/reference/open-vswitch.md#known-bugs)"

// meters are those that the rules of a switch use. They cannot be part of a bundle,
// so they are set before it, and deleted after their last rule.
type meters struct {
	byID     map[uint32]meter
	outdated map[uint32]bool
}

type meter struct {
	rules             int32
	wanted, installed openflow.MeterConfig // zero: none
}

func (m *meters) store(id uint32, x meter) {
	put(&m.byID, id, x)
	if x.installed != x.wanted {
		put(&m.outdated, id, true)
		return
	}
	remove(&m.outdated, id)
	if x.rules == 0 {
		remove(&m.byID, id)
	}
}

// count adds a rule to the users of its meter, or removes it.
func (m *meters) count(r ruleset.Rule, wanted bool) {
	used, ok := r.Meter()
	if !ok {
		return
	}
	x := m.byID[used.ID]
	if wanted {
		x.rules++
		x.wanted = openflow.ConfigOf(used)
	} else if x.rules--; x.rules == 0 {
		x.wanted = openflow.MeterConfig{}
	}
	m.store(used.ID, x)
}

// compare records all meters of the switch, and returns how many were not as recorded.
func (m *meters) compare(all []openflow.MeterConfig) (surprises int) {
	installed := make(map[uint32]openflow.MeterConfig, len(all))
	for id := range m.byID {
		installed[id] = openflow.MeterConfig{}
	}
	for _, c := range all {
		if _, known := m.byID[c.ID]; known || c.ID >= flow.MeterIDMin && c.ID <= flow.MeterIDMax {
			installed[c.ID] = c
		}
	}
	for id, c := range installed {
		if x := m.byID[id]; x.installed != c {
			x.installed = c
			m.store(id, x)
			surprises++
		}
	}
	return surprises
}

// rejectUnlimitedCopies has the rules of the connection log added again if the switch lacks their meter, as it does after
// ovs-save has restored them. Adding only the meter would not limit them.
func (c *comparison) rejectUnlimitedCopies(meters []openflow.MeterConfig) {
	if c.result.target.NoMeters {
		return
	}
	installed := make(map[uint32]bool, len(meters))
	for _, m := range meters {
		installed[m.ID] = true
	}
	for i := range c.expected {
		x := &c.expected[i]
		if !x.found || !x.logs {
			continue
		}
		if m, ok := x.claims[0].Meter(); ok && !installed[m.ID] {
			x.found = false
			c.counts.add(flow.TableLog, -1)
		}
	}
}

func (c *Conn) readMeters(ctx context.Context) ([]openflow.MeterConfig, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	all, err := c.Session.Meters(ctx)
	if errors.As(err, new(*openflow.RefusedError)) {
		return nil, nil
	}
	return all, err
}

func (s *Syncer) confirmMeters(ids []uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		x := s.meters.byID[id]
		x.installed = x.wanted
		s.meters.store(id, x)
	}
}

// setMeters adds and modifies meters, and calls next before the switch has responded. next reports whether it has got a reply.
// If the switch refuses a meter, its rules do without any for the rest of the session, and accepted is false.
func (c *Conn) setMeters(ctx context.Context, next func() (replied bool)) (accepted bool, _ error) {
	s := c.s
	var ids []uint32
	var msgs []openflow.Message
	for _, id := range slices.Sorted(maps.Keys(s.meters.outdated)) {
		if x := s.meters.byID[id]; x.rules > 0 && !c.Target().NoMeters {
			ids = append(ids, id)
			msgs = append(msgs, openflow.SetMeter(x.wanted)...) // an add and a modify
		}
	}
	if len(ids) == 0 {
		next()
		return true, nil
	}
	reasons := map[int]string{}
	err := c.sendAhead(ctx, msgs, next)
	if refused, ok := errors.AsType[*openflow.BundleError](err); ok {
		for _, r := range refused.Refused {
			reasons[r.Index] = r.Text
		}
	} else if err != nil {
		return false, fmt.Errorf("set the meters of switch %s: %w", c.Target().Switch, err)
	}
	s.confirmMeters(ids)
	for i := range ids {
		if _, refused := reasons[2*i+1]; refused {
			s.log.Warn("switch refuses meters, so nothing limits bandwidth or the packets that it sends to the controller",
				"reason", reasons[2*i], "remedy", meterRemedy)
			s.apply(c.Target().WithMeters(false), 0)
			return false, nil
		}
	}
	return true, nil
}

func (c *Conn) deleteUnusedMeters(ctx context.Context) error {
	s := c.s
	if len(s.meters.outdated) == 0 || c.HoldsDeletions() {
		return nil
	}
	unused := maps.Clone(s.meters.outdated)
	for _, f := range c.Unwanted() { // deleting its meter would delete a rule before its time
		if m, ok := f.Rule().Meter(); ok {
			delete(unused, m.ID)
		}
	}
	var ids []uint32
	var msgs []openflow.Message
	for id := range unused {
		if s.meters.byID[id].rules == 0 {
			ids = append(ids, id)
			msgs = append(msgs, openflow.DeleteMeter(id))
		}
	}
	if err := c.SendAll(ctx, msgs); errors.As(err, new(*openflow.BundleError)) {
		s.log.Warn("switch keeps unused meters until the next audit", "error", err)
	} else if err != nil {
		return fmt.Errorf("delete meters of switch %s: %w", c.Target().Switch, err)
	}
	s.confirmMeters(ids)
	return nil
}
