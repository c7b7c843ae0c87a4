package holddown

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// A restored or rebuilt store does not know who had an identifier last, and an older release ignores hold-downs.
// But hold-downs ensure that all installed rules with an identifier are one owner's. So a single rule that joins it
// with a VM of its claimant proves the claim, for all switches. Other claims are held down until all nodes are read.

// proofTimeout is how long a switch waits for others to be read, before its unproven claims are held down.
const proofTimeout = time.Second

// claim says that an incarnation of a network or router has an identifier in the store.
type claim struct {
	id   netid.ID
	key  string
	life int64
	wire string
}

func claimOf(id netid.ID, o model.Object) claim {
	c := claim{id: id, key: o.Key(), life: o.Revisions().Created}
	if n, ok := o.(*model.Network); ok {
		c.wire = n.PhysicalNetwork
	}
	return c
}

func (c claim) holdDown() *model.HoldDown {
	h := &model.HoldDown{Identifier: c.id.String(), Name: c.key}
	if c.id.Kind == netid.KindSegment {
		h.Segment = c.id.Number
	}
	return h
}

func (c claim) isHeldDown(db state.Snapshot) bool {
	return db.Get(model.KindHoldDown, c.holdDown().Key()) != nil
}

// claimants returns the objects that would get rules with an identifier if it were not held down.
func claimants(db state.Snapshot, id netid.ID) (objects []model.Object) {
	switch id.Kind {
	case netid.KindSegment:
		if n := db.NetworkBySegment(id.Number); n != nil {
			objects = append(objects, n)
		}
	case netid.KindVLAN:
		for n := range db.NetworksByVLAN(uint16(id.Number)) {
			if n.Strict {
				objects = append(objects, n)
			}
		}
	case netid.KindMAC:
		if r, ok := db.HolderOfMAC(id.MAC).(*model.Router); ok && r.MAC == id.MAC {
			objects = append(objects, r)
		}
	}
	return objects
}

// needsProof reports whether another tenant may have had an identifier, because a person chose it or the name that it follows from.
func needsProof(id netid.ID, o model.Object, record *model.HoldDown) bool {
	if r, ok := o.(*model.Router); ok {
		return !r.IsTeams()
	}
	n := o.(*model.Network)
	return id.Number < netid.FirstAllocatedSegment || !n.IsTeams() && n.Created < record.Created
}

// survey is what the installed rules have shown. The syncers share it with the keeper.
type survey struct {
	// disputed says that a hold-down which a proof would end keeps somebody waiting.
	disputed atomic.Bool

	mu       sync.Mutex
	began    int64                 // the revision of the record model.HoldDownSurvey
	searched map[model.DPID]uint64 // in which session
	proven   map[claim]bool
	free     idSet               // all nodes have confirmed that they lack these
	awaited  map[claim]time.Time // since when a switch waits for their proof
}

func (s *survey) reset(began int64) {
	s.began = began
	s.searched = map[model.DPID]uint64{}
	s.proven = map[claim]bool{}
	s.free = idSet{}
	s.awaited = map[claim]time.Time{}
}

// release notes that a wait is over.
func (s *survey) release(w *wait) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.unknownHolder {
		s.free[w.ids[0]] = true
	}
}

// beginSearch reports whether the rules of a session have yet to be searched.
func (s *survey) beginSearch(db state.Snapshot, d model.DPID, session uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if record := db.Survey(); record != nil && record.Modified > s.began {
		s.reset(record.Modified)
	}
	return s.searched[d] != session
}

// search looks for proofs in the rules of a switch, once in a session.
func (s *survey) search(db state.Snapshot, d model.DPID, c *switchsync.Contents) {
	if !s.beginSearch(db, d, c.Session) {
		return
	}
	joined := joinedWithClaims(db, c)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.searched[d] = c.Session
	for _, networks := range []bool{true, false} { // a network's proof may be its router's
		for id, others := range joined {
			if others == nil || id.IsNetwork() != networks {
				continue
			}
			for _, o := range claimants(db, id) {
				if claim := claimOf(id, o); !s.proven[claim] {
					s.proven[claim] = s.identifies(db, others, o)
				}
			}
		}
	}
}

