package node

import (
	"strings"
	"testing"

	"kvnet/cluster/gossip"
)

func TestTheOrderOfSuccessionOfTheStoresLeader(t *testing.T) {
	alive := func(names string) (out []gossip.Member) {
		for n := range strings.FieldsSeq(names) {
			m := gossip.Member{Name: strings.Trim(n, "x-"), State: gossip.Alive, Meta: gossip.Meta{ClusterID: "id"}}
			switch {
			case strings.HasSuffix(n, "x"):
				m.State = gossip.Failed
			case strings.HasSuffix(n, "-"):
				m.State = gossip.Left
			}
			out = append(out, m)
		}
		return out
	}
	for _, c := range []struct {
		members, own, dead string
		voters, turn       int
		ok                 bool
	}{
		{"a b cx", "b", "c", 3, 0, true},
		{"a b cx", "a", "c", 3, 1, true}, // it leads kvnet
		{"a b c", "b", "c", 3, 0, false},
		{"a b c-", "b", "c", 3, 0, false},
		{"a b", "b", "c", 3, 0, false},
		{"ax b cx", "b", "c", 3, 0, false},
		{"a b c dx e", "e", "d", 5, 0, true},
		{"a b c dx e", "b", "d", 5, 2, true},
		{"a b c dx e", "f", "d", 5, 0, false},
	} {
		turn, ok := successionTurn(alive(c.members), "id", c.own, c.dead, "a", c.voters)
		if ok != c.ok || ok && turn != c.turn {
			t.Errorf("%+v: turn %d, %v", c, turn, ok)
		}
	}
}
