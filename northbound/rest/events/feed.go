package events

import (
	"context"
	"log/slog"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// Feed holds the last events for the streams, all of which read from the same
// place: a stream that is slow costs no memory of its own and holds nobody up.
//
// Events of all objects that were changed together are one batch, whose revision
// is that of the snapshot after them. Usually that is one revision of the store.
// If the feed itself is late, changes of one object are merged
// (state.Subscription), and a batch spans several revisions: whoever applies it as
// a whole has the state at its revision in any case.
type Feed struct {
	db      *state.DB
	changed func([]model.Change)
	log     *slog.Logger
	made    *prometheus.CounterVec // events by name
	limits  Limits

	begun chan struct{} // closed when the feed knows what is stored
	done  chan struct{} // closed when the feed has ended

	mu      sync.Mutex
	batches []*batch
	first   uint64 // the place of batches[0] among all batches ever
	size    int
	// bySubject has the events of each object, the oldest first.
	bySubject map[subject][]held
	// revision is the one that the feed has reached. Batches after floor are
	// held without a gap.
	revision, floor int64
	wake            chan struct{} // closed and replaced when there is a batch
	// authors has the latest writes through this server, by revision modulo its length.
	authors [maxBatches]author
}

type author struct {
	revision int64
	account  string
}

// Attribute records the account that has written a revision.
func (f *Feed) Attribute(revision int64, account string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.authors[revision%maxBatches] = author{revision, account}
}

// batch is what changed together.
type batch struct {
	revision int64
	time     time.Time
	events   []event
	size     int
}

// event is one event as it is sent, without its id.
type event struct {
	name  string
	data  []byte
	about subject
	// written is the revision of the write that caused it, or 0 for a change of status and if it is not known.
	written int64
	// namespace is the one that the object had then.
	namespace string
}

// subject is the object that an event is about.
type subject struct {
	kind model.Kind
	key  string
}

// NewFeed returns a feed of db. It passes all changes to changed, and counts events by name in made.
func NewFeed(db *state.DB, changed func([]model.Change), l Limits, made *prometheus.CounterVec, log *slog.Logger) *Feed {
	return &Feed{
		db: db, changed: changed, log: log, made: made, limits: l.WithDefaults(),
		begun: make(chan struct{}), done: make(chan struct{}), wake: make(chan struct{}), bySubject: map[subject][]held{},
	}
}

// Await waits until the feed knows what is stored. It returns false if ctx or the feed ends first.
func (f *Feed) Await(ctx context.Context) bool {
	select {
	case <-f.begun:
		return true
	case <-f.done:
	case <-ctx.Done():
	}
	return false
}

// Run fills the feed until ctx ends.
func (f *Feed) Run(ctx context.Context) {
	defer close(f.done)
	sub, prev := f.db.Subscribe()
	defer sub.Close()
	for !prev.Complete() {
		next, _, err := sub.Next(ctx)
		if err != nil {
			return
		}
		prev = next
	}
	f.revision, f.floor = prev.Revision(), prev.Revision()
	derived := trackDerived(prev)
	close(f.begun)
	for {
		next, changes, err := sub.Next(ctx)
		if err != nil {
			return
		}
		f.changed(changes)
		changes = slices.Concat(changes, derived.update(next, changes))
		if events := describe(f.log, prev, next, changes); len(events) > 0 || next.Revision() != prev.Revision() {
			f.add(next.Revision(), events)
		}
		prev = next
	}
}

// add takes in the events up to a revision.
func (f *Feed) add(revision int64, events []event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if revision < f.revision || revision == f.revision && len(events) > 0 {
		// The store was put back to an earlier state. Its revisions up to the
		// one that was reached before are ambiguous now.
		f.log.Info("the store was rolled back; event clients must list again", "revision", revision, "was", f.revision)
		f.drop(len(f.batches))
		clear(f.authors[:])
		f.floor = max(f.floor, f.revision)
		events = []event{resync(revision, "the store was rolled back")}
	}
	f.revision = revision
	if len(events) == 0 {
		return
	}
	b := &batch{revision: revision, time: time.Now(), events: events}
	for i, e := range events {
		f.made.WithLabelValues(e.name).Inc()
		if i == 0 || &e.data[0] != &events[i-1].data[0] {
			b.size += len(e.data)
		}
	}
	f.batches, f.size = append(f.batches, b), f.size+b.size
	f.index(b)
	// The newest stays, however large: nobody could have read it yet.
	drop := 0
	for size := f.size; drop < len(f.batches)-1 && (size > f.limits.Keep || len(f.batches)-drop > maxBatches); drop++ {
		size -= f.batches[drop].size
	}
	f.drop(drop)
	close(f.wake)
	f.wake = make(chan struct{})
}

// maxBatches bounds the number of batches that are held; events are small.
const maxBatches = 16384

// drop forgets the n oldest batches; called with f.mu held.
func (f *Feed) drop(n int) {
	for i, b := range f.batches[:n] {
		f.unindex(b)
		f.size -= b.size
		f.floor = max(f.floor, b.revision)
		f.batches[i] = nil
	}
	f.batches, f.first = f.batches[n:], f.first+uint64(n)
}

// join returns the place of the first batch after a revision and the revision of
// the place. If not all batches since are held, ok is false and the place is that
// of what comes next.
func (f *Feed) join(since int64) (place uint64, revision int64, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if since < f.floor || since > f.revision {
		return f.first + uint64(len(f.batches)), f.revision, false
	}
	i := sort.Search(len(f.batches), func(i int) bool { return f.batches[i].revision > since })
	return f.first + uint64(i), since, true
}

// end is the place of what comes next, and its revision.
func (f *Feed) end() (place uint64, revision int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.first + uint64(len(f.batches)), f.revision
}

// at returns the batch at a place; nil if it is not there yet, which closes wake
// then. It is lost if it was there and isn't held any more.
func (f *Feed) at(place uint64) (b *batch, wake <-chan struct{}, lost bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case place < f.first:
		return nil, nil, true
	case place-f.first < uint64(len(f.batches)):
		return f.batches[place-f.first], nil, false
	}
	return nil, f.wake, false
}

// resync is the event that says that a client has to list everything again: events
// before the revision are missing.
func resync(revision int64, reason string) event {
	data, err := api.Marshal(struct {
		Revision int64  `json:"revision"`
		Reason   string `json:"reason"`
	}{revision, reason})
	if err != nil {
		data = []byte("{}") // two plain fields can't fail
	}
	return event{name: "RESYNC", data: data}
}