// joinedWithClaims returns what each identifier shares a rule with; nil if it has no claimant.
func joinedWithClaims(db state.Snapshot, c *switchsync.Contents) map[netid.ID]idSet {
	joined := map[netid.ID]idSet{}
	var buffer idList
	for r := range c.Installed {
		ids := buffer.read(r)
		for _, id := range ids {
			others, seen := joined[id]
			if !seen {
				if len(claimants(db, id)) > 0 {
					others = idSet{}
				}
				joined[id] = others
			}
			for i := 0; others != nil && i < len(ids); i++ {
				others[ids[i]] = true
			}
		}
	}
	return joined
}

// identifies reports whether one of some identifiers belongs to a network, or to a network behind a router.
func (s *survey) identifies(db state.Snapshot, ids idSet, o model.Object) bool {
	networks := []string{o.Key()}
	router, isRouter := o.(*model.Router)
	if isRouter {
		networks = router.Internal
	}
	for id := range ids {
		found := false
		switch {
		case id.Kind == netid.KindMAC:
			port := db.Port(id.MAC)
			found = port != nil && slices.Contains(networks, port.NetworkID)
		case id.Kind == netid.KindAddress && !isRouter: // an external network may have no VM
			found = db.RouterBySNAT(o.Key(), id.Prefix.Addr()) != nil
		case id.IsNetwork() && isRouter:
			found = slices.ContainsFunc(claimants(db, id), func(n model.Object) bool {
				return s.proven[claimOf(id, n)] && slices.Contains(networks, n.Key())
			})
		}
		if found {
			return true
		}
	}
	return false
}

// doubtfulHoldDown returns the hold-down against a claim if a proof would end it, or nil.
func (k *Keeper) doubtfulHoldDown(db state.Snapshot, id netid.ID, o model.Object) *model.HoldDown {
	for _, h := range db.HoldDownsAgainst(o) {
		if h.Identifier == id.String() && (h.HolderUnknown() || h.Modified <= k.ledFrom) {
			return h
		}
	}
	return nil
}

// disputes returns the claims that have a doubtful hold-down against them.
func (k *Keeper) disputes(db state.Snapshot) map[claim]*model.HoldDown {
	disputes := map[claim]*model.HoldDown{}
	for record := range db.Objects(model.KindHoldDown) {
		id := netid.Parse(record.(*model.HoldDown).Identifier)
		for _, o := range claimants(db, id) {
			if h := k.doubtfulHoldDown(db, id, o); h != nil {
				disputes[claimOf(id, o)] = h
			}
		}
	}
	return disputes
}

// disproved returns the hold-downs against claims that are proven.
func (p *poll) disproved() (holds []*model.HoldDown) {
	s := &p.survey
	if p.now.Survey() == nil && !s.disputed.Load() {
		return nil
	}
	disputes := p.disputes(p.now)
	s.disputed.Store(len(disputes) > 0 || len(p.disputes(p.plan.DB)) > 0)
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, h := range disputes {
		if s.proven[c] {
			holds = append(holds, h)
		}
	}
	return holds
}

// unproven returns hold-downs for the claims whose proof has not come.
func (p *poll) unproven() (holds []*model.HoldDown) {
	if p.now.Survey() == nil {
		return nil
	}
	switches := p.programmed()
	s := &p.survey
	s.mu.Lock()
	defer s.mu.Unlock()
	allSearched := !slices.ContainsFunc(switches, func(d model.DPID) bool { return s.searched[d] == 0 })
	for c, since := range s.awaited {
		switch {
		case s.proven[c] || s.free[c.id] || c.isHeldDown(p.now):
			delete(s.awaited, c)
		case allSearched || time.Since(since) >= proofTimeout:
			holds = append(holds, c.holdDown())
		default:
			p.busy = true
		}
	}
	return holds
}
