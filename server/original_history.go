package server

import (
	"fmt"
	"time"

	"kvnet/cluster/store"
)

const (
	// deadControllerTime is how long a bridge takes to disconnect from a silent server: twice its inactivity_probe.
	deadControllerTime = 10 * time.Second
	// reconnectTime is how long it takes to connect to one that runs: twice its max_backoff.
	reconnectTime = 2 * time.Second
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
	if c.connected {
		return fmt.Sprintf("node %s is connected to %s", c.node, c.target)
	}
	return fmt.Sprintf("node %s has yet to show whether it is connected to %s", c.node, c.target)
}

// firstSighting is when a connection was first seen, and its age then.
type firstSighting struct {
	at  time.Time
	age time.Duration
}

// connectionHistory waits out statuses that are outdated, in either direction. The zero value is ready.
type connectionHistory struct {
	began       time.Time
	connections map[nodeController]firstSighting
}

// evaluate takes what the nodes show now. It returns what that says of the original, and the controller that says so.
func (h *connectionHistory) evaluate(controllers []formerController, now time.Time) (verdict store.Original, evidence formerController) {
	if h.began.IsZero() && len(controllers) > 0 {
		h.began, h.connections = now, map[nodeController]firstSighting{}
	}
	for _, c := range controllers {
		if !c.connected {
			if verdict == store.OriginalGone && now.Sub(h.began) < reconnectTime+c.interval {
				verdict, evidence = store.OriginalUnchecked, c
			}
			continue
		}
		first, known := h.connections[c.nodeController]
		if !known {
			first = firstSighting{now, c.age}
			h.connections[c.nodeController] = first
		}
		switch {
		case now.Sub(first.at) < deadControllerTime+2*c.interval:
			verdict, evidence = store.OriginalUnchecked, c
		case c.age != first.age:
			return store.OriginalRunning, c
		default: // ovs-vswitchd is down, and has left its last status behind
		}
	}
	return verdict, evidence
}
