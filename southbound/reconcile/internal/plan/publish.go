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
	unit     *unit
	set      *ruleset.Set
	switches []model.DPID // sorted
}

func (p *Planner) switchesOf(s *scope) (switches []model.DPID) {
	p.units.Run(s.unit, func(db state.View) { switches = s.switchesIn(db) })
	return switches
}

func (s *scope) switchesIn(db state.View) []model.DPID {
	switches := slices.Clone(s.name.Switches(db))
	slices.Sort(switches)
	return slices.Compact(switches)
}

// edit is what a job changes in a set.
type edit struct {
	removed, added []*ruleset.Block
	rescoped       bool
	switches       []model.DPID // if rescoped
}

// draft collects a publication.
type draft struct {
	Publication
	edits map[destination]*edit
	sets  map[model.DPID][]*ruleset.Set
}

func (d *draft) edit(of destination) *edit {
	e := d.edits[of]
	if e == nil {
		e = &edit{}
		d.edits[of] = e
	}
	return e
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

func (d *draft) apply(e *edit, set *ruleset.Set) *ruleset.Set {
	if len(e.removed)+len(e.added) == 0 {
		return set
	}
	next, shrinks := set.Edit(e.removed, e.added)
	d.Deletes = d.Deletes || shrinks
	return next
}

// publish makes new versions from the results of a job. It only indexes the changed rules: they are encoded already.
func (p *Planner) publish(j *job) Publication {
	d := &draft{edits: map[destination]*edit{}, sets: map[model.DPID][]*ruleset.Set{}}
	for t := range j.tasks {
		p.takeResult(t, d)
	}
	if len(p.tasks) == 0 {
		p.tasks = nil // a map keeps the room of the largest job
	}
	for of, e := range d.edits {
		if of.scope != nil {
			p.publishScope(of.scope, e, d)
			continue
		}
		own := p.versions[of.dpid].Own()
		d.distribute([]model.DPID{of.dpid}, own, d.apply(e, own))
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

func (p *Planner) takeResult(t *task, d *draft) {
	if !t.ready {
		return // another job has published it
	}
	t.ready = false
	u := t.unit
	if !t.stale {
		delete(p.tasks, u.Subject)
	}
	if s, ok := u.Part.(*scope); ok && !u.Gone() {
		e := d.edit(destination{scope: s.name})
		e.rescoped = true
		e.switches = t.switches
	} else if t.output != u.Data {
		for _, x := range t.removed {
			e := d.edit(x.destination)
			e.removed = append(e.removed, x.block)
		}
		for _, x := range t.added {
			e := d.edit(x.destination)
			e.added = append(e.added, x.block)
		}
		p.Catalog.replace(u.Key, u.Data, t.output)
		u.Data = t.output
	}
}

func (p *Planner) publishScope(name flow.Scope, e *edit, d *draft) {
	s := p.scopes[name]
	if s == nil {
		p.lastSet++
		s = &scope{name: name, set: ruleset.NewSet(p.lastSet)}
		s.unit = p.units.Watch(s)
		p.scopes[name] = s
		e.switches = p.switchesOf(s)
	} else if !e.rescoped {
		e.switches = s.switches
	}
	next := d.apply(e, s.set)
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
