// Package follow records what a function reads of Kubernetes and the store, and queues it again when that changes.
package follow

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

// Subject is something for which a function runs.
type Subject interface {
	comparable
	// Tenant is its namespace, or its kind if it has none.
	Tenant() string
}

// Config says which subjects exist. What they depend on follows from their reads.
type Config[S Subject] struct {
	// OfObject returns the subjects that exist because of an object of Kubernetes.
	OfObject func(source.Snapshot, *source.Object) []S
	// OfStored does the same for an object that clients write. It may be nil.
	OfStored func(model.Object) []S
	// Queue gets each subject that is new, or whose reads have changed. It must lead to a run.
	Queue func(S)
}

// Tracker is safe for concurrent use. It runs one function at a time, so those must do no I/O.
type Tracker[S Subject] struct {
	config  Config[S]
	inputs  *source.Inputs
	objects *source.Subscription
	stored  *state.Subscription

	// turns let only one worker of a tenant wait for mu, so that a busy tenant delays others by one run. Tenants may share one.
	turns [64]sync.Mutex

	mu       sync.Mutex
	input    source.Input
	follower *state.Follower[registration]
	units    map[S]*unit
	created  int
	filters  map[source.Read]map[*unit][]filter
	// unseen are the subjects of what was stored at the start.
	unseen []S

	touching sync.Mutex
	touched  map[model.Ref]bool
}

type (
	unit   = state.Unit[registration]
	filter = func(source.Change) bool
)

type registration struct {
	number int
	// filtered are the keys of Tracker.filters that have the unit.
	filtered []source.Read
}

// New returns a Tracker, whose first Advance queues the subjects of all that exists.
func New[S Subject](inputs *source.Inputs, c Config[S]) *Tracker[S] {
	t := &Tracker[S]{
		config: c, inputs: inputs, objects: inputs.Cache.Subscribe(), follower: state.NewFollower[registration]().WithAllFields(),
		units: map[S]*unit{}, filters: map[source.Read]map[*unit][]filter{}, touched: map[model.Ref]bool{},
	}
	t.stored, t.input.DB = inputs.DB.Subscribe()
	for _, kind := range model.WantedKinds {
		for o := range t.input.DB.Objects(kind) {
			t.unseen = append(t.unseen, t.ofStored(o)...)
		}
	}
	return t
}

// Close ends the subscriptions.
func (t *Tracker[S]) Close() {
	t.objects.Close()
	t.stored.Close()
}

// Len counts the subjects that are followed.
func (t *Tracker[S]) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.units)
}

// Touch makes the next Advance queue the subjects that have called state.View.ReadInput with a name. It waits for no run.
func (t *Tracker[S]) Touch(name model.Ref) {
	t.touching.Lock()
	defer t.touching.Unlock()
	t.touched[name] = true
}

// Advance moves on to the latest input, and queues the subjects that the changes concern.
func (t *Tracker[S]) Advance() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.advance() {
		t.config.Queue(s)
	}
}

// Run calls f with the input of the last Advance, and records what it reads. If f reports that the subject no longer
// exists, it is forgotten. f must not keep its argument: the result is the same input for later use.
func (t *Tracker[S]) Run(s S, f func(source.Input) (exists bool)) source.Input {
	defer t.lockFor(s)()
	return t.run(s, f)
}

// RunLatest is Advance and Run in one step.
func (t *Tracker[S]) RunLatest(s S, f func(source.Input) (exists bool)) source.Input {
	defer t.lockFor(s)()
	for _, other := range t.advance() {
		if other != s {
			t.config.Queue(other)
		}
	}
	return t.run(s, f)
}

func (t *Tracker[S]) lockFor(s S) (unlock func()) {
	turn := &t.turns[crc32.ChecksumIEEE([]byte(s.Tenant()))%uint32(len(t.turns))]
	turn.Lock()
	t.mu.Lock()
	return func() {
		t.mu.Unlock()
		turn.Unlock()
	}
}

