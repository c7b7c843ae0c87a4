package node

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
)

const openingStore = "the store is being opened"

// NotReady says why this server can't serve clients yet, with what keeps others from
// being in touch with it.
func (n *Node) NotReady() string {
	why := n.waiting()
	g := n.gossip.Load()
	if g == nil {
		return why
	}
	if n.c.clustered() && n.phase.get() == openingStore && n.opened.Load() == nil {
		why += "; that needs a majority of the cluster's servers"
	}
	if t := g.Trouble(); t != "" {
		why += "; " + t
	}
	return why
}

// Trouble says why the store doesn't answer, as far as that is known.
func (n *Node) Trouble() string {
	st := n.opened.Load()
	if st == nil {
		return n.NotReady()
	}
	h, ok := st.Health()
	if !ok || h.Quorum {
		return ""
	}
	var members []gossip.Member
	if g := n.gossip.Load(); g != nil {
		members = g.Members()
	}
	voters := n.peers.members()
	return noMajority(n.c.Name, voters, members) + changedAddresses(voters, members)
}

// changedAddresses names the servers that are no longer where the others look for their stores.
func changedAddresses(voters []store.Member, members []gossip.Member) string {
	var changed []string
	for _, m := range members {
		_, address, _ := strings.Cut(m.Meta.PeerURL, "://")
		for _, v := range voters {
			if v.Name == m.Name && m.State == gossip.Alive && address != "" && address != v.Address {
				changed = append(changed, fmt.Sprintf("%s has moved from %s to %s", v.Name, v.Address, address))
			}
		}
	}
	if len(changed) == 0 {
		return ""
	}
	return "; " + strings.Join(changed, ", ") + "; give a majority their former addresses and then change one at a time, or run kvnet cluster recover"
}

// noMajority says which voters don't answer this one.
func noMajority(self string, voters []store.Member, members []gossip.Member) string {
	state := map[string]string{}
	for _, m := range members {
		state[m.Name] = m.State.String()
	}
	var missing []string
	for _, v := range voters {
		switch at, known := state[v.Name]; {
		case v.Learner || v.Name == self || at == gossip.Alive.String():
		case known:
			missing = append(missing, v.Name+" ("+at+")")
		default:
			missing = append(missing, v.Name+" (never seen)")
		}
	}
	if len(missing) == 0 {
		return "this server's store cannot reach a majority of the cluster"
	}
	slices.Sort(missing)
	return fmt.Sprintf("the majority of the cluster is missing: %s", strings.Join(missing, ", "))
}

// phase is what this server is doing until the store is open.
type phase struct {
	mu   sync.Mutex
	text string
}

func (p *phase) set(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.text = text
}

func (p *phase) get() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text
}

// NotLeading is the error of what only the leader can do. It names the leader.
func (n *Node) NotLeading() error {
	if err := n.LedElsewhere(); err != nil {
		return err
	}
	return notLeader("this server is not the leader at the moment")
}

// notLeader is a sentence about who leads in place of this server.
type notLeader string

func (n notLeader) Error() string { return string(n) }

func (notLeader) Is(target error) bool { return target == store.ErrNotLeader }

// LedElsewhere is an error that names the leader or says that none is known, or nil
// if no other server has led.
func (n *Node) LedElsewhere() error {
	st, g := n.opened.Load(), n.gossip.Load()
	if st == nil || g == nil {
		return nil
	}
	if why := n.Trouble(); why != "" {
		return notLeader("this server knows of no leader: " + why)
	}
	t, _ := st.Leader()
	if t.Name == "" || t.Name == n.c.Name {
		if unknown := st.Unknown(); len(unknown) > 0 {
			return notLeader("there is no leader: " + unknownText(unknown))
		}
		return nil
	}
	return leaderAmong(t.Name, g.Members())
}

// leaderAmong says where the recorded leader is, or that none is known.
func leaderAmong(name string, members []gossip.Member) error {
	for _, m := range members {
		switch {
		case m.Name != name:
		case m.State == gossip.Alive:
			return notLeader(fmt.Sprintf("this server is not the leader; use %q, whose REST API is at %s", name, m.Meta.REST))
		default:
			return notLeader(fmt.Sprintf("this server knows of no leader: the last one, %q, has %s", name, m.State))
		}
	}
	return notLeader(fmt.Sprintf("this server knows of no leader: the last one, %q, is unreachable", name))
}
