package connlog

import (
	"maps"
	"slices"
	"sync"

	"kvnet/internal/pause"
)

// MaxRecent is how many connections are kept of each port.
const MaxRecent = 10

// PortID tells a port from earlier ones with its MAC.
type PortID struct {
	MAC     string `json:"mac"`
	Created int64  `json:"created"`
}

// Recent holds the latest distinct connections of each port. It is safe for concurrent use, and nil reads as empty.
type Recent struct {
	changed chan struct{}

	mu    sync.Mutex
	ports map[PortID][]Connection // the slices are immutable
}

// NewRecent makes an empty Recent.
func NewRecent() *Recent {
	return &Recent{changed: make(chan struct{}, 1), ports: map[PortID][]Connection{}}
}

// Add merges connections into those of a port. Adding them again changes nothing.
func (r *Recent) Add(port PortID, connections ...Connection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := slices.Concat(r.ports[port], connections)
	slices.SortStableFunc(all, func(a, b Connection) int { return b.Time.Compare(a.Time) })
	kept := make([]Connection, 0, min(len(all), MaxRecent))
	for _, c := range all {
		if len(kept) < MaxRecent && !slices.ContainsFunc(kept, c.sameAs) {
			kept = append(kept, c)
		}
	}
	if !slices.Equal(kept, r.ports[port]) {
		r.ports[port] = kept
		pause.Wake(r.changed)
	}
}

func (c Connection) sameAs(o Connection) bool {
	o.Time = c.Time
	o.PeerName = c.PeerName
	return c == o
}

// Of returns the connections of a port, newest first. The caller must not modify them.
func (r *Recent) Of(port PortID) []Connection {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ports[port]
}

// All is Of for all ports that have connections.
func (r *Recent) All() map[PortID][]Connection {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.ports)
}

// Keep forgets the ports for which wanted is false.
func (r *Recent) Keep(wanted func(PortID) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for port := range r.ports {
		if !wanted(port) {
			delete(r.ports, port)
			pause.Wake(r.changed)
		}
	}
}

// Changed is signalled after a change. It serves one reader.
func (r *Recent) Changed() <-chan struct{} {
	if r == nil {
		return nil
	}
	return r.changed
}
