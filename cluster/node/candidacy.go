package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/leader"
	"kvnet/cluster/store"
	"kvnet/internal/pause"
)

const (
	// handOverTimeout bounds how long a server that stops looks for a successor,
	// handOverAsk how long it asks who can lead, takeOverTimeout how long one of them
	// may take.
	handOverTimeout = 2 * time.Second
	handOverAsk     = 200 * time.Millisecond
	takeOverTimeout = time.Second
	candidacyCheck  = 500 * time.Millisecond
	// idleFor is how long a server that should lead may be without a term.
	idleFor = 5 * time.Second
)

// The timing of a server that is alone: nobody waits to lead in its place, so a
// slow disk must not cost it its term. It is that of an external store, too, whose
// elections take as long as they do.
const (
	aloneCheckInterval = time.Second
	alonePatience      = 5 * time.Second
)

func (n *Node) timing() (checkInterval, patience time.Duration) {
	if h, ok := n.store.Health(); ok && h.Voters > 1 {
		return leader.ClusterCheckInterval, leader.ClusterPatience
	}
	return aloneCheckInterval, alonePatience
}

// waitForCandidacy waits until this server should take the lead.
func (n *Node) waitForCandidacy(ctx context.Context) error {
	if err := n.awaitReadable(ctx); err != nil {
		return err
	}
	for logged := false; ; logged = true {
		if err := n.waitForTurn(ctx); err != nil {
			return err
		}
		stranger := n.stranger()
		if stranger == "" {
			return n.checkOlderServers()
		}
		if !logged {
			n.log.Error("an unknown server is the leader on the same external store; this one will not campaign until gossip discovers it: start all servers with --join and --bootstrap-expect", "leader", stranger)
		}
		if !pause.For(ctx, candidacyCheck) {
			return context.Cause(ctx)
		}
	}
}

// awaitReadable waits until this server knows all that is wanted. Under a leader that
// can't read an object the switches would lose what belongs to it.
func (n *Node) awaitReadable(ctx context.Context) error {
	for logged := false; ; logged = true {
		unknown := n.store.Unknown()
		if len(unknown) == 0 {
			return nil
		}
		if !logged {
			n.log.Error("this server cannot become the leader", "reason", unknownText(unknown))
		}
		if !pause.For(ctx, candidacyCheck) {
			return context.Cause(ctx)
		}
	}
}

// unknownText says what a server doesn't know and what to do about it.
func unknownText(unknown []store.Unreadable) string {
	u := unknown[0]
	if errors.Is(u.Err, store.ErrNewer) {
		return fmt.Sprintf("%s %q has a field of a later release, without which this server could admit more traffic; "+
			"upgrade again, and remove that release's new fields before you go back; GET /kvnet/v1/unreadable lists all %d objects", u.Kind, u.Name, len(unknown))
	}
	return fmt.Sprintf("%d stored objects can't be read, the first is %s %q: %s; GET /kvnet/v1/unreadable lists them, delete them and create them again",
		len(unknown), u.Kind, u.Name, u.Err)
}

// stranger returns the name of a leader that gossip doesn't know but that must be alive,
// because it has taken the lead since this server started, or "". That happens only with
// an external store, whose servers would otherwise take the lead from each other in turn.
func (n *Node) stranger() string {
	if _, embedded := n.store.Health(); embedded {
		return ""
	}
	t, _ := n.store.Leader()
	if t.Name == n.c.Name || t.Generation() <= n.initial {
		return ""
	}
	if g := n.gossip.Load(); g != nil {
		for _, m := range g.Members() {
			if m.Name == t.Name {
				return ""
			}
		}
	}
	return t.Name
}

// waitForTurn waits until this server is alone, or the gossip's candidate, or
// the leader has asked it to take over, or the server that should lead can't do it
// although it is alive.
func (n *Node) waitForTurn(ctx context.Context) error {
	look := time.NewTicker(candidacyCheck)
	defer look.Stop()
	for n.learner() || n.mustYield() || n.yieldsToPlanned() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-look.C:
		}
	}
	if !n.Others() {
		return context.Cause(ctx)
	}
	standing, cancel := context.WithCancel(ctx)
	defer cancel()
	candidate := make(chan error, 1)
	go func() {
		candidate <- n.gossip.Load().Stand(standing, func() (string, <-chan struct{}) {
			t, changed := n.store.Leader()
			return t.Name, changed
		}, n.voters)
	}()
	var idle idleCandidate
	var since time.Time
	for {
		select {
		case err := <-candidate:
			if errors.Is(err, gossip.ErrClosed) { // this server stops
				<-ctx.Done()
				return context.Cause(ctx)
			}
			return err
		case asked := <-n.takeOver:
			if t, _ := n.store.Leader(); t.Generation() == asked {
				return nil
			}
		case <-look.C:
			switch now, ok := n.findIdleCandidate(); {
			case !ok:
				idle = idleCandidate{}
			case now != idle:
				idle, since = now, time.Now()
			case time.Since(since) > idleFor+n.load.Grace():
				return nil
			}
		}
	}
}

// idleCandidate is a server that should lead, and the term that was recorded meanwhile.
type idleCandidate struct {
	name       string
	generation uint64
}

