package dns

import (
	"kvnet/handlers/dns/localdns"
	"kvnet/internal/pause"
)

// Subscription follows the names that one node needs. It keeps no queue, only the keys of the records that have changed.
type Subscription struct {
	feed    *Feed
	node    string
	changed chan struct{}

	// Feed.mu guards these.
	taken    map[localdns.ZoneID]*localdns.Zone
	outdated map[recordKey]bool
}

type recordKey struct {
	zone localdns.ZoneID
	key  string
}

// index has the subscriptions for each node, or for each zone.
type index[K comparable] map[K]map[*Subscription]bool

func (x index[K]) add(key K, s *Subscription) {
	if x[key] == nil {
		x[key] = map[*Subscription]bool{}
	}
	x[key][s] = true
}

func (x index[K]) remove(key K, s *Subscription) {
	delete(x[key], s)
	if len(x[key]) == 0 {
		delete(x, key)
	}
}

func (x index[K]) wake(key K) {
	for s := range x[key] {
		pause.Wake(s.changed)
	}
}

// Subscribe returns a subscription, which must be closed.
func (f *Feed) Subscribe(node string) *Subscription {
	s := &Subscription{
		feed: f, node: node, changed: make(chan struct{}, 1),
		taken: map[localdns.ZoneID]*localdns.Zone{}, outdated: map[recordKey]bool{},
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.byNode.add(node, s)
	return s
}

// Close ends the subscription.
func (s *Subscription) Close() {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	s.feed.byNode.remove(s.node, s)
	for id := range s.taken {
		s.feed.byZone.remove(id, s)
	}
}

// Changed is signalled when Take may have something new.
func (s *Subscription) Changed() <-chan struct{} { return s.changed }

// Take returns what has changed since the last call, and the names of all bridges on which the node has to answer. ok is
// false until the feed has loaded the state.
func (s *Subscription) Take() (u localdns.Update, bridges []string, ok bool) {
	f := s.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.loaded {
		return u, nil, false
	}
	view := f.nodes[s.node]
	wanted := map[localdns.ZoneID]*localdns.Zone{}
	for _, id := range view.zones {
		wanted[id] = f.names.Zone(id)
		if wanted[id] != s.taken[id] {
			f.names.Copy(&u, id)
		}
		f.byZone.add(id, s)
	}
	for id := range s.taken {
		if _, still := wanted[id]; !still {
			u.SetZone(id, nil)
			f.byZone.remove(id, s)
		}
	}
	for k := range s.outdated {
		if wanted[k.zone] != nil {
			u.SetRecord(k.zone, k.key, f.names.Record(k.zone, k.key))
		}
	}
	s.taken = wanted
	clear(s.outdated)
	for _, sw := range view.switches {
		bridges = append(bridges, sw.Name)
	}
	return u, bridges, true
}
