package plan

import (
	"kvnet/model"
	"kvnet/southbound/reconcile/internal/ruleset"
)

const (
	defaultBlocksPerStep = 2000
	// maxDrafts is how often a job starts its draft in steps. Then it finishes in one, or steady changes could keep it from ending.
	maxDrafts = 3
)

// draft is a publication in the making. It indexes the results of a job in steps, and has no effect until it is published.
type draft struct {
	tasks     []*task
	collected int // of the tasks
	edits     map[destination]*edit
	unindexed []*edit
	void      bool // a task has another result by now, or is published

	Publication
	sets      map[model.DPID][]*ruleset.Set
	newScopes []*unit
}

// edit is what a job changes in a set.
type edit struct {
	destination
	removed, added []*ruleset.Block
	kind           model.Kind // of a unit that adds blocks
	rescoped       *scope     // whose switches were computed
	switches       []model.DPID

	base, next *ruleset.Set // base is nil for a new scope
	shrinks    bool
}

func newDraft(j *job) *draft {
	d := &draft{edits: map[destination]*edit{}, sets: map[model.DPID][]*ruleset.Set{}}
	for t := range j.tasks {
		if t.ready { // else another job has published it
			t.leaveDraft()
			t.draft = d
			d.tasks = append(d.tasks, t)
		}
	}
	return d
}

// leaveDraft makes the task's draft void, unless the task changes nothing. That is usual for the nodes that jobs share.
func (t *task) leaveDraft() {
	if _, isScope := t.unit.Part.(*scope); t.draft != nil && (isScope || t.output != t.unit.Data) {
		t.draft.void = true
	}
	t.draft = nil
}

// advanceDraft takes a step for a job whose tasks are computed, and reports whether its draft is complete.
func (p *Planner) advanceDraft(j *job) bool {
	if j.draft == nil || j.draft.void {
		if j.frozen == nil { // a frozen job shares no task with one that can run
			if p.coordinate(j) {
				return false
			}
			p.postponeDepartures(j)
		}
		j.draft = newDraft(j)
		j.drafts++
	}
	d := j.draft
	for blocks := 0; blocks < p.blocksPerStep || j.drafts > maxDrafts; {
		switch {
		case d.collected < len(d.tasks):
			if t := d.tasks[d.collected]; t.draft == d {
				blocks += d.collect(t, p.kindOf(t.unit))
			}
			d.collected++
		case len(d.unindexed) > 0:
			blocks += p.index(d.unindexed[0])
			d.unindexed = d.unindexed[1:]
		default:
			return true
		}
	}
	return false
}

func (d *draft) edit(of destination) *edit {
	e := d.edits[of]
	if e == nil {
		e = &edit{destination: of}
		d.edits[of] = e
		d.unindexed = append(d.unindexed, e)
	}
	return e
}

func (d *draft) collect(t *task, kind model.Kind) (blocks int) {
	if s, ok := t.unit.Part.(*scope); ok && !t.unit.Gone() {
		e := d.edit(destination{scope: s.name})
		e.rescoped = s
		e.switches = t.switches
	}
	for _, x := range t.removed {
		e := d.edit(x.destination)
		e.removed = append(e.removed, x.block)
	}
	for _, x := range t.added {
		e := d.edit(x.destination)
		e.kind = kind
		e.added = append(e.added, x.block)
	}
	return len(t.removed) + len(t.added)
}

// index applies an edit to the set as it is now, unless that is done.
func (p *Planner) index(e *edit) (blocks int) {
	var base *ruleset.Set
	if e.scope == nil {
		base = p.versions[e.dpid].Own()
	} else if s := p.scopes[e.scope]; s != nil {
		base = s.set
	}
	if e.next != nil && e.base == base {
		return 0
	}
	e.base = base
	e.next = base
	if base == nil {
		p.lastSet++
		e.next = ruleset.NewSet(p.lastSet)
	}
	if blocks = len(e.removed) + len(e.added); blocks > 0 {
		e.next, e.shrinks = e.next.Edit(e.removed, e.added)
	}
	return blocks
}
