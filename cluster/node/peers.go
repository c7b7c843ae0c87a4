package node

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/internal/unwind"
)

const (
	statusInterval = time.Second
	statusTimeout  = time.Second
	// statusFresh is how old what a member said may be to count.
	statusFresh = 3 * time.Second
)

// status is what a server says about itself to the others.
type status struct {
	Term     uint32 `json:"term"`
	Leading  bool   `json:"leading"`
	Quorum   bool   `json:"quorum"`
	Learner  bool   `json:"learner"`
	Lag      int64  `json:"lag"`
	Switches int    `json:"switches"`
	Version  string `json:"version"`
	// Unfit says that it can't read all that is stored, and so doesn't lead.
	Unfit bool `json:"unfit,omitempty"`
	// Delay is the longest that it has recently waited for the CPU or the store.
	Delay time.Duration `json:"delay,omitempty"`
}

// heard is a status and until when it counts.
type heard struct {
	status
	expires time.Time
}

func (h heard) fresh() bool { return time.Now().Before(h.expires) }

// peers is what is known of the other servers.
type peers struct {
	mu     sync.Mutex
	stored []store.Member   // members of the store
	heard  map[string]heard // by name
}

// get returns what the server of a name said last.
func (p *peers) get(name string) heard {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.heard[name]
}

func (p *peers) members() []store.Member {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored
}

func (p *peers) setMembers(m []store.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored = m
}

func (p *peers) set(name string, h heard) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.heard == nil {
		p.heard = map[string]heard{}
	}
	p.heard[name] = h
}

// keep forgets what servers said that are not among those.
func (p *peers) keep(names map[string]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for n := range p.heard {
		if !names[n] {
			delete(p.heard, n)
		}
	}
}

// status is this server's own.
func (n *Node) status() status {
	out := status{Version: n.c.Version, Leading: n.host.Leading(), Quorum: true, Delay: n.load.Delay()}
	st := n.opened.Load()
	if st == nil {
		return status{Version: n.c.Version, Learner: true}
	}
	t, _ := st.Leader()
	out.Term = t.Term
	out.Lag = n.lag.revisions(n.host.DB.Snapshot().Revision())
	if h, ok := st.Health(); ok {
		out.Quorum, out.Learner = h.Quorum, h.Learner
	}
	out.Switches = n.host.Switches()
	out.Unfit = len(st.Unknown()) > 0
	return out
}

func (n *Node) serveStatus(context.Context, gossip.Member, []byte) ([]byte, error) {
	return json.Marshal(n.status())
}

// beMember asks the other members for their status again and again, and follows
// who the members are.
func (n *Node) beMember(ctx context.Context) error {
	g := n.gossip.Load()
	if g == nil {
		n.host.Controllers.SetMembers(n.c.Name, nil, nil)
		return nil
	}
	var wg sync.WaitGroup
	defer unwind.Wait(wg.Wait)
	wg.Go(func() { n.seekVote(ctx) })
	// A read of the store can hang with the disk. The leader then needs the others' statuses to hand over.
	wg.Go(func() { pollMembers(ctx, g.Changes, func() { n.lookAtMembers(ctx, g) }) })
	pollMembers(ctx, g.Changes, func() {
		ctx, cancel := context.WithTimeout(ctx, statusTimeout+n.load.Grace())
		defer cancel()
		n.peers.keep(n.askMembers(ctx, g))
	})
	return nil
}

// pollMembers calls read after each change, and every statusInterval, until ctx
// ends. It subscribes before it reads, so that a change during a read is not missed.
func pollMembers(ctx context.Context, subscribe func() <-chan struct{}, read func()) {
	for {
		changed := subscribe()
		read()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(pause.Aligned(statusInterval)):
		}
	}
}

func (n *Node) lookAtMembers(ctx context.Context, g *gossip.Gossip) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout+n.load.Grace())
	defer cancel()
	switch members, err := n.store.Members(ctx); {
	case err == nil:
		n.forgetRemoved(g, members)
		n.peers.setMembers(members)
		g.SetSize(len(members))
		n.host.Controllers.SetMembers(n.c.Name, members, g.Members())
	case errors.Is(err, store.ErrNotEmbedded):
		n.host.Controllers.SetMembers(n.c.Name, inGossip(g), g.Members())
	}
}

// inGossip lists the servers that share an external store. Only the gossip knows them.
func inGossip(g *gossip.Gossip) (out []store.Member) {
	for _, m := range g.Members() {
		if m.State != gossip.Left && m.Meta.ClusterID != "" {
			out = append(out, store.Member{Name: m.Name})
		}
	}
	return out
}

// askMembers asks the living members for their status, and returns their names when
// all have answered or ctx has ended.
func (n *Node) askMembers(ctx context.Context, g *gossip.Gossip) map[string]bool {
	names := map[string]bool{}
	var wg sync.WaitGroup
	for _, m := range g.Members() {
		if m.Name == n.c.Name || m.State != gossip.Alive || m.Meta.ClusterID == "" && !n.stored(m.Name) {
			continue
		}
		names[m.Name] = true
		wg.Go(func() {
			asked := time.Now()
			b, err := g.Call(ctx, m.Name, statusKind, nil)
			var st status
			if err == nil && json.Unmarshal(b, &st) == nil {
				n.load.AddPeer(st.Delay)
				n.peers.set(m.Name, heard{st, asked.Add(statusFresh + n.load.Grace())})
			}
		})
	}
	wg.Wait()
	return names
}

// stored reports whether the server of the name is a member of the store.
func (n *Node) stored(name string) bool {
	for _, m := range n.peers.members() {
		if m.Name == name {
			return true
		}
	}
	return false
}

// forgetRemoved drops servers from the gossip that were members of the store and
// are so no longer.
func (n *Node) forgetRemoved(g *gossip.Gossip, now []store.Member) {
	left := map[string]bool{}
	for _, m := range now {
		left[m.Name] = true
	}
	for _, m := range n.peers.members() {
		if !left[m.Name] && m.Name != "" {
			g.Forget(m.Name)
		}
	}
}

// voters is the number of servers that decide together: 1 for one that is alone.
func (n *Node) voters() int {
	if h, ok := n.store.Health(); ok {
		return max(h.Voters, 1)
	}
	return max(n.c.BootstrapExpect, 1)
}

// Others reports whether there are, or may be, other servers that could lead.
func (n *Node) Others() bool {
	if n.gossip.Load() == nil {
		return false
	}
	h, embedded := n.store.Health()
	return !embedded || h.Voters > 1 || h.Learner
}
