package routerarp

import (
	"time"

	"kvnet/model"
)

// A check is an ordinary ARP request from one router. Its replies count for all routers on the same path.
// A MAC is replaced only if it no longer replies, so that no other host wins by being faster.
const (
	checkInterval = 30 * time.Second
	// doubtInterval applies while the last check or probe got no reply.
	doubtInterval = 5 * time.Second
	// quickChecks is how often a check without a reply is repeated after shortestPause.
	quickChecks = 2
	// collectFor is how long after the first reply a check waits for others.
	collectFor = 500 * time.Millisecond
)

// macCheck is the state of the checks on a path.
type macCheck struct {
	task
	sender     *probe    // the router whose request is open; nil: none
	sent       time.Time // of the last request
	first      model.MAC // of the first reply to it; zero: none yet
	unanswered int       // checks since the last reply, the open one too
	again      bool      // a check was asked for while this one was collecting replies
}

// checkSoon plans a check, because the MAC may have changed or a router is new to the path.
func (w *work) checkSoon(p *path) {
	c := &p.check
	if !c.first.IsZero() {
		c.again = true
		return
	}
	at := time.Now().Add(firstRequest)
	if earliest := c.sent.Add(shortestPause); earliest.After(at) {
		at = earliest
	}
	w.due.planBy(&c.task, at)
}

func (w *work) advanceCheck(p *path) {
	switch {
	case !p.check.first.IsZero():
		w.endCheck(p)
	case p.live && len(p.hop.routers[p.gateway]) > 0:
		w.startCheck(p)
	default:
		p.check.sender, p.check.unanswered = nil, 0
	}
}

func (w *work) startCheck(p *path) {
	c := &p.check
	c.sender, c.sent = nil, time.Now()
	for m := range p.hop.routers[p.gateway] {
		if r := m.probe; r != nil && !r.known.IsZero() {
			r.confirmed = false
			if c.sender == nil || r.router < c.sender.router {
				c.sender = r
			}
		}
	}
	if c.sender != nil {
		w.request(c.sender)
	}
	pause := doubtInterval
	if c.unanswered++; c.unanswered <= quickChecks {
		pause = shortestPause
	}
	w.due.plan(&c.task, c.sent.Add(pause))
	w.report(p.hop)
}

// checkReply takes in a reply to the address of a router, and reports whether it belongs to a check.
func (w *work) checkReply(r *probe, mac model.MAC, now time.Time) bool {
	p := r.member.path()
	if p == nil {
		return false
	}
	c := &p.check
	c.unanswered = 0
	if p.hop.outage() {
		w.report(p.hop)
		w.roundBy(p.hop, now)
	}
	if c.sender != r {
		return false
	}
	for m := range p.hop.routers[p.gateway] {
		if m.probe != nil && m.probe.known == mac {
			m.probe.confirmed = true
		}
	}
	if c.first.IsZero() {
		c.first = mac
		w.due.plan(&c.task, now.Add(collectFor))
	}
	return true
}

func (w *work) endCheck(p *path) {
	c := &p.check
	pause := doubtInterval
	if p.last == replied {
		pause = checkInterval
	}
	for m := range p.hop.routers[p.gateway] {
		if r := m.probe; r != nil && !r.known.IsZero() && r.known != c.first && !r.confirmed && !r.configured && !r.learning {
			w.learn(r, c.first)
		}
	}
	if c.again {
		pause = shortestPause
	}
	c.sender, c.first, c.again = nil, model.MAC{}, false
	w.due.plan(&c.task, c.sent.Add(pause))
}
