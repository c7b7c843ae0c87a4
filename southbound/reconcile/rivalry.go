package reconcile

import (
	"net/netip"
	"time"

	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/packet"
)

// A gateway that was cut off goes on answering for the addresses that have moved to
// another one, until its switch is back and cleaned. So the present owner asks each
// second whether somebody else answers, and announces its addresses while that is so,
// and once more when the former gateway has no rule left that nobody wants.

const (
	// askRivals is the time between two questions about an address.
	askRivals = time.Second
	// insideLater is how much later than outside an address inside is asked for. The
	// answer to that comes from the router's MAC, and switches on the way learn that it
	// is at the other gateway. So it is left out if the answer is known from outside.
	insideLater = 200 * time.Millisecond
	// rivalFor is how long somebody who has answered counts as there.
	rivalFor = 3 * time.Second
	// maxQuestions bounds how many addresses of a switch are asked for at a time. Of
	// more, others are asked for each time.
	maxQuestions = 400
)

// contested are when addresses are announced after somebody else has answered.
var contested = []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond}

// rivalry is what a target knows of others that answer for its addresses.
type rivalry struct {
	clean bool // the switch was read in this session, and has no rule that nobody wants
	stale bool // in this session it had such rules
	asked map[netip.Addr]bool
	seen  time.Time // when somebody else answered last
	told  time.Time // when the addresses were announced for that reason
}

// unwanted reports whether the switch has rules that are to be deleted; called with t.mu
// held.
func (t *target) unwanted() bool {
	if len(t.orphans) > 0 || len(t.strays) > 0 {
		return true
	}
	for _, c := range t.dirty.all() {
		if c.have && c.winner() == nil {
			return true
		}
	}
	return false
}

// cleaned notes whether the former rules of a switch that has come back are gone. The
// first time that they are, the owners of moved addresses announce them once more.
// Called with t.mu held; confirmed says that this is to be done, without t.mu.
func (t *target) cleaned() (confirmed bool) {
	r := &t.rivalry
	if r.clean || !t.synced {
		return false
	}
	if t.unwanted() {
		return false
	}
	r.clean = true
	return r.stale
}

// gateways are the targets of the bridges that run routers.
func (e *Engine) gateways() (out []*target) {
	for n := range e.db.Snapshot().Gateways() {
		if t := e.existing(n.GatewayDPID()); t != nil {
			out = append(out, t)
		}
	}
	return out
}

// askForRivals has all gateways ask for their addresses, if another gateway may have
// rules that nobody wants.
func (e *Engine) askForRivals(now time.Time) {
	gateways := e.gateways()
	doubtful := map[*target]bool{}
	for _, t := range gateways {
		t.mu.Lock()
		if t.session == nil || !t.rivalry.clean || e.announcer.isSilent(t.dpid) {
			doubtful[t] = true
		}
		t.mu.Unlock()
	}
	for _, t := range gateways {
		if others := len(doubtful); others > 1 || others == 1 && !doubtful[t] {
			t.askForRivals(e.announcer.responders(t.dpid), now)
		}
	}
}

// askForRivals plans the questions about some of the switch's addresses, or their
// announcement if it is known that somebody else answers.
func (t *target) askForRivals(responders []*cell, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.session == nil || t.blocked != "" || len(responders) == 0 {
		return
	}
	if now.Sub(t.rivalry.seen) < rivalFor {
		t.contest(responders, now)
	}
	t.rivalry.asked = map[netip.Addr]bool{}
	for _, c := range responders[:min(len(responders), maxQuestions)] {
		if w := c.winner(); w != nil && w.announce != nil {
			at := now
			if w.announce.Roams {
				at = now.Add(insideLater)
			}
			t.rivalry.asked[w.announce.Address] = true
			t.sched = append(t.sched, scheduled{at, c, arpQuestion})
		}
	}
	t.wake()
}

// contest plans the announcement of addresses for which somebody else answers; called
// with t.mu held.
func (t *target) contest(responders []*cell, now time.Time) {
	t.rivalry.told = now
	for _, c := range responders {
		for _, d := range contested {
			t.sched = append(t.sched, scheduled{now.Add(d), c, arpDefence})
		}
	}
	t.wake()
}

// announceOnceMore has the gateways but one announce their addresses.
func (e *Engine) announceOnceMore(but *target) {
	now := time.Now()
	for _, t := range e.gateways() {
		if t == but {
			continue
		}
		responders := e.announcer.responders(t.dpid)
		t.mu.Lock()
		if t.session != nil && t.blocked == "" {
			t.contest(responders, now)
		}
		t.mu.Unlock()
	}
}

// defence are the packet-outs that tell everybody where the address of a is, although
// somebody else answers for it; called with t.mu held. On internal networks it is an
// ARP reply, because the other gateway would answer a request from the router's MAC.
func (t *target) defence(a *flow.Announcement) []openflow.Message {
	announced, err := packet.ParseARP([]byte(a.Frame))
	if a.Roams || err != nil {
		return t.announcement(a)
	}
	return t.leave(a, packet.Tagged(packet.DefenceFrame(announced.SenderMAC, a.Address), announced.VLAN))
}

// question are the packet-outs that ask whether somebody else answers for the
// address of a; called with t.mu held.
func (t *target) question(a *flow.Announcement, now time.Time) []openflow.Message {
	if a.Roams && now.Sub(t.rivalry.seen) < rivalFor {
		return nil
	}
	snap := t.e.db.Snapshot()
	n := snap.NodeByBridge(t.dpid)
	announced, err := packet.ParseARP([]byte(a.Frame))
	if n == nil || err != nil {
		return nil
	}
	return t.leave(a, packet.Tagged(packet.ProbeFrame(desired.ExternalMAC(snap.View, n.Hostname), packet.Broadcast, a.Address), announced.VLAN))
}

// hearRival takes in an answer to a question of a switch: somebody else answers for an
// address of the switch. The rule of handlers/liveness brings such answers.
func (e *Engine) hearRival(d model.DPID, _ uint32, frame []byte) {
	a, err := packet.ParseARP(frame)
	if err != nil || a.Op != packet.ARPReply || !a.TargetIP.IsUnspecified() {
		return
	}
	t := e.existing(d)
	if t == nil {
		return
	}
	now := time.Now()
	t.mu.Lock()
	mine := t.rivalry.asked[a.SenderIP]
	first := now.Sub(t.rivalry.seen) >= rivalFor
	if mine {
		t.rivalry.seen = now
	}
	tell := mine && now.Sub(t.rivalry.told) >= askRivals/2
	if tell {
		t.rivalry.told = now
	}
	t.mu.Unlock()
	if !tell {
		return
	}
	if first {
		e.log.Warn("address conflict: another host claims a gateway's address; announcing it again", "switch", d, "address", a.SenderIP, "mac", a.SenderMAC)
	}
	responders := e.announcer.responders(d)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.contest(responders, now)
}
