package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// needs is what has to be done on a switch before a bundle, and can't be part of it.
type needs struct {
	meters []flow.Meter // that the rules of the bundle use, with repetitions
}

// errMeterless says that a switch refuses meters. Its rules do without them from now on, and
// have to be made again.
var errMeterless = errors.New("the switch refuses meters")

// prepare does on a switch what a bundle needs. A meter that exists gets the present rate.
func (t *target) prepare(ctx context.Context, s Session, n needs) error {
	t.mu.Lock()
	flush, unmark, reminders := t.zones.flush, t.zones.unmark, t.zones.reminders // only this goroutine changes them
	t.mu.Unlock()
	if len(flush)+len(unmark)+len(reminders)+len(n.meters) == 0 {
		return nil
	}
	var msgs []openflow.Message
	meters := slices.Compact(slices.SortedStableFunc(slices.Values(n.meters), func(a, b flow.Meter) int { return cmp.Compare(a.ID, b.ID) }))
	for _, m := range meters {
		msgs = append(msgs, openflow.SetMeter(openflow.ConfigOf(m))...)
	}
	meterMods := len(msgs)
	for _, z := range flush {
		msgs = append(msgs, openflow.FlushZone(z))
	}
	for _, z := range unmark {
		e, err := openflow.EncodeRule(marker(z))
		if err != nil {
			return err
		}
		msgs = append(msgs, openflow.DeleteStrict(e))
	}
	for z, wanted := range reminders {
		e, err := openflow.EncodeRule(reminder(z))
		switch {
		case err != nil:
			return err
		case wanted:
			msgs = append(msgs, openflow.AddFlow(e, cookieOf(e)))
		default:
			msgs = append(msgs, openflow.DeleteStrict(e))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	err := s.SendAll(ctx, msgs)
	var refused *openflow.BundleError
	if err != nil && !errors.As(err, &refused) {
		return fmt.Errorf("prepare switch %s for its rules: %w", t.dpid, err)
	}
	t.mu.Lock()
	t.zones.flush, t.zones.unmark = nil, nil
	clear(t.zones.reminders)
	for _, m := range meters {
		t.meters.hold(m.ID, openflow.ConfigOf(m))
	}
	t.mu.Unlock()
	if refused == nil {
		return nil
	}
	reason := map[int]string{}
	for _, r := range refused.Refused {
		reason[r.Index] = r.Text
		if i := r.Index - meterMods; i >= 0 && i < len(flush) {
			t.e.log.Warn("cannot flush old conntrack entries on a switch", "switch", t.dpid, "zone", flush[i], "reason", r.Text)
		}
	}
	for i := range meters {
		if _, ok := reason[2*i+1]; ok { // neither added nor modified
			t.e.log.Warn("switch refuses meters, so nothing limits bandwidth or the packets that it sends to the controller",
				"switch", t.dpid, "reason", reason[2*i], "remedy", meterRemedy)
			t.withoutMeters()
			return errMeterless
		}
	}
	return nil
}

// withoutMeters has the rules of the switch that use a meter made again without it.
func (t *target) withoutMeters() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.meterless = true
	t.all(func(c *cell) {
		if w := c.winner(); w != nil {
			if _, ok := meterOf(w.actions); ok {
				t.renew(c)
			}
		}
	})
}

// meterOf is the meter that the actions of a rule begin with.
func meterOf(actions []flow.Action) (m flow.Meter, ok bool) {
	if len(actions) > 0 {
		m, ok = actions[0].(flow.Meter)
	}
	return m, ok
}