func (t *Tracker[S]) run(s S, f func(source.Input) bool) source.Input {
	u := t.units[s]
	if u == nil {
		t.created++
		u = t.follower.Watch(s)
		u.Data.number = t.created
		t.units[s] = u
	}
	t.dropFilters(u)
	t.input.Now = time.Now()
	var exists bool
	t.follower.Run(u, func(db state.View) {
		in := t.input
		in.DB.View = db
		in.Snapshot = in.Recording(recorder{db, u, t.filters})
		exists = f(in)
	})
	if !exists {
		t.dropFilters(u)
		t.follower.Unwatch(u)
		delete(t.units, s)
	}
	return t.input
}

// advance returns the subjects to queue. Those of the changed objects come first, because the others read their results.
func (t *Tracker[S]) advance() []S {
	t.takeTouched()
	t.input.Settings = t.inputs.Settings
	ofObjects, concerned := t.takeObjects()
	ofStored, stale := t.takeStored()
	own := slices.Concat(t.unseen, ofObjects, ofStored)
	t.unseen = nil

	due := slices.Concat(concerned, stale)
	slices.SortFunc(due, compareAge)
	own = slices.DeleteFunc(own, func(s S) bool {
		u := t.units[s]
		if u == nil {
			return false
		}
		_, isDue := slices.BinarySearchFunc(due, u, compareAge)
		return !isDue
	})
	for _, u := range due {
		own = append(own, u.Part.(S))
	}
	return dedup.List(own)
}

func compareAge(a, b *unit) int { return cmp.Compare(a.Data.number, b.Data.number) }

func (t *Tracker[S]) takeTouched() {
	t.touching.Lock()
	defer t.touching.Unlock()
	for name := range t.touched {
		t.follower.InputChanged(name)
	}
	clear(t.touched)
}

// takeObjects returns the subjects of the changed objects, and the units whose filters they pass.
func (t *Tracker[S]) takeObjects() (own []S, concerned []*unit) {
	var changes []source.Change
	t.input.Snapshot, changes = t.objects.Take()
	for _, c := range changes {
		reads, matters := c.Reads()
		for _, r := range reads {
			t.follower.InputChanged(inputOf(r))
			for u, filters := range t.filters[r] {
				if slices.ContainsFunc(filters, func(concerns filter) bool { return concerns(c) }) {
					concerned = append(concerned, u)
					t.dropFilters(u) // until it runs, no further change need be tested
				}
			}
		}
		if matters {
			for _, o := range c.Versions() {
				own = append(own, t.config.OfObject(t.input.Snapshot, o)...)
			}
		}
	}
	return own, concerned
}

// takeStored returns the subjects of the changed objects, and all units whose reads have changed.
func (t *Tracker[S]) takeStored() (own []S, stale []*unit) {
	var changes []model.Change
	t.input.DB, changes = t.stored.Take()
	for _, c := range changes {
		if c.New != nil && slices.Contains(model.WantedKinds, c.Kind) {
			own = append(own, t.ofStored(c.New)...)
		}
	}
	return own, t.follower.Update(t.input.DB.View, changes)
}

func (t *Tracker[S]) ofStored(o model.Object) []S {
	if t.config.OfStored == nil {
		return nil
	}
	return t.config.OfStored(o)
}

func (t *Tracker[S]) dropFilters(u *unit) {
	for _, r := range u.Data.filtered {
		delete(t.filters[r], u)
		if len(t.filters[r]) == 0 {
			delete(t.filters, r)
		}
	}
	u.Data.filtered = nil
}

// recorder implements source.Recorder for one run.
type recorder struct {
	db      state.View
	unit    *unit
	filters map[source.Read]map[*unit][]filter
}

func inputOf(r source.Read) model.Ref { return model.Ref{Kind: "Kubernetes", Key: string(r)} }

func (r recorder) Record(read source.Read) { r.db.ReadInput(inputOf(read)) }

func (r recorder) RecordIf(read source.Read, concerns filter) {
	if r.filters[read] == nil {
		r.filters[read] = map[*unit][]filter{}
	}
	r.filters[read][r.unit] = append(r.filters[read][r.unit], concerns)
	r.unit.Data.filtered = append(r.unit.Data.filtered, read)
}
