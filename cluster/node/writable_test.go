package node

import (
	"testing"
	"time"

	"kvnet/cluster/gossip"
)

func TestWorseWritesCountAtOnceAndBetterOnesAfterAWhile(t *testing.T) {
	var s writeState
	start := time.Now()
	for _, step := range []struct {
		second         int
		measured, want gossip.Writes
	}{
		{0, gossip.WritesAll, gossip.WritesAll},
		{1, gossip.WritesDecisions, gossip.WritesDecisions},
		{2, gossip.WritesNothing, gossip.WritesNothing},
		{3, gossip.WritesAll, gossip.WritesNothing},
		{6, gossip.WritesNothing, gossip.WritesNothing},
		{10, gossip.WritesAll, gossip.WritesNothing},
		{11, gossip.WritesAll, gossip.WritesAll},
	} {
		before := s.writes
		changed := s.update(step.measured, start.Add(time.Duration(step.second)*time.Second))
		if s.writes != step.want || changed != (before != step.want) {
			t.Errorf("second %d: %s, changed %t; want %s", step.second, s.writes, changed, step.want)
		}
	}
}
