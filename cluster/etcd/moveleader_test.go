package etcd

import (
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

func TestWhoLagsIsNudged(t *testing.T) {
	for what, c := range map[string]struct {
		match  uint64
		active bool
		want   bool
	}{
		"in sync":            {990, true, false},
		"far behind":         {10, true, true},
		"far behind, silent": {10, false, false},
	} {
		st := raft.Status{Progress: map[uint64]tracker.Progress{1: {Match: 1000}, 2: {Match: c.match, RecentActive: c.active}, 3: {Match: 1000, RecentActive: true}}}
		st.ID = 1
		if got := laggards(st); got != c.want {
			t.Errorf("%s: %v", what, got)
		}
	}
}

func TestTheSuccessorIsInSync(t *testing.T) {
	voter := func(match uint64) tracker.Progress {
		return tracker.Progress{Match: match, RecentActive: true, State: tracker.StateReplicate}
	}
	// Names are in the opposite order of the ids.
	name := func(id uint64) string { return string(rune('z' - id)) }
	fit := func(n string) bool { return n != name(7) }
	quiet, probed, learner := voter(1000), voter(1000), voter(1000)
	quiet.RecentActive, probed.State, learner.IsLearner = false, tracker.StateProbe, true
	for what, c := range map[string]struct {
		others map[uint64]tracker.Progress
		want   uint64
	}{
		"the last by name":        {map[uint64]tracker.Progress{2: voter(990), 3: voter(999)}, 2},
		"one is not enough":       {map[uint64]tracker.Progress{2: voter(999)}, 0},
		"one is silent":           {map[uint64]tracker.Progress{2: voter(999), 3: quiet}, 0},
		"one is being looked for": {map[uint64]tracker.Progress{2: voter(999), 3: probed}, 0},
		"one has no vote":         {map[uint64]tracker.Progress{2: voter(999), 3: learner}, 0},
		"one is about to stop":    {map[uint64]tracker.Progress{2: voter(999), 7: voter(999)}, 0},
		"one is far behind":       {map[uint64]tracker.Progress{2: voter(999), 3: voter(10)}, 0},
		"five":                    {map[uint64]tracker.Progress{2: quiet, 3: voter(10), 4: voter(980), 5: voter(970), 6: voter(990)}, 4},
	} {
		st := raft.Status{Progress: c.others}
		st.ID, st.RaftState = 1, raft.StateLeader
		st.Progress[1] = voter(1000)
		if to, ok := successor(st, 1, name, fit); ok != (c.want != 0) || ok && to != c.want {
			t.Errorf("%s: %d, %v", what, to, ok)
		}
		if _, ok := successor(st, 9, name, fit); ok {
			t.Errorf("%s: another member's status was taken for one's own", what)
		}
		st.RaftState = raft.StateFollower
		if _, ok := successor(st, 1, name, fit); ok {
			t.Errorf("%s: a follower moves the leader", what)
		}
	}
}
