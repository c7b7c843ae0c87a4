package reconcile

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// repeats are when an announcement is sent again after the first one.
var repeats = []time.Duration{time.Second, 3 * time.Second}

// roamingRepeats are added for a MAC that moves with the responder. Open vSwitch as
// a switch on the way counts packets, and so learns from them, up to 500 ms late.
var roamingRepeats = []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond}

// recent is the age of a responder below which a leader that takes over repeats
// its announcements: the former leader may have died between them.
const recent = 10 * time.Second

// responderKey names the ARP responder of an address, wherever it is.
type responderKey struct {
	address netip.Addr
	scope   string
}

func responderOf(a *flow.Announcement) responderKey { return responderKey{a.Address, a.Scope} }

type responder struct {
	key responderKey
	c   *cell
}

// announcer tracks which switches answer for each address. An address is announced only
// when one switch is left that answers for it.
type announcer struct {
	mu sync.Mutex
	on map[responderKey]map[*cell]*target // the rules that are its responder, and where
	// silent are the switches that are connected but not heard. Nobody waits for them:
	// the removal of a responder can't be acknowledged.
	silent map[model.DPID]bool
}

// placed is a responder on a switch.
type placed struct {
	t *target
	c *cell
}

func newAnnouncer() *announcer {
	return &announcer{on: map[responderKey]map[*cell]*target{}, silent: map[model.DPID]bool{}}
}

// elsewhere reports whether the responder is on another switch than d.
func (a *announcer) elsewhere(k responderKey, d model.DPID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.isElsewhere(k, d)
}

func (a *announcer) isElsewhere(k responderKey, d model.DPID) bool {
	for _, t := range a.on[k] {
		if t.dpid != d && !a.silent[t.dpid] {
			return true
		}
	}
	return false
}

// came records a responder on t. It reports whether the responder is elsewhere, too: then
// it is announced when it has left there.
func (a *announcer) came(k responderKey, t *target, c *cell) (wait bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.on[k] == nil {
		a.on[k] = map[*cell]*target{}
	}
	if a.on[k][c] == t {
		return false
	}
	a.on[k][c] = t
	return a.isElsewhere(k, t.dpid)
}

// went records that a rule is a responder no longer, and returns what is to be announced.
func (a *announcer) went(k responderKey, c *cell) []placed {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.on[k][c]
	if t == nil {
		return nil
	}
	delete(a.on[k], c)
	return a.left(k, t.dpid)
}

// gone forgets all responders of a switch that is known to be gone, and returns what is
// to be announced.
func (a *announcer) gone(d model.DPID) (out []placed) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for k, on := range a.on {
		n := len(on)
		maps.DeleteFunc(on, func(_ *cell, t *target) bool { return t.dpid == d })
		if len(on) < n {
			out = append(out, a.left(k, d)...)
		}
	}
	return out
}

// silence records whether a switch is silent, and returns what is to be announced.
func (a *announcer) silence(d model.DPID, silent bool) (out []placed) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !silent {
		delete(a.silent, d)
		return nil
	}
	a.silent[d] = true
	for k, on := range a.on {
		for _, t := range on {
			if t.dpid == d {
				out = append(out, a.left(k, d)...)
				break
			}
		}
	}
	return out
}

func (a *announcer) isSilent(d model.DPID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.silent[d]
}

// responders lists the rules of a switch that answer for addresses. Those of a silent
// one are among them.
func (a *announcer) responders(d model.DPID) (out []*cell) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, on := range a.on {
		for c, t := range on {
			if t.dpid == d {
				out = append(out, c)
			}
		}
	}
	return out
}

// left returns the responders that are to be announced after one has left the switch d:
// those of the only switch that still answers, if that is another one.
func (a *announcer) left(k responderKey, d model.DPID) (out []placed) {
	for c, t := range a.on[k] {
		switch {
		case a.silent[t.dpid]:
		case t.dpid == d || len(out) > 0 && out[0].t != t:
			return nil
		default:
			out = append(out, placed{t, c})
		}
	}
	if len(a.on[k]) == 0 {
		delete(a.on, k)
	}
	return out
}

