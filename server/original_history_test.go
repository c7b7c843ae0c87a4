package server

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"kvnet/cluster/store"
)

// outage is a span of seconds since the copy's start.
type outage struct{ from, to int }

func (o outage) has(second int) bool { return o.from <= second && second < o.to }

func drawOutage(t *rapid.T, name string, longest int) outage {
	from := rapid.IntRange(-longest, 40).Draw(t, name+" from")
	return outage{from, from + rapid.IntRange(0, longest).Draw(t, name+" for")}
}

// simulatedNode updates the status of its controller as ovs-vswitchd does.
type simulatedNode struct {
	name string
	// phase is the second, of every five, in which it does so.
	phase                  int
	switchDown, unreadable outage

	connectedAt, silence int // connectedAt is far in the future without a connection
	status               formerController
}

const never = 1 << 20

// advance lets a second pass. The original closes its connections when it stops, unless it is silent.
func (n *simulatedNode) advance(second int, originalUp, silent bool) {
	if n.silence++; originalUp {
		n.silence = 0
	}
	switch {
	case n.switchDown.has(second):
		n.connectedAt = never
		return
	case originalUp:
		n.connectedAt = min(n.connectedAt, second)
	case !silent || n.silence >= int(deadControllerTime.Seconds()):
		n.connectedAt = never
	}
	if (second+100)%5 == n.phase {
		n.status = formerController{nodeController{n.name, "tcp:192.0.2.1:6653"}, n.connectedAt != never, time.Duration(second-n.connectedAt) * time.Second, 5 * time.Second}
	}
}

// firstVerdict returns the verdict of a copy that reads some nodes each second, and when it is reached.
func firstVerdict(nodes []*simulatedNode, away outage, silent bool) (store.Original, int) {
	var history connectionHistory
	for second := -60; second < 300; second++ {
		var round controllerRound
		for _, n := range nodes {
			n.advance(second, !away.has(second), silent)
			if n.unreadable.has(second) {
				round.failure = errors.New("connection refused")
				continue
			}
			round.read, round.controllers = append(round.read, n.name), append(round.controllers, n.status)
			round.witnesses++
		}
		if second < 0 {
			continue
		}
		if verdict, _ := history.evaluate(round, time.Unix(int64(second), 0)); verdict != store.OriginalUnchecked {
			return verdict, second
		}
	}
	return store.OriginalUnchecked, never
}

func drawNodes(t *rapid.T, longestUnreadable int) (nodes []*simulatedNode) {
	for i := range rapid.IntRange(1, 3).Draw(t, "nodes") {
		nodes = append(nodes, &simulatedNode{
			name: fmt.Sprint("w", i), phase: rapid.IntRange(0, 4).Draw(t, "phase"), connectedAt: never,
			switchDown: drawOutage(t, "switch down", 5), unreadable: drawOutage(t, "unreadable", longestUnreadable),
		})
	}
	return nodes
}

func TestNoShortOutageHidesARunningOriginal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		verdict, second := firstVerdict(drawNodes(t, 100), drawOutage(t, "original", 10), rapid.Bool().Draw(t, "silent"))
		if verdict != store.OriginalRunning {
			t.Fatalf("the verdict after %d s is %q", second, verdict)
		}
	})
}

func TestALostOriginalIsGoneWithinAMinute(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := drawNodes(t, 0)
		if rapid.Bool().Draw(t, "a dead switch has left its status behind") {
			nodes[0].switchDown = outage{-20, never}
		}
		verdict, second := firstVerdict(nodes, outage{rapid.IntRange(-30, 0).Draw(t, "lost at"), never}, rapid.Bool().Draw(t, "silent"))
		if verdict != store.OriginalGone || second >= 50 {
			t.Fatalf("the verdict after %d s is %q", second, verdict)
		}
	})
}

func TestOnlyNodesThatKnowNoOtherServerEndTheCheckAtOnce(t *testing.T) {
	connected := formerController{nodeController{"w1", "tcp:192.0.2.1:6653"}, true, time.Minute, 5 * time.Second}
	members := controllerRound{read: []string{"w2"}, witnesses: 1}
	for name, c := range map[string]struct {
		rounds []controllerRound
		want   store.Original
	}{
		"they know only members":          {[]controllerRound{members}, store.OriginalGone},
		"they are blank":                  {[]controllerRound{{read: []string{"w1"}}}, store.OriginalUnchecked},
		"a connected one is not read now": {[]controllerRound{{read: []string{"w1"}, witnesses: 1, controllers: []formerController{connected}}, members}, store.OriginalUnchecked},
	} {
		var history connectionHistory
		var got store.Original
		for _, round := range c.rounds {
			got, _ = history.evaluate(round, time.Now())
		}
		if got != c.want {
			t.Errorf("%s: the verdict is %q, want %q", name, got, c.want)
		}
	}
}
