package handlers_test

import (
	"strings"
	"testing"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

func TestATunnelBridgeThatTwoWorkersNameGetsEachRuleOnce(t *testing.T) {
	l := handlertest.NewCloud(t, all.Handlers()...)
	put(l, l.DB.Snapshot().Node("w2"), func(n *model.Node) { n.TunnelBridge = l.DB.Snapshot().Node("w1").TunnelBridge })
	l.Has("the bridge", "d1 table=60,")
	for owner, text := range l.Sets() {
		seen := map[string]bool{}
		for line := range strings.SplitSeq(text, "\n") {
			match, _, _ := strings.Cut(line, ",actions=")
			if seen[match] {
				t.Errorf("%s has two rules for %s", owner, match)
			}
			seen[match] = true
		}
	}
}
