package vswitch

import (
	"slices"

	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

// controllerSettings are what the row of a controller must hold. Without out-of-band
// Open vSwitch adds hidden rules; without a short max_backoff a bridge may need 8 s to
// find its controller again.
func controllerSettings() settings {
	return settings{
		"connection_mode":  ovsdb.Of("out-of-band"),
		"max_backoff":      ovsdb.Of(int64(1000)),
		"inactivity_probe": ovsdb.Of(int64(5000)),
	}
}

// controllersOf makes the controllers of a bridge as they are wanted. row is nil if
// the bridge is new. Controllers of others stay beside them.
func (p *planner) controllersOf(b bridges.Bridge, row *ovsdb.Record, s *step) refs {
	out := refs{come: ovsdb.Set{}}
	there := map[string]bool{}
	reset := false // see resetControllers
	if row != nil {
		for _, c := range p.rows(row, "controller", tableController) {
			target := ovsdb.Atom[string](c, "target")
			switch {
			case slices.Contains(b.Controllers, target) && !there[target]:
				there[target] = true
				want := controllerSettings()
				// Open vSwitch 3.1 regards max_backoff only if its configuration changes after
				// the controller is connected. This is written then, and with it next_cfg.
				if _, seen := c.Key("external_ids", keyConnected); seen || ovsdb.Atom[bool](c, "is_connected") {
					want[id(keyConnected)] = ovsdb.Of("true")
				} else if ovsdb.Atom[int64](c, "max_backoff") == slowBackoff {
					want["max_backoff"] = ovsdb.Of(slowBackoff)
				}
				s.operations = append(s.operations, p.claim(tableController, c, want).operations()...)
			case p.made(c):
				out.gone = append(out.gone, c.ID)
				reset = reset || target == nowhere
			default:
				s.operations = append(s.operations, p.release(tableController, c).operations()...)
			}
		}
	}
	for _, target := range b.Controllers {
		if there[target] {
			continue
		}
		there[target] = true
		columns := p.new(controllerSettings()).row()
		columns["target"] = ovsdb.Of(target)
		if reset {
			columns["max_backoff"] = ovsdb.Of(slowBackoff)
		}
		if p.usesServiceControllers(row) {
			columns["type"] = ovsdb.Of(typeService)
		}
		id := p.name(s)
		s.operations = append(s.operations, ovsdb.Insert(tableController, string(id), columns))
		out.come = append(out.come, id)
	}
	return out
}

const typeService = "service"

// usesServiceControllers reports whether `kvnet switch` has converted the controllers of a bridge, which may be nil.
// The bridge would then drop its rules for a primary one.
func (p *planner) usesServiceControllers(bridge *ovsdb.Record) bool {
	if bridge == nil {
		return false
	}
	controllers := p.activeControllers(bridge)
	return len(controllers) > 0 && !slices.ContainsFunc(controllers, func(c *ovsdb.Record) bool { return ovsdb.Atom[string](c, "type") != typeService })
}

// flushed notes whether the change of its controllers makes Open vSwitch drop the rules
// of a bridge that kvnet has not made. Controllers that connect to the bridge, such as
// ptcp:, don't count.
func (p *planner) flushed(s *step, bridge *ovsdb.Record, controllers refs) {
	if p.made(bridge) {
		return
	}
	before, after := 0, len(controllers.come)
	for _, c := range p.activeControllers(bridge) {
		before++
		if !slices.Contains(controllers.gone, any(c.ID)) {
			after++
		}
	}
	switch {
	case before == 0 && after > 0:
		s.first = bridge
	case before > 0 && after == 0:
		s.last = bridge
	}
}
