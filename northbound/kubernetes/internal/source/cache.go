package source

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/internal/pause"
)

// Cache has the objects of a cluster. It is safe for concurrent use.
type Cache struct {
	current atomic.Pointer[Snapshot]

	mu            sync.Mutex // orders the writes
	subscriptions map[*Subscription]bool
}

// NewCache returns a cache in which no kind is listed.
func NewCache() *Cache {
	tables := map[*Kind]table{joinedVMs: newTable()}
	for _, k := range Kinds {
		tables[k] = newTable()
	}
	c := &Cache{subscriptions: map[*Subscription]bool{}}
	c.current.Store(&Snapshot{tables: tables})
	return c
}

// Snapshot returns the present objects.
func (c *Cache) Snapshot() Snapshot { return *c.current.Load() }

// Put adds or replaces an object, which must not be modified afterwards.
func (c *Cache) Put(o *Object) { c.edit(o.Kind, func(d *draft) { d.put(o) }) }

// Delete removes the object with the kind and path of o.
func (c *Cache) Delete(o *Object) { c.edit(o.Kind, func(d *draft) { d.set(o.Path(), nil) }) }

// PutList replaces all objects of a kind in one step, and marks it as listed.
func (c *Cache) PutList(k *Kind, objects []*Object) {
	c.edit(k, func(d *draft) {
		present := make(map[string]bool, len(objects))
		for _, o := range objects {
			present[o.Path()] = true
			d.put(o)
		}
		for _, path := range slices.Collect(d.tables[k].objects.Keys()) {
			if !present[path] {
				d.set(path, nil)
			}
		}
	})
	c.SetListed(k, true)
}

// draft is the next snapshot, while the objects of one kind are edited.
type draft struct {
	cache   *Cache
	kind    *Kind
	tables  map[*Kind]table
	changed []entry
}

func (c *Cache) edit(k *Kind, f func(*draft)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := draft{cache: c, kind: k, tables: maps.Clone(c.Snapshot().tables)}
	d.tables[k] = d.tables[k].clone()
	d.tables[joinedVMs] = d.tables[joinedVMs].clone()
	f(&d)
	c.publish(d.tables, d.changed...)
}

func (d *draft) put(o *Object) {
	path := o.Path()
	previous := d.tables[d.kind].at(path)
	now := time.Now()
	o.startGrace(previous, now)
	if o.excuseInterfaces(previous, now) {
		c := d.cache // the timer must not keep the draft's tables
		time.AfterFunc(o.VM.Grace.until.Sub(now), func() { c.endExcuses(o) })
	}
	d.set(path, o)
}

// set replaces the object with a path, or removes it for nil.
func (d *draft) set(path string, o *Object) {
	d.tables[d.kind].setIndexed(path, o)
	d.changed = append(d.changed, entry{d.kind, path})
	if d.kind == Machines || d.kind == Instances {
		d.tables[joinedVMs].set(path, join(d.tables[Machines].at(path), d.tables[Instances].at(path)))
		d.changed = append(d.changed, entry{joinedVMs, path})
	}
	if d.kind == Pods {
		d.tables[joinedVMs].set(path, o)
		d.changed = append(d.changed, entry{joinedVMs, path})
	}
}

// SetListed says whether the first list of a kind has arrived.
func (c *Cache) SetListed(k *Kind, listed bool) {
	c.setListing(k, func(t *table) { t.listed = listed })
}

func (c *Cache) setAbsence(k *Kind, why absence) {
	c.setListing(k, func(t *table) { t.absence = why })
}

func (c *Cache) setListing(k *Kind, set func(*table)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	tables := maps.Clone(c.Snapshot().tables)
	t := tables[k]
	set(&t)
	if t != tables[k] {
		tables[k] = t
		c.publish(tables, entry{kind: k})
	}
}

// publish is called with c.mu held.
func (c *Cache) publish(tables map[*Kind]table, changed ...entry) {
	c.current.Store(&Snapshot{tables: tables})
	for s := range c.subscriptions {
		s.add(changed...)
	}
}

// entry names an object, or without a path the listing of a kind.
type entry struct {
	kind *Kind
	path string
}

// Subscription delivers changes to one reader. Those of one object are merged until they are taken.
type Subscription struct {
	cache  *Cache
	signal chan struct{}
	// The cache's mutex guards the rest.
	taken     Snapshot
	pending   []entry
	isPending map[entry]bool
}

// Subscribe starts a subscription, whose first changes create the objects that exist.
func (c *Cache) Subscribe() *Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &Subscription{cache: c, signal: make(chan struct{}, 1), taken: NewCache().Snapshot()}
	for _, k := range Kinds {
		for path := range c.Snapshot().tables[k].objects.Keys() {
			s.add(entry{k, path})
		}
	}
	c.subscriptions[s] = true
	return s
}

// Close ends the subscription.
func (s *Subscription) Close() {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	delete(s.cache.subscriptions, s)
}

func (s *Subscription) add(changed ...entry) {
	if s.isPending == nil {
		s.isPending = map[entry]bool{}
	}
	for _, e := range changed {
		if !s.isPending[e] {
			s.isPending[e] = true
			s.pending = append(s.pending, e)
		}
	}
	pause.Wake(s.signal)
}

// C is signalled when Take may have something.
func (s *Subscription) C() <-chan struct{} { return s.signal }

// Take returns the changes since the last call, and the snapshot after them.
func (s *Subscription) Take() (now Snapshot, changes []Change) {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	now = s.cache.Snapshot()
	for _, e := range s.pending {
		c := Change{Kind: e.kind, Old: s.taken.tables[e.kind].at(e.path), New: now.tables[e.kind].at(e.path)}
		if c.Old != c.New || e.path == "" {
			changes = append(changes, c)
		}
	}
	s.taken = now
	s.pending = nil
	s.isPending = nil
	return now, changes
}
