package gateways

import (
	"context"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// history is what a snapshot does not show of a gateway.
type history struct {
	connected, reachable bool               // the bridge with the routers, when it was last observed
	loss                 *loss              // nil: the gateway is not lost
	carriers             map[string]carrier // by physical network
}

// loss is when a gateway became INCOMPLETE or began to reconnect.
type loss struct {
	at           time.Time
	slack        time.Duration
	cutGraceOver bool
}

func (m *Monitor) updateHistory(ctx context.Context, db state.Snapshot, n *model.Node) *history {
	h := m.histories[n.Hostname]
	if h == nil {
		h = &history{}
		m.histories[n.Hostname] = h
	}
	sw := db.Switch(n.GatewayDPID())
	if h.connected && sw != nil && !sw.Connected {
		m.watchRestart(ctx, n)
	}
	reachable := decide.Heard(db, n)
	if reachable && !h.reachable {
		// Bridges reconnect one by one, and the probes that kept the routers here end with this one. So the timeouts start again.
		h.loss = nil
	}
	h.connected = sw != nil && sw.Connected
	h.reachable = reachable
	h.loss = m.nextLoss(h.loss, db.NodeStatus(n.Hostname))
	h.carriers = nextCarriers(db, n, h.carriers)
	return h
}

func (m *Monitor) nextLoss(l *loss, status *model.NodeStatus) *loss {
	if status == nil || status.State != model.NodeIncomplete || status.Degraded {
		return nil
	}
	if l == nil {
		l = &loss{at: time.Now()}
	}
	// The slack may still grow: overload is recognised only at its second delay, and the first may have cost the connection.
	if !l.cutGraceOver {
		l.slack = max(l.slack, m.c.Slack())
		l.cutGraceOver = !m.lostWithin(l, m.c.CutGrace)
	}
	return l
}

func (m *Monitor) lostWithin(l *loss, grace time.Duration) bool {
	return l != nil && !m.jobs.Passed(l.at.Add(l.slack+grace))
}

// condition is one gateway's part of decide.Gateways, which explains the fields.
type condition struct {
	able, foreign, drained, cordoned, restarting, cut, lost bool

	unreachable *decide.Unheard
	carriers    map[string]decide.Condition
}

func (m *Monitor) conditionOf(db state.Snapshot, n *model.Node, h *history) condition {
	sw := db.Switch(n.GatewayDPID())
	status := db.NodeStatus(n.Hostname)
	late := m.Late(db, n)
	c := condition{
		able:       h.reachable && status.Operable(),
		drained:    n.Drained,
		cordoned:   n.Cordoned,
		restarting: !n.Drained && m.isRestarting(db, n.Hostname),
		cut:        m.lostWithin(h.loss, m.c.CutGrace) && decide.AnyConnected(db, n, late),
		lost:       m.lostWithin(h.loss, m.c.LostGrace),
		carriers:   m.settled(h.carriers),
	}
	// After a restore, a node takes no rules until its OVSDB has been read.
	c.foreign = c.able && (sw.Foreign || status.Unconfirmed)
	if !h.reachable && (status.Operable() || h.loss != nil) {
		c.unreachable = &decide.Unheard{
			Answers:  m.probes.Get(db, n.Hostname),
			Complete: status.Operable(),
			Awaited:  m.c.ProbeResults != nil && (h.loss == nil || m.lostWithin(h.loss, m.c.AnswerGrace)),
			Coming:   sw == nil && !late,
		}
	}
	return c
}

func (c condition) addTo(g *decide.Gateways, hostname string) {
	addIf := func(is bool, list *[]string) {
		if is {
			*list = append(*list, hostname)
		}
	}
	addIf(c.able, &g.Able)
	addIf(c.foreign, &g.Foreign)
	addIf(c.drained, &g.Drained)
	addIf(c.cordoned, &g.Cordoned)
	addIf(c.restarting, &g.Restarting)
	addIf(c.cut, &g.Cut)
	addIf(c.lost, &g.Lost)
	if c.unreachable != nil {
		g.Unheard[hostname] = *c.unreachable
	}
	c.addCarriers(g.Carriers, hostname)
}

func (c condition) addCarriers(to map[decide.Uplink]decide.Condition, hostname string) {
	for network, carrier := range c.carriers {
		to[decide.Uplink{Gateway: hostname, Physical: network}] = carrier
	}
}
