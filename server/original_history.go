package server

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"kvnet/cluster/store"
	"kvnet/model"
)

const (
	// deadControllerTime is how long a bridge takes to disconnect from a silent server: twice its inactivity_probe.
	deadControllerTime = 10 * time.Second
	// absenceTime is how long the nodes must show no sign of the original. It outlasts the restart of a server or a switch.
	absenceTime = 30 * time.Second
)

// nodeController names a controller of a node's integration bridge.
type nodeController struct{ node, target string }

// formerController is the status of a controller that the original has configured, and that is no member.
type formerController struct {
	nodeController
	connected bool
	age       time.Duration // of the connection
	// interval is how often ovs-vswitchd updates the status.
	interval time.Duration
}

func (c formerController) String() string {
	switch {
	case c.connected:
		return fmt.Sprintf("node %s is connected to %s", c.node, c.target)
	case c.target == "":
		return "a node may be about to connect to it"
	}
	return fmt.Sprintf("node %s may be about to connect to %s again", c.node, c.target)
}

// controllerRound is the result of reading the nodes once.
type controllerRound struct {
	// read names the nodes that have responded. witnesses counts those of them that the original has configured.
	read        []string
	witnesses   int
	failure     error // of any node
	controllers []formerController
	// generation is that of the newest leader that has managed a witness.
	generation uint64
}

// conclusive reports whether a running original would have shown.
func (r controllerRound) conclusive() bool {
	return r.witnesses > 0 || len(r.read) > 0 && r.failure == nil
}

// sighting is a connection to the original, with the first and the last round that has shown this status.
type sighting struct {
	formerController
	first, last time.Time
}

// isStale reports whether ovs-vswitchd is down, and has left its last status behind.
func (s sighting) isStale() bool { return s.last.Sub(s.first) > 2*s.interval }

// connectionHistory decides from successive rounds whether the original runs. The zero value is ready.
type connectionHistory struct {
	began time.Time
	// absentSince is the last round that has shown a sign of the original, or could not have shown one.
	absentSince time.Time
	// connections stay until their nodes are read again.
	connections map[nodeController]sighting
}

// connectedFirst orders the nodes for a round, which may end early. The others are shuffled, so that dead ones hide none.
func (h *connectionHistory) connectedFirst(nodes []*model.Node) []*model.Node {
	rank := map[string]int{}
	for key := range h.connections {
		rank[key.node] = -1
	}
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	slices.SortStableFunc(nodes, func(a, b *model.Node) int { return rank[a.Hostname] - rank[b.Hostname] })
	return nodes
}

// evaluate adds a round. It returns what is known of the original now, and the controller that says so, if any.
func (h *connectionHistory) evaluate(round controllerRound, now time.Time) (verdict store.Original, evidence formerController) {
	if h.began.IsZero() {
		h.began, h.absentSince, h.connections = now, now, map[nodeController]sighting{}
	}
	earlier := maps.Clone(h.connections)
	maps.DeleteFunc(h.connections, func(key nodeController, _ sighting) bool { return slices.Contains(round.read, key.node) })
	absence := absenceTime
	for _, c := range round.controllers {
		evidence, absence = c, max(absence, 2*c.interval)
		if !c.connected {
			continue
		}
		s, known := earlier[c.nodeController]
		if !known || c.age != s.age {
			// The status was written after the last round, which was too late for a server that had died before the first.
			if known && s.last.Sub(h.began) >= deadControllerTime+c.interval {
				return store.OriginalRunning, c
			}
			s, h.absentSince = sighting{formerController: c, first: now}, now
		}
		s.last = now
		h.connections[c.nodeController] = s
	}
	if !round.conclusive() {
		h.absentSince = now
	}
	for _, s := range h.connections {
		if !s.isStale() {
			return store.OriginalUnchecked, s.formerController
		}
	}
	// The original cannot run at addresses that are all the members' now.
	replaced := round.witnesses > 0 && len(round.controllers) == 0
	if replaced || now.Sub(h.absentSince) >= absence {
		return store.OriginalGone, formerController{}
	}
	evidence.connected = false
	return store.OriginalUnchecked, evidence
}
