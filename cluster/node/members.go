package node

import (
	"maps"
	"slices"
	"strings"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
)

// Member is a server that the store or the gossip knows.
type Member struct {
	Name, Version string
	Address       string    // of its gossip
	StoreAddress  string    // set only if the gossip does not know it
	State         string    // a gossip.State as text
	Since         time.Time // of State

	Leader, Voter, Quorum bool

	// Term, Lag and Switches are nil unless it is alive and has reported them.
	Term     *uint32
	Lag      *int64
	Switches *int
}

// ServersBefore names the other servers whose rules version is lower than the given one. One that is down
// counts while it is a member of the store, because it may return.
func (n *Node) ServersBefore(rulesVersion int) (names []string) {
	g := n.gossip.Load()
	if g == nil {
		return nil
	}
	stored := map[string]bool{}
	for _, x := range n.peers.members() {
		stored[x.Name] = true
	}
	for _, x := range g.Members() {
		if x.Name != n.c.Name && x.Meta.RulesVersion < rulesVersion && (x.State == gossip.Alive || stored[x.Name]) {
			names = append(names, x.Name)
		}
	}
	return names
}

// Members lists the servers, sorted by name.
func (n *Node) Members() []Member {
	own := n.status()
	byName := map[string]Member{n.c.Name: {
		Since: n.started, Quorum: own.Quorum,
		Name: n.c.Name, Address: n.c.gossipAdvertise(), State: "alive", Leader: own.Leading, Voter: !own.Learner,
		Term: &own.Term, Version: n.c.Version, Lag: &own.Lag, Switches: &own.Switches,
	}}
	st := n.opened.Load()
	embedded := st != nil && len(n.c.StoreEndpoints) == 0
	votes := map[string]bool{}
	for _, x := range n.peers.members() {
		votes[x.Name] = !x.Learner
		if _, ok := byName[x.Name]; !ok && x.Name != "" {
			byName[x.Name] = Member{Since: n.started, StoreAddress: x.Address, Name: x.Name, State: "failed", Voter: !x.Learner}
		}
	}
	g := n.gossip.Load()
	if g == nil {
		return []Member{byName[n.c.Name]}
	}
	var recorded store.Term
	if st != nil {
		recorded, _ = st.Leader()
	}
	for _, x := range g.Members() {
		if x.Name == n.c.Name {
			self := byName[x.Name]
			self.Address = x.Address
			byName[x.Name] = self
			continue
		}
		if _, stored := votes[x.Name]; x.State == gossip.Left && embedded && len(votes) > 0 && !stored {
			continue // it was removed, and left the gossip only afterwards
		}
		peer := n.peers.get(x.Name)
		v := Member{
			Since: x.Since, Quorum: peer.Quorum,
			Name: x.Name, Address: x.Address, State: x.State.String(), Voter: votes[x.Name] || st != nil && !embedded && x.Meta.ClusterID != "", Version: x.Meta.Version,
		}
		if x.State == gossip.Alive && !peer.expires.IsZero() {
			v.Term, v.Lag, v.Switches = &peer.Term, &peer.Lag, &peer.Switches
		}
		// Who leads is told at once by the store; that it doesn't lead, by itself.
		if x.State == gossip.Alive && x.Name == recorded.Name {
			v.Leader = peer.Leading || !peer.fresh() || peer.Term < recorded.Term
			if v.Term == nil || *v.Term < recorded.Term {
				v.Term = &recorded.Term
			}
		}
		byName[x.Name] = v
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
}
