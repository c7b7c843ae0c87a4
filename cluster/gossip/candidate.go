package gossip

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Candidate names the server that should lead, as far as members show; empty if
// none should. leader is the one that the store records.
//
// Only live members of the cluster count, and they must be more than half of its
// size. The recorded leader stays while it is one of them: a server that comes
// back takes nothing away. But one that has lost its term has lost its plan too. Otherwise it is the first by ComparePrecedence.
func Candidate(members []Member, cluster string, size int, leader string) string {
	stays := func(m Member) bool { return m.Name == leader && !m.Meta.Unplanned }
	var first *Member
	n := 0
	for i, m := range members {
		if m.State != Alive || m.Meta.ClusterID == "" || m.Meta.ClusterID != cluster {
			continue
		}
		n++
		if first == nil || !stays(*first) && (stays(m) || ComparePrecedence(m, *first) < 0) {
			first = &members[i]
		}
	}
	if 2*n <= size {
		return ""
	}
	return first.Name
}

// ComparePrecedence orders members by who should lead first: by CompareFitness, and then by name.
func ComparePrecedence(a, b Member) int {
	return cmp.Or(CompareFitness(a.Meta, b.Meta), cmp.Compare(a.Name, b.Name))
}

// CompareFitness puts those first that can write the most, among them those with the newest rules, so that switches don't
// get older rules again during an upgrade, and among them those that have computed their rules.
func CompareFitness(a, b Meta) int {
	order := cmp.Or(cmp.Compare(a.Writes, b.Writes), cmp.Compare(b.RulesVersion, a.RulesVersion))
	switch {
	case order != 0 || a.Unplanned == b.Unplanned:
		return order
	case a.Unplanned:
		return 1
	}
	return -1
}

// settle is how long a server that joins waits for the recorded leader to show up among the
// members. It hears of them one after the other.
const settle = 300 * time.Millisecond

// Stand waits until this server is the candidate. leader is the recorded leader
// and a channel that is closed when another one is recorded; size is the number
// of servers in the cluster.
func (g *Gossip) Stand(ctx context.Context, leader func() (name string, changed <-chan struct{}), size func() int) error {
	// The size may change without notice; it seldom does.
	look := time.NewTicker(time.Second)
	defer look.Stop()
	settled := time.NewTimer(settle)
	defer settled.Stop()
	for early := true; ; {
		members, changed := g.view.members()
		name, other := leader()
		if Candidate(members, g.ClusterID(), size(), name) == g.c.Name && !(early && mayCome(members, name)) {
			return ctx.Err()
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-g.closing.Done():
			return ErrClosed
		case <-changed:
		case <-other:
		case <-settled.C:
			early = false
		case <-look.C:
		}
	}
}

// mayCome reports whether a recorded leader is one that members don't show, neither alive nor gone.
func mayCome(members []Member, leader string) bool {
	return leader != "" && !slices.ContainsFunc(members, func(m Member) bool { return m.Name == leader })
}
