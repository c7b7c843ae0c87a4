package connlog

import (
	"maps"
	"net/netip"
	"slices"
	"sync"

	"kvnet/internal/pause"
)

// How many connections are kept of each port. The verdicts have separate limits, so that a scan displaces nothing of an audit.
const (
	maxDenied  = 10
	maxAudited = 100
	MaxRecent  = maxDenied + maxAudited
)

// PortID tells a port from earlier ones with its MAC.
type PortID struct {
	MAC     string `json:"mac"`
	Created int64  `json:"created"`
}

// Recent holds the latest distinct connections of each port. It is safe for concurrent use, and nil reads as empty.
type Recent struct {
	changed chan struct{}

	mu     sync.Mutex
	ports  map[PortID][]Connection // the slices are immutable
	unread map[PortID]bool
}

// NewRecent makes an empty Recent.
func NewRecent() *Recent {
	return &Recent{changed: make(chan struct{}, 1), ports: map[PortID][]Connection{}, unread: map[PortID]bool{}}
}

// Add merges connections into those of a port. Adding them again changes nothing.
func (r *Recent) Add(port PortID, connections ...Connection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := slices.Clone(r.ports[port])
	for _, c := range connections {
		if !wasFolded(r.ports[port], c) {
			kept = insert(kept, c)
		}
	}
	kept = dropOldest(kept, Deny, maxDenied)
	kept = limitAudited(kept)
	if !slices.Equal(kept, r.ports[port]) {
		r.ports[port] = kept
		r.unread[port] = true
		pause.Wake(r.changed)
	}
}

// insert merges a connection into a list that has the newest first.
func insert(list []Connection, c Connection) []Connection {
	if i := slices.IndexFunc(list, c.sameService); i >= 0 {
		if !c.Time.After(list[i].Time) {
			list[i].addPeers(c)
			return list
		}
		c.addPeers(list[i])
		list = slices.Delete(list, i, i+1)
	}
	at := 0
	for at < len(list) && !c.Time.After(list[at].Time) {
		at++
	}
	return slices.Insert(list, at, c)
}

func (c *Connection) sameService(o Connection) bool {
	return c.Port == o.Port && c.Protocol == o.Protocol && c.Direction == o.Direction && c.Peer.Is4() == o.Peer.Is4() &&
		c.Verdict == o.Verdict && c.Group == o.Group && c.Policy == o.Policy
}

func (c *Connection) addPeers(o Connection) {
	if c.Peer == o.Peer && c.Peers == o.Peers {
		return
	}
	hosts := []netip.Prefix{netip.PrefixFrom(c.Peer, c.Peer.BitLen()), netip.PrefixFrom(o.Peer, o.Peer.BitLen())}
	c.Peers = cover(slices.Concat(hosts, c.Peers.Prefixes(), o.Peers.Prefixes()))
}

func dropOldest(list []Connection, v Verdict, limit int) []Connection {
	for i := len(list) - 1; count(list, v) > limit; i-- {
		if list[i].Verdict == v {
			list = slices.Delete(list, i, i+1)
		}
	}
	return list
}

func count(list []Connection, v Verdict) (n int) {
	for i := range list {
		if list[i].Verdict == v {
			n++
		}
	}
	return n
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
			delete(r.unread, port)
		}
	}
}

// TakeChanged returns the ports that have got connections since the last call. It serves one reader.
func (r *Recent) TakeChanged() []PortID {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.unread)
	return slices.Collect(maps.Keys(r.unread))
}

// Changed is signalled when TakeChanged may have something.
func (r *Recent) Changed() <-chan struct{} {
	if r == nil {
		return nil
	}
	return r.changed
}
