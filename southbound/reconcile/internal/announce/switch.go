package announce

import (
	"iter"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Recent is the age of a responder below which a leader that takes over repeats its
// announcements: the former leader may have died between them.
const Recent = 10 * time.Second

// Switch has the responders of one switch. Its methods are for that switch's syncer, unless they say otherwise.
type Switch struct {
	all  *Announcer
	dpid model.DPID
	wake func()

	// bySlot is written only by the syncer, which therefore reads it without the lock. Most rules are no responders.
	bySlot    map[ruleset.Slot]*responder
	scheduled map[*responder]struct{}
	active    bool // it has been read in this session, and may be written to
	conflict  conflictState
	refreshes refreshQueue
	uplinks   uplinkQueue
}

// NewSwitch returns a switch that calls wake when Due has news. wake must not block.
func (a *Announcer) NewSwitch(d model.DPID, wake func()) *Switch {
	return &Switch{all: a, dpid: d, wake: wake, bySlot: map[ruleset.Slot]*responder{}, scheduled: map[*responder]struct{}{}}
}

// update changes the responder in a flow's slot, if there is one or the flow has an announcement.
func (s *Switch) update(f *ruleset.Flow, change func(*responder, *flow.Announcement)) {
	var a *flow.Announcement
	if f.Stateful {
		a = f.Rule().Announcement()
	}
	r := s.bySlot[f.Slot]
	if r == nil && a == nil {
		return
	}
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if r == nil {
		r = &responder{on: s}
		s.bySlot[f.Slot] = r
	}
	change(r, a)
	switch {
	case r.wanted == nil && r.installed == nil:
		delete(s.bySlot, f.Slot)
		s.refreshes.remove(r)
	case r.wanted != nil && r.wanted.Refresh != "":
		s.refreshes.add(r)
	}
}

// Wanted records whether the switch should have a flow.
func (s *Switch) Wanted(f *ruleset.Flow, wanted bool) {
	s.update(f, func(r *responder, a *flow.Announcement) {
		r.wanted = nil
		if wanted {
			r.wanted = a
		}
	})
}

// Sending returns the packets for the end of the bundle that adds a flow.
func (s *Switch) Sending(f *ruleset.Flow, ports ruleset.Ports) []openflow.Message {
	var announce *flow.Announcement
	s.update(f, func(r *responder, a *flow.Announcement) {
		r.arriving = comesWithRule(a) && (r.installed == nil || addressOf(r.installed) != addressOf(a) || r.installed.Frame != a.Frame)
		if r.arriving && !s.all.mustWait(r, a) {
			announce = a
		}
	})
	if announce == nil {
		return nil
	}
	return s.encode(duePacket{announcement: announce}, ports)
}

// Installed records what the switch has confirmed.
func (s *Switch) Installed(f *ruleset.Flow, installed bool) {
	s.update(f, func(r *responder, a *flow.Announcement) {
		if !installed || !s.active {
			a = nil
		}
		s.confirm(r, a, r.arriving)
	})
}

func (s *Switch) confirm(r *responder, a *flow.Announcement, repeat bool) {
	repeat = repeat && comesWithRule(a) && !s.all.mustWait(r, a)
	r.arriving = false
	s.all.install(r, a)
	if repeat {
		r.repeat()
	}
}

// Read takes in the wanted flows that a switch has at the start of a session, and whether it has unwanted ones.
func (s *Switch) Read(wanted iter.Seq2[*ruleset.Flow, time.Duration], hasUnwanted bool) {
	s.all.mu.Lock()
	s.active = true
	s.conflict.clean = false
	s.conflict.stale = hasUnwanted
	s.all.mu.Unlock()
	if len(s.bySlot) == 0 {
		return
	}
	for f, age := range wanted {
		s.update(f, func(r *responder, a *flow.Announcement) {
			s.all.install(r, a)
			s.confirm(r, a, age < Recent)
		})
	}
}

// Disconnected says that the switch's responders cannot be removed, so they count as gone. Any goroutine may call it.
func (s *Switch) Disconnected() {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if !s.active {
		return
	}
	s.active = false
	s.conflict.clean = false
	for _, r := range s.bySlot {
		s.all.install(r, nil)
		r.schedule = nil
	}
	clear(s.scheduled)
}

// Due returns the packets to send now, and when the next are due; zero: none are scheduled.
func (s *Switch) Due(ports ruleset.Ports) (msgs []openflow.Message, next time.Time) {
	due, next := s.takeDue(time.Now())
	for _, p := range due {
		msgs = append(msgs, s.encode(p, ports)...)
	}
	return msgs, next
}

func (s *Switch) takeDue(now time.Time) (due []duePacket, next time.Time) {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	due, next = s.refreshes.takeDue(now)
	wakeAt := func(at time.Time) {
		if next.IsZero() || !at.IsZero() && at.Before(next) {
			next = at
		}
	}
	s.uplinks.enqueue(s, now)
	s.uplinks.startBatch(now)
	wakeAt(s.uplinks.nextBatch(now))
	for r := range s.scheduled {
		r.schedule = slices.DeleteFunc(r.schedule, func(t transmission) bool {
			switch {
			case t.at.After(now):
				wakeAt(t.at)
				return false
			case r.installed == nil || r.wanted == nil:
			case t.kind == newUplink && !r.isHereAlone():
			case t.kind == probe && r.wanted.Roams && s.conflict.known(now): // see internalProbeDelay
			default:
				due = append(due, duePacket{r.wanted, t.kind, s.conflict.probeSource})
			}
			return true
		})
		if len(r.schedule) == 0 {
			r.schedule = nil
			delete(s.scheduled, r)
		}
	}
	return due, next
}