// buildAnnouncements adds the packet-outs of responders that the bundle adds and
// that are nowhere else. Called with t.mu held.
func (t *target) buildAnnouncements(ops *[]op, msgs *[]openflow.Message) {
	for _, o := range *ops {
		if o.kind != opFlowAdd || o.spec.announce == nil {
			continue
		}
		if o.c.have && o.c.haveInPort == o.inPort && !news(o.c.haveAnn(), o.spec.announce) {
			continue // only its actions change
		}
		answered := o.c.have && o.c.haveAnn() != nil && responderOf(o.c.haveAnn()) == responderOf(o.spec.announce)
		if !answered && t.e.announcer.elsewhere(responderOf(o.spec.announce), t.dpid) {
			continue
		}
		for _, m := range t.announcement(o.spec.announce) {
			*ops = append(*ops, op{kind: opAnnounce, owner: o.owner, c: o.c})
			*msgs = append(*msgs, m)
		}
	}
}

// news reports whether a says something else than was announced before: of another
// address, or with another MAC.
func news(before, a *flow.Announcement) bool {
	return a != nil && (before == nil || responderOf(before) != responderOf(a) || before.Frame != a.Frame)
}

// announcement are the packet-outs of a: one through its actions, or else one for each of
// its ports that the switch has.
func (t *target) announcement(a *flow.Announcement) []openflow.Message {
	if len(a.Actions) == 0 {
		return t.leave(a, []byte(a.Frame))
	}
	m, err := openflow.PacketThrough(a.Actions, []byte(a.Frame))
	if err != nil {
		t.e.log.Error("cannot encode a gratuitous ARP or neighbour advertisement", "switch", t.dpid, "address", a.Address, "error", err)
		return nil
	}
	return []openflow.Message{m}
}

// leave are the packet-outs of a frame by the ports of a.
func (t *target) leave(a *flow.Announcement, frame []byte) (msgs []openflow.Message) {
	for _, port := range a.Ports {
		p, missing := t.ports.resolve(port)
		if missing != "" {
			continue
		}
		m, err := openflow.PacketOut(p, frame)
		if err != nil {
			t.e.log.Error("cannot encode a gratuitous ARP or neighbour advertisement", "switch", t.dpid, "address", a.Address, "error", err)
			continue
		}
		msgs = append(msgs, m)
	}
	return msgs
}

// answer settles what came and went with an answered bundle, outside t.mu.
func (t *target) answer(came, went []responder, now time.Time) {
	var free []placed
	for _, r := range went {
		free = append(free, t.e.announcer.went(r.key, r.c)...)
	}
	for _, r := range came {
		if !t.e.announcer.came(r.key, t, r.c) {
			t.schedule(r.c, now)
		}
	}
	announceRemaining(free, now)
}

// announceRemaining announces responders that have left another switch.
func announceRemaining(free []placed, now time.Time) {
	for _, d := range free {
		d.t.schedule(d.c, now, 0)
	}
}

// scheduleFreed plans the announcements on other switches that waited for what
// this one has lost.
func (t *target) scheduleFreed(now time.Time) {
	t.mu.Lock()
	free := t.freed
	t.freed = nil
	t.mu.Unlock()
	announceRemaining(free, now)
}

// schedule plans the repeated announcements of a cell's responder, and those at
// further times.
func (t *target) schedule(c *cell, now time.Time, further ...time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	after := slices.Concat(further, repeats)
	if w := c.winner(); w != nil && w.announce != nil && w.announce.Roams {
		after = append(after, roamingRepeats...)
	}
	// The responder came again: what was planned for it before is void.
	rest := t.sched[:0]
	for _, s := range t.sched {
		if s.c != c {
			rest = append(rest, s)
		}
	}
	t.sched = rest
	for _, d := range after {
		t.sched = append(t.sched, scheduled{at: now.Add(d), c: c})
	}
	t.wake()
}

// dueAnnouncements takes the messages that are due; called with t.mu held.
func (t *target) dueAnnouncements(now time.Time) []openflow.Message {
	var msgs []openflow.Message
	rest := t.sched[:0]
	for _, s := range t.sched {
		if s.at.After(now) {
			rest = append(rest, s)
			continue
		}
		// Only what is still answered for here is announced.
		w := s.c.winner()
		if t.blocked != "" || !s.c.have || w == nil || w.announce == nil {
			continue
		}
		switch s.kind {
		case arpAnnouncement:
			msgs = append(msgs, t.announcement(w.announce)...)
		case arpQuestion:
			msgs = append(msgs, t.question(w.announce, now)...)
		case arpDefence:
			msgs = append(msgs, t.defence(w.announce)...)
		}
	}
	t.sched = rest
	return msgs
}
