package evpn

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
)

// A session has all its peer's routes this long after End-of-RIB, or after its start without one. A route reflector that has
// restarted sends End-of-RIB before it has all routes.
const (
	settleTime      = 10 * time.Second
	endOfRIBTimeout = 30 * time.Second
)

// Offer is what a received route says about one destination. A VTEP is its own next hop.
type Offer struct {
	To      model.EVPNDestination
	NextHop netip.Addr
	// RouteTargets are separated by spaces, so that offers can be compared.
	RouteTargets string
	// Address belongs to a MAC, and may be invalid.
	Address   netip.Addr
	RouterMAC model.MAC
	Sequence  uint32
	// Static says that a MAC does not move.
	Static       bool
	ASPathLength int
	MED          uint32

	// These are set by the session.
	asn uint32
	// unlisted says that NextHop is outside the peer's vteps.
	unlisted bool
	// routed says that a VTEP has announced a prefix, and flood that it has asked for broadcasts.
	routed, flood bool
}

// withVTEP returns the offers that follow from a received one: itself, and that its VTEP takes part in the VNI.
func (o Offer) withVTEP(from Peer) []Offer {
	o.asn, o.unlisted, o.routed = from.ASN, !from.hasVTEP(o.NextHop), o.To.Prefix.IsValid()
	vtep := Offer{
		To: model.EVPNDestination{VNI: o.To.VNI, VTEP: o.NextHop}, NextHop: o.NextHop, RouteTargets: o.RouteTargets,
		asn: o.asn, unlisted: o.unlisted, routed: o.routed, flood: o.To.VTEP.IsValid(),
	}
	if vtep.flood {
		return []Offer{vtep}
	}
	return []Offer{o, vtep}
}

// Table has the routes of a server's sessions.
type Table struct {
	peers []Peer
	wake  chan struct{}

	mu       sync.Mutex
	sessions map[*Session]bool
	// offers counts the routes that make each offer, because thousands may say the same of one VTEP.
	offers map[model.EVPNDestination]map[Offer]int
	// changed is nil unless a Learner runs.
	changed map[model.EVPNDestination]bool
	// completed says that a session has got all routes since the Learner last asked.
	completed bool
}

// NewTable returns the table for a server's peers.
func NewTable(peers []Peer) *Table {
	return &Table{peers: peers, wake: make(chan struct{}, 1), sessions: map[*Session]bool{}, offers: map[model.EVPNDestination]map[Offer]int{}}
}

// Session has the routes of one established BGP session. The table's lock guards it.
type Session struct {
	table *Table
	peer  Peer
	// routes are by NLRI. That of a malformed route has no offers.
	routes    map[string][]Offer
	malformed int
	// complete says that a route which the session lacks is withdrawn.
	complete bool
	timer    *time.Timer
}

// Open adds a session. The caller closes it.
func (t *Table) Open(p Peer) *Session {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := &Session{table: t, peer: p, routes: map[string][]Offer{}}
	s.timer = time.AfterFunc(endOfRIBTimeout, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		s.complete, t.completed = true, true
		pause.Wake(t.wake)
	})
	t.sessions[s] = true
	return s
}

// EndOfRIB says that the peer has sent that marker.
func (s *Session) EndOfRIB() { s.timer.Reset(settleTime) }

// Close removes the session and its routes. The stored ones stay.
func (s *Session) Close() {
	s.timer.Stop()
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	delete(s.table.sessions, s)
	for nlri := range s.routes {
		s.remove(nlri)
	}
}

// Set replaces a route. One without offers in the peer's VNIs is withdrawn.
func (s *Session) Set(nlri string, received []Offer) {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.remove(nlri)
	for _, r := range received {
		if !s.peer.HasVNI(r.To.VNI) {
			continue
		}
		for _, o := range r.withVTEP(s.peer) {
			s.routes[nlri] = append(s.routes[nlri], o)
			s.table.count(o, 1)
		}
	}
}

// SetMalformed replaces a route by one that cannot be used.
func (s *Session) SetMalformed(nlri string) {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.remove(nlri)
	s.routes[nlri] = nil
	s.malformed++
}

func (s *Session) remove(nlri string) {
	offers, known := s.routes[nlri]
	if known && offers == nil {
		s.malformed--
	}
	for _, o := range offers {
		s.table.count(o, -1)
	}
	delete(s.routes, nlri)
}

func (t *Table) count(o Offer, change int) {
	counts := t.offers[o.To]
	if counts == nil {
		counts = map[Offer]int{}
		t.offers[o.To] = counts
	}
	before := counts[o]
	if counts[o] += change; counts[o] == 0 {
		delete(counts, o)
	}
	if len(counts) == 0 {
		delete(t.offers, o.To)
	}
	if t.changed != nil && (before == 0 || counts[o] == 0) {
		t.changed[o.To] = true
		pause.Wake(t.wake)
	}
}

// follow makes takeChanges return all destinations, and from then on those that change, until stop is called.
func (t *Table) follow() (stop func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed = map[model.EVPNDestination]bool{}
	for to := range t.offers {
		t.changed[to] = true
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.changed = nil
	}
}

func (t *Table) takeChanges() (changed map[model.EVPNDestination]bool, completed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	changed, completed = t.changed, t.completed
	t.changed, t.completed = map[model.EVPNDestination]bool{}, false
	return changed, completed
}

// lookUp returns the offers for a destination. It also reports whether the stored route, which may be nil, must stay because
// none of the peers that could end it has said all that it has.
func (t *Table) lookUp(to model.EVPNDestination, stored *model.EVPNRoute) (offers []Offer, keep bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	keep = stored.IsRemote() && slices.ContainsFunc(t.peers, func(p Peer) bool { return p.couldEnd(stored) })
	for s := range t.sessions {
		keep = keep && (!s.complete || !s.peer.couldEnd(stored))
	}
	return slices.Collect(maps.Keys(t.offers[to])), keep
}

// IsOffered reports whether a peer announces a remote route to this server now.
func (t *Table) IsOffered(r *model.EVPNRoute) bool {
	offers, _ := t.lookUp(r.To, nil)
	return slices.ContainsFunc(offers, func(o Offer) bool { return o.NextHop == r.NextHop })
}

// Malformed returns how many routes of each peer cannot be used.
func (t *Table) Malformed() map[netip.Addr]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[netip.Addr]int{}
	for s := range t.sessions {
		out[s.peer.Address] += s.malformed
	}
	return out
}