// findIdleCandidate returns the server that should lead but says of itself that it doesn't,
// although the gossip has it among the living. ok is false if there is none, or if
// this server is not the next after it. The way of such a server to the other stores
// may be cut, or it may not be able to read what is stored.
func (n *Node) findIdleCandidate() (a idleCandidate, ok bool) {
	g := n.gossip.Load()
	if h, embedded := n.store.Health(); g == nil || embedded && !h.Quorum {
		return idleCandidate{}, false
	}
	t, _ := n.store.Leader()
	members := g.Members()
	a = idleCandidate{gossip.Candidate(members, g.ClusterID(), n.voters(), t.Name), t.Generation()}
	if a.name == "" || a.name == n.c.Name {
		return idleCandidate{}, false
	}
	if peer := n.peers.get(a.name); !peer.fresh() || peer.Leading {
		return idleCandidate{}, false
	}
	for _, m := range n.successors() {
		if peer := n.peers.get(m.Name); m.Name != a.name && (peer.Quorum || !peer.fresh()) {
			own := gossip.Member{Name: n.c.Name, Meta: n.ownFitness()}
			return a, gossip.ComparePrecedence(own, m) < 0
		}
	}
	return a, true
}

// successors are the living servers that could lead in place of this one, in the order
// in which they should: those that can write the most, then those with the newest rules, although the store of one
// that has just been started may be without a quorum for a moment, and among them those
// that have a quorum for sure.
func (n *Node) successors() []gossip.Member {
	g := n.gossip.Load()
	if g == nil {
		return nil
	}
	var out []gossip.Member
	unsure := map[string]int{}
	for _, m := range g.Members() {
		if m.Name == n.c.Name || m.State != gossip.Alive || m.Meta.ClusterID != g.ClusterID() {
			continue
		}
		switch peer := n.peers.get(m.Name); {
		case peer.fresh() && (peer.Learner || peer.Unfit):
		case peer.fresh() && peer.Quorum:
			out = append(out, m)
		default:
			unsure[m.Name] = 1
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b gossip.Member) int {
		return cmp.Or(gossip.CompareFitness(a.Meta, b.Meta), cmp.Compare(unsure[a.Name], unsure[b.Name]), cmp.Compare(a.Name, b.Name))
	})
	return out
}

// present reports whether the gossip counts a server as alive. One that stops takes its
// leave before its store does.
func (n *Node) present(name string) bool {
	g := n.gossip.Load()
	return g == nil || slices.ContainsFunc(g.Members(), func(m gossip.Member) bool {
		return m.Name == name && m.State == gossip.Alive
	})
}

// takeOverRequest asks a server to lead in place of the sender.
type takeOverRequest struct {
	// Generation is that of the sender's term.
	Generation uint64 `json:"generation"`
	// Switches says that it is because the receiver reaches more switches.
	Switches bool `json:"switches,omitempty"`
}

// askToTakeOver has another server take the lead, and returns when it has it.
func (n *Node) askToTakeOver(ctx context.Context, name string, r takeOverRequest) error {
	ctx, cancel := context.WithTimeout(ctx, takeOverTimeout+n.load.Grace())
	defer cancel()
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	_, err = n.gossip.Load().Call(ctx, name, takeOverKind, b)
	return err
}

// serveTakeOver makes this server a candidate for the lead that the sender gives up, and
// answers when it has it.
func (n *Node) serveTakeOver(ctx context.Context, from gossip.Member, payload []byte) ([]byte, error) {
	st := n.opened.Load()
	if st == nil || n.learner() {
		return nil, errors.New("it has no vote yet")
	}
	var r takeOverRequest
	if err := json.Unmarshal(payload, &r); err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	asked := false
	for {
		t, changed := st.Leader()
		switch {
		case asked && t.Name == n.c.Name && t.Generation() > r.Generation:
			return nil, nil
		case t.Generation() > r.Generation:
			return nil, fmt.Errorf("%q is the leader in a later term", t.Name)
		case t.Generation() == r.Generation && t.Name != from.Name:
			return nil, fmt.Errorf("%q is the leader, so %q cannot transfer leadership", t.Name, from.Name)
		case t.Generation() == r.Generation && !asked:
			asked = true
			if r.Switches {
				n.handedOver.Store(time.Now().UnixNano())
			}
			select {
			case <-n.takeOver: // of an earlier term
			default:
			}
			n.takeOver <- r.Generation
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// handOver gives the lead to another server, if this one has it, and takes leave
// of the others. It takes a bounded time.
func (n *Node) handOver() {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	g := n.gossip.Load()
	if g == nil {
		return
	}
	if t, ok := n.leadership.Term(); ok && n.Others() {
		began := time.Now()
		// A server that has just been started could not lead when it was asked last.
		asking, stop := context.WithTimeout(ctx, handOverAsk)
		n.askMembers(asking, g)
		stop()
		for _, m := range n.successors() {
			err := n.askToTakeOver(ctx, m.Name, takeOverRequest{Generation: t.Generation()})
			if err == nil {
				n.log.Info("leadership transferred", "name", m.Name, "took", time.Since(began))
				break
			}
			n.log.Warn("cannot transfer leadership", "name", m.Name, "error", err)
			if ctx.Err() != nil {
				break
			}
		}
	}
	go func() { _ = g.Close(context.Background()) }() // leave waits for it
}
