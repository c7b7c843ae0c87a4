package leader

import (
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// When a physical switch restarts, its gateways do not lose or regain their carriers at the same
// moment. So an uplink's condition is unknown for a while after each change.
const (
	carrierDownDelay = 250 * time.Millisecond
	carrierUpDelay   = 5 * time.Second
	// egressDownDelay lets all agents find a fault that their hosts share. Each probes once a second.
	egressDownDelay = 2 * time.Second
)

// carrier is the last known condition of an uplink, and from when it counts; zero: it does.
type carrier struct {
	condition decide.Condition
	from      time.Time
}

// noteCarriers follows the uplinks of a node. While a bridge is disconnected, its last condition stays.
func (d *Decider) noteCarriers(snap state.Snapshot, hostname string) {
	n := snap.Node(hostname)
	if n == nil || !n.IsGateway() {
		delete(d.carriers, hostname)
		return
	}
	next := map[string]carrier{}
	for _, p := range n.PhysIntfs {
		if _, twice := next[p.Network]; twice {
			continue
		}
		c := d.carriers[hostname][p.Network]
		now := decide.Carrier(snap.View, n, p)
		downDelay := carrierDownDelay
		if now == decide.ConditionWorking && p.Network == model.NodeEgress && !decide.EgressFault(snap.View, hostname).IsZero() {
			now = decide.ConditionFailed
			downDelay = egressDownDelay
		}
		switch {
		case now == decide.ConditionUnknown || now == c.condition:
		case now == decide.ConditionFailed:
			c = carrier{now, time.Now().Add(downDelay)}
		case c.condition == decide.ConditionFailed:
			c = carrier{now, time.Now().Add(carrierUpDelay)}
		default:
			c, d.allGateways = carrier{condition: now}, true
		}
		next[p.Network] = c
	}
	d.carriers[hostname] = next
}

// settleCarriers lets the conditions count whose delay is over. It returns the time until the next one
// does; 0: none waits.
func (d *Decider) settleCarriers() (wait time.Duration) {
	for _, uplinks := range d.carriers {
		for name, c := range uplinks {
			switch left := time.Until(c.from); {
			case c.from.IsZero():
			case left <= 0:
				uplinks[name], d.allGateways = carrier{condition: c.condition}, true
			case wait == 0 || left < wait:
				wait = left
			}
		}
	}
	return wait
}

func (d *Decider) settledCarriers() map[decide.Uplink]decide.Condition {
	out := map[decide.Uplink]decide.Condition{}
	for gateway, uplinks := range d.carriers {
		for name, c := range uplinks {
			if c.from.IsZero() {
				out[decide.Uplink{Gateway: gateway, Physical: name}] = c.condition
			}
		}
	}
	return out
}
