package plan

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Publication is the result of a step. It is empty unless a job has ended.
type Publication struct {
	Number uint64
	// Versions has the switches whose rules may have changed.
	Versions map[model.DPID]ruleset.Version
	// Deletes says that a switch may have to delete rules or groups.
	Deletes bool
	// ZoneUses includes every conntrack zone that is new to a switch.
	ZoneUses []ZoneUse
}

// ZoneUse says that rules on some switches use some conntrack zones.
type ZoneUse struct {
	Switches []model.DPID
	Zones    []uint16
}

// scope is a shared set with its switches. It exists while it has rules.
type scope struct {
	name     flow.Scope
	kind     model.Kind
	unit     *unit
	set      *ruleset.Set
	switches []model.DPID // sorted
}

func (p *Planner) switchesOf(s *scope, frozen *frozenState) (switches []model.DPID) {
	p.read(s.unit, frozen, func(db state.View) { switches = s.switchesIn(db) })
	return switches
}

func (s *scope) switchesIn(db state.View) []model.DPID {
	switches := slices.Clone(s.name.Switches(db))
	slices.Sort(switches)
	return slices.Compact(switches)
}

// distribute gives some switches a set in place of a former one.
func (d *draft) distribute(switches []model.DPID, former, next *ruleset.Set) {
	if former == next || len(switches) == 0 {
		return
	}
	for _, id := range switches {
		d.sets[id] = append(d.sets[id], next)
	}
	if zones := next.ChangedZones(former); len(zones) > 0 {
		d.ZoneUses = append(d.ZoneUses, ZoneUse{switches, zones})
	}
}

// publish makes new versions from a complete draft.
func (p *Planner) publish(d *draft, frozen *frozenState) Publication {
	for _, t := range d.tasks {
		if t.draft != d {
			continue
		}
		t.ready = false
		t.draft = nil
		if u := t.unit; u.Data != t.output {
			p.Catalog.replace(u.Key, u.Data, t.output)
			u.Data = t.output
		}
		if !t.stale {
			delete(p.tasks, t.unit.Subject)
		}
	}
	if len(p.tasks) == 0 {
		p.tasks = nil // a map keeps the room of the largest job
	}
	for _, e := range d.edits {
		p.index(e) // a job that has passed may have changed the set
		d.Deletes = d.Deletes || e.shrinks
		if e.scope != nil {
			p.publishScope(e, d, frozen)
		} else {
			d.distribute([]model.DPID{e.dpid}, e.base, e.next)
		}
	}
	p.number++
	d.Number = p.number
	d.Versions = make(map[model.DPID]ruleset.Version, len(d.sets))
	for id, sets := range d.sets {
		v := p.versions[id].With(p.number, sets...)
		d.Versions[id] = v
		p.versions[id] = v
		if v.Empty() {
			delete(p.versions, id)
		}
	}
	return d.Publication
}

func (p *Planner) publishScope(e *edit, d *draft, frozen *frozenState) {
	name := e.scope
	next := e.next
	s := p.scopes[name]
	if s == nil {
		s = &scope{name: name, kind: e.kind, set: next.Cleared()}
		s.unit = p.units.Watch(s)
		p.scopes[name] = s
		e.switches = p.switchesOf(s, frozen)
		d.newScopes = append(d.newScopes, s.unit)
	} else if e.rescoped != s {
		e.switches = s.switches
	}
	if next.Empty() {
		e.switches = nil
		p.units.Unwatch(s.unit)
		delete(p.scopes, name)
	}
	stay, leave := partition(s.switches, e.switches)
	_, join := partition(e.switches, s.switches)
	d.distribute(stay, s.set, next)
	d.distribute(join, next.Cleared(), next)
	d.distribute(leave, s.set, next.Cleared())
	d.Deletes = d.Deletes || len(leave) > 0
	s.set = next
	s.switches = e.switches
	p.Catalog.setSwitches(name, s.switches)
}

// partition splits switches by whether they are in a sorted list.
func partition(switches, list []model.DPID) (inside, outside []model.DPID) {
	if slices.Equal(switches, list) {
		return switches, nil
	}
	for _, id := range switches {
		if _, ok := slices.BinarySearch(list, id); ok {
			inside = append(inside, id)
		} else {
			outside = append(outside, id)
		}
	}
	return inside, outside
}
