package switchsync

import (
	"maps"

	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// diff says what a switch holds: the target, without the additions, and with the removals and strays.
type diff struct {
	target    ruleset.Target
	additions map[uint64]*ruleset.Flow // by cookie
	removals  map[uint64]removal       // by cookie
	// strays are copies of wanted rules in other slots. Deleting them by cookie would delete the originals too.
	strays []*ruleset.Flow
	groups map[uint32]groupChange // those that are not as wanted
	// empty says that the switch has no rule at all. Then additions lists only the stateful flows: see fill.
	empty bool
	// reencoded selects correct rules that the switch reports with other bytes, as after ovs-ofctl has restored them.
	reencoded ruleset.Keys

	wanted     checksum            // of the target's flows
	unresolved map[MissingPort]int // how many rules and groups wait
	conflicts  int                 // claims that lose
	backoffs   map[flow.Owner]backoff
}

// obsolescence says since when something on a switch is unwanted.
type obsolescence struct {
	lastWanted uint64 // the number of a version; 0: of none
	wave       uint64 // that must be over before it is deleted
}

type removal struct {
	*ruleset.Flow
	obsolescence
}

type groupChange struct {
	installed, wanted *flow.Group // with port numbers; nil: none
	owner             flow.Owner  // of the wanted one, or else of the installed one
	obsolescence
}

// MissingPort is a port that the switch lacks, and an owner who needs it.
type MissingPort struct {
	Owner flow.Owner
	Name  string
}

// put and remove keep an empty map nil, because a map never gives back the room of its largest size.
func put[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}

func remove[K comparable, V any](m *map[K]V, k K) {
	if delete(*m, k); len(*m) == 0 {
		*m = nil
	}
}

func (d *diff) clone() diff {
	c := *d
	c.additions = maps.Clone(d.additions)
	c.removals = maps.Clone(d.removals)
	c.groups = maps.Clone(d.groups)
	c.unresolved = maps.Clone(d.unresolved)
	c.backoffs = maps.Clone(d.backoffs)
	return c
}

// settled returns the difference of a switch that has exactly the target.
func (d *diff) settled() diff {
	return diff{target: d.target, wanted: d.wanted, unresolved: d.unresolved, conflicts: d.conflicts, backoffs: d.backoffs}
}

// installed reports whether the switch has a flow of the target.
func (d *diff) installed(f *ruleset.Flow) bool {
	return f.Missing == "" && !d.empty && d.additions[f.Cookie] == nil
}

// unlisted yields the flows that an empty switch lacks besides the additions. Each overwrites the one before.
func (d *diff) unlisted(yield func(*ruleset.Flow) bool) {
	if !d.empty {
		return
	}
	for f := range d.target.Flows(ruleset.AllKeys) {
		if f.Missing == "" && !f.Stateful && !yield(f) {
			return
		}
	}
}

// lacking yields all flows that are still to be added.
func (d *diff) lacking(yield func(*ruleset.Flow) bool) {
	for _, f := range d.additions {
		if !yield(f) {
			return
		}
	}
	d.unlisted(yield)
}

// advance moves to another target, and returns the flows of the changed keys before and after.
// Equal cookies mean equal rules, so a rule stays installed whichever claim or port name it comes from.
func (d *diff) advance(c ruleset.Change, wave uint64) (former, next []*ruleset.Flow) {
	since := obsolescence{lastWanted: d.target.Number, wave: wave}
	for f := range d.target.Flows(c.Keys) {
		f = f.Clone()
		former = append(former, f)
		d.countFlow(f, -1)
		if d.installed(f) {
			put(&d.removals, f.Cookie, removal{f, since})
		} else {
			remove(&d.additions, f.Cookie)
		}
	}
	for f := range c.To.Flows(c.Keys) {
		f = f.Clone()
		next = append(next, f)
		d.countFlow(f, 1)
		if _, installed := d.removals[f.Cookie]; installed {
			remove(&d.removals, f.Cookie)
		} else if f.Missing == "" && (f.Stateful || !d.empty) {
			put(&d.additions, f.Cookie, f)
		}
	}
	for _, id := range c.Groups {
		d.countGroup(d.target.Group(id), -1)
		d.countGroup(c.To.Group(id), 1)
		g, differs := d.groups[id]
		if !differs {
			g.installed, g.owner = wantedGroup(d.target, id)
			g.lastWanted = since.lastWanted
		}
		g.wave = wave
		d.setGroup(c.To, id, g)
	}
	d.target = c.To
	return former, next
}

// wantedGroup returns a group with port numbers, or nil if it is unwanted or waits for a port.
func wantedGroup(t ruleset.Target, id uint32) (*flow.Group, flow.Owner) {
	claims := t.Group(id)
	if len(claims) == 0 || claims[0].Missing != "" {
		return nil, ""
	}
	return new(t.Ports.Group(claims[0].Group)), claims[0].Owner
}

// setGroup records a group if what is installed differs from a target.
func (d *diff) setGroup(t ruleset.Target, id uint32, g groupChange) {
	var owner flow.Owner
	if g.wanted, owner = wantedGroup(t, id); g.wanted != nil {
		g.owner = owner
	}
	if g.wanted == g.installed || g.wanted != nil && g.installed != nil && g.wanted.Equal(*g.installed) {
		remove(&d.groups, id)
	} else {
		put(&d.groups, id, g)
	}
}

// countFlow adds a wanted flow to the totals, or takes it out with -1.
func (d *diff) countFlow(f *ruleset.Flow, n int) {
	if f.Missing == "" {
		d.wanted += checksum(n) * checksumOf(f)
	}
	for range f.Losers {
		d.conflicts += n
	}
	d.countClaim(MissingPort{f.Rule().Owner(), f.Missing}, n)
}

func (d *diff) countGroup(claims []ruleset.GroupClaim, n int) {
	if len(claims) > 0 {
		d.conflicts += n * groupConflicts(claims)
		d.countClaim(MissingPort{claims[0].Owner, claims[0].Missing}, n)
	}
}

func (d *diff) countClaim(m MissingPort, n int) {
	remove(&d.backoffs, m.Owner) // an owner that has changed is tried at once
	if m.Name == "" {
		return
	}
	if put(&d.unresolved, m, d.unresolved[m]+n); d.unresolved[m] == 0 {
		remove(&d.unresolved, m)
	}
}

func groupConflicts(claims []ruleset.GroupClaim) (n int) {
	for i, c := range claims {
		if i > 0 && !c.Equal(claims[0].Group) {
			n++
		}
	}
	return n
}
