package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// needs is what has to be done on a switch before a bundle, and can't be part of it.
type needs struct {
	zones  []uint16 // conntrack zones to be emptied
	meters []uint32 // that the rules of the bundle use, with repetitions
}

// errMeterless says that a switch refuses meters. Its rules do without them from now on, and
// have to be made again.
var errMeterless = errors.New("the switch refuses meters")

// prepare does on a switch what a bundle needs. A meter that exists gets the present rate.
func (t *target) prepare(ctx context.Context, s Session, n needs) error {
	if len(n.zones)+len(n.meters) == 0 {
		return nil
	}
	var msgs []openflow.Message
	meters := slices.Compact(slices.Sorted(slices.Values(n.meters)))
	for _, id := range meters {
		rate := flow.RateOf(id)
		msgs = append(msgs, openflow.AddMeter(id, rate), openflow.ModifyMeter(id, rate))
	}
	meterMods := len(msgs)
	for _, z := range n.zones {
		msgs = append(msgs, openflow.FlushZone(z))
	}
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	err := s.SendAll(ctx, msgs)
	var refused *openflow.BundleError
	if !errors.As(err, &refused) {
		if err != nil {
			return fmt.Errorf("prepare switch %s for its rules: %w", t.dpid, err)
		}
		return nil
	}
	reason := map[int]string{}
	for _, r := range refused.Refused {
		reason[r.Index] = r.Text
		if r.Index >= meterMods {
			t.e.log.Warn("switch doesn't forget old connections", "switch", t.dpid, "zone", n.zones[r.Index-meterMods], "reason", r.Text)
		}
	}
	for i := range meters {
		if _, ok := reason[2*i+1]; ok { // neither added nor modified
			t.e.log.Warn("switch refuses meters, so nothing limits the packets that it sends to the controller", "switch", t.dpid, "reason", reason[2*i])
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
func meterOf(actions []flow.Action) (id uint32, ok bool) {
	if len(actions) == 0 {
		return 0, false
	}
	m, ok := actions[0].(flow.Meter)
	return m.ID, ok
}

// staleZones are the conntrack zones of the responders among ops that come to the switch from
// elsewhere. A zone of which another responder is here already is in use. Called with t.mu held.
func (t *target) staleZones(ops []op) (zones []uint16) {
	for _, o := range ops {
		if o.kind != opFlowAdd || o.spec.announce == nil || o.c.have || t.e.announcer.isHome(responderOf(o.spec.announce), t.dpid) {
			continue
		}
		for _, z := range o.spec.announce.Zones {
			if !slices.Contains(zones, z) {
				zones = append(zones, z)
			}
		}
	}
	if len(zones) == 0 {
		return nil
	}
	used := map[uint16]bool{}
	for _, c := range t.e.announcer.responders(t.dpid) {
		if c.haveAnn() != nil {
			for _, z := range c.haveAnn().Zones {
				used[z] = true
			}
		}
	}
	return slices.DeleteFunc(zones, func(z uint16) bool { return used[z] })
}
