package server

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/cluster/store"
	"kvnet/handlers"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/openflow"
)

// examineInterval is the time after which a switch of another cluster is asked again:
// it may have been adopted by the leader.
const examineInterval = 2 * time.Second

// adopted are the switches of other clusters that a user has asked this server to take
// over, with the newest generation that each knew then. A later one is a reason to ask
// again.
type adopted struct {
	mu       sync.Mutex
	switches map[model.DPID]uint64
}

func (a *adopted) add(d model.DPID, generation uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.switches == nil {
		a.switches = map[model.DPID]uint64{}
	}
	a.switches[d] = max(a.switches[d], generation)
}

func (a *adopted) has(d model.DPID, generation uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	known, ok := a.switches[d]
	return ok && generation <= known
}

// foreign returns the reason why this server must not control a switch, or "" if it may.
// It is openflow.Config.Foreign.
func (s *server) foreign(d model.DPID, signs openflow.Signs) string {
	st := s.node.Store()
	if st == nil {
		return "the switch's owner is not known yet: the store is not open"
	}
	if l := s.leading.Load(); l != nil && l.term.Generation() > signs.Generation && s.adopted.has(d, signs.Generation) {
		return "" // before this server has such a term, the switch would refuse it
	}
	switch s.original() {
	case store.OriginalUnchecked:
		return uncheckedReason
	case store.OriginalRunning:
		return copyReason + "; " + copyRemedy
	}
	o := st.Ownership()
	if epoch := uint32(signs.Generation >> 32); epoch != 0 {
		if o.Has(epoch) {
			return ""
		}
		return fmt.Sprintf("the switch was last controlled by another kvnet (epoch %d); it is not programmed until it is adopted (kvnet adopt)", epoch)
	}
	switch {
	case o.Restarted == store.ThisCluster:
		return ""
	case signs.Rules == 0:
		if !s.amongForeign(d) {
			return ""
		}
		return "the switch's owner is unknown: it has had no leader, and all other connected switches belong to another kvnet; it is not programmed until it is adopted (kvnet adopt)"
	case o.Restarted == store.NotDecided && !s.metRestarted.Load():
		if holdsObjects(s.db.Snapshot()) {
			return ""
		}
		s.metRestarted.Store(true)
	}
	return fmt.Sprintf("the switch holds %d rules of a kvnet, but this store was empty when the first such switch connected; it is not programmed until it is adopted (kvnet adopt)", signs.Rules)
}

// atNode is openflow.Config.AtNode.
func (s *server) atNode(d model.DPID, address netip.Addr) bool {
	db := s.db.Snapshot()
	n := db.NodeByBridge(d)
	if n == nil { // a network's own bridge
		n = db.Node(handlers.Bridges(db.View)[d].Node)
	}
	return n != nil && connectsFrom(address, n)
}

// ownsHost is hosts.Config.Adopted.
func (s *server) ownsHost(node string, generation uint64) bool {
	n := s.db.Snapshot().Node(node)
	return n != nil && (s.node.Store().Ownership().Has(uint32(generation>>32)) || s.adopted.has(n.IntegrationDPID(), generation))
}

// amongForeign reports whether another kvnet controls all other switches that are
// connected, and there are some.
func (s *server) amongForeign(d model.DPID) (foreign bool) {
	for sw := range s.db.Snapshot().Switches() {
		switch {
		case !sw.Connected || sw.DPID == d:
		case !sw.Foreign:
			return false
		case sw.Generation>>32 != 0:
			foreign = true
		}
	}
	return foreign
}

// holdsObjects reports whether a client has written anything that is still there.
func holdsObjects(snap state.Snapshot) bool {
	return slices.ContainsFunc(model.WantedKinds, func(k model.Kind) bool { return snap.Len(k) > 0 })
}

// watchOwnership checks at intervals whether foreign switches still are. It also decides
// once, when the first object is stored, whether restarted switches, which have forgotten
// their generation, belong to this cluster: yes, unless one with rules of kvnet had
// connected before, or all that are connected are foreign. Without that decision, clients
// that write all objects again would take from such a switch the rules of those that are
// still to come.
func (s *server) watchOwnership(ctx context.Context) error {
	var before, logged string
	original := s.original()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause.Aligned(examineInterval)):
		}
		s.of.Examine()
		// A leader that is about to be replaced is refused for a moment.
		why := s.refused()
		if why == before && why != logged {
			logged = why
			if why != "" {
				s.log.Error(why, "data", s.c.DataDir)
			}
		}
		before = why
		// Until the switches have responded again, they may be foreign only because of a restore.
		wasRestored := original != store.OriginalGone
		original = s.original()
		if wasRestored || s.node.Store().Ownership().Restarted != store.NotDecided {
			continue
		}
		owner := store.ThisCluster
		switch {
		case s.metRestarted.Load():
			owner = store.AnotherOne
		case s.leading.Load() == nil || !holdsObjects(s.db.Snapshot()):
			continue
		case s.amongForeign(0):
			owner = store.AnotherOne
		}
		if err := s.node.Store().DecideRestarted(ctx, owner); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot store the ownership of restarted switches; retrying", "error", err)
		}
	}
}

// refused says why no switch obeys this server although some are connected; empty: one
// does, or none is connected. Everybody may read it, so it names neither switches nor
// directories.
func (s *server) refused() string {
	var own uint64 // generation of this server, if it leads
	if l := s.leading.Load(); l != nil {
		own = l.term.Generation()
	}
	foreign, stale := 0, 0
	for sw := range s.db.Snapshot().Switches() {
		switch {
		case !sw.Connected:
		case sw.Foreign:
			foreign++
		case own != 0 && sw.Role != model.RoleMaster && sw.Generation > own:
			stale++
		default:
			return ""
		}
	}
	switch {
	case foreign > 0 && s.original() == store.OriginalUnchecked:
		return "" // every restore begins so
	case foreign > 0 && s.original() == store.OriginalRunning:
		return "no switch accepts this server: " + copyReason + "; " + copyRemedy
	case foreign > 0:
		return fmt.Sprintf("no switch accepts this server: %d of the %d connected switches belong to another kvnet, and are not "+
			"programmed. If this server was started with the wrong --data-dir, restart it with the right one. To take "+
			"the switches over, run `kvnet adopt`. For details, run `kvnet get switches`", foreign, foreign+stale)
	case stale > 0:
		return "no switch accepts this server: all connected switches know a newer leader of this cluster. " +
			"If the data directory was rolled back, run `kvnet cluster raise-epoch`"
	}
	return ""
}
