// Package announce decides when switches send gratuitous ARP and its IPv6 counterparts.
//
// An announcement belongs to a responder, which is the rule that responds for an address. It is sent when a switch has confirmed
// that rule, and all others have confirmed that theirs are gone. It is sent again when its uplink has changed.
package announce

import (
	"container/list"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// Announcer tracks which switches respond for each address.
type Announcer struct {
	log    *slog.Logger
	runsAt RunsAt

	mu         sync.Mutex // also guards all switches
	responders map[address]map[*responder]struct{}
	// unresponsive switches are connected, but cannot confirm a removal. Nobody waits for them.
	unresponsive map[model.DPID]bool
	// postponed has the addresses of unresponsive switches that another switch has lost meanwhile.
	postponed map[model.DPID]map[address]struct{}
}

// RunsAt reports whether the VM of a port is known to run behind a switch. It must not block.
type RunsAt func(port model.MAC, bridge model.DPID) bool

type address struct {
	ip    netip.Addr
	scope string
}

func addressOf(a *flow.Announcement) address { return address{a.Address, a.Scope} }

// responder is a slot of a switch whose rule has an announcement, or should have one.
type responder struct {
	on                *Switch
	wanted, installed *flow.Announcement
	arriving          bool // the bundle under way adds it, or changes what it announces
	schedule          []transmission
	queued            *list.Element // in the switch's refreshQueue, or nil
	refreshAt         time.Time
	uplinkDeadline    time.Time // zero unless it is in the switch's uplinkQueue
}

// New returns an announcer without switches.
func New(log *slog.Logger, runsAt RunsAt) *Announcer {
	return &Announcer{
		log:          log,
		runsAt:       runsAt,
		responders:   map[address]map[*responder]struct{}{},
		unresponsive: map[model.DPID]bool{},
		postponed:    map[model.DPID]map[address]struct{}{},
	}
}

// SetUnresponsive records whether a connected switch has stopped responding.
func (a *Announcer) SetUnresponsive(d model.DPID, unresponsive bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !unresponsive {
		delete(a.unresponsive, d)
		for addr := range a.postponed[d] {
			a.announceRemaining(addr, nil)
		}
		delete(a.postponed, d)
		return
	}
	a.unresponsive[d] = true
	for addr, responders := range a.responders {
		for r := range responders {
			if r.on.dpid == d {
				a.announceRemaining(addr, r.on)
				break
			}
		}
	}
}

// Unresponsive returns what SetUnresponsive has recorded.
func (a *Announcer) Unresponsive(d model.DPID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.unresponsive[d]
}

// elsewhere reports whether another switch responds for an address.
func (a *Announcer) elsewhere(addr address, s *Switch) bool {
	for r := range a.responders[addr] {
		if r.on != s && !a.unresponsive[r.on.dpid] {
			return true
		}
	}
	return false
}

// isHereAlone reports whether the responder is installed, and its address or VM is nowhere else. An unresponsive
// switch would send a frame late, when the address may have moved.
func (r *responder) isHereAlone() bool {
	all := r.on.all
	if r.installed == nil || r.wanted == nil || all.unresponsive[r.on.dpid] || all.elsewhere(addressOf(r.wanted), r.on) {
		return false
	}
	return r.wanted.VM.IsZero() || all.runsAt(r.wanted.VM, r.on.dpid)
}

// comesWithRule reports whether an announcement is sent when its rule arrives. It may be nil.
func comesWithRule(a *flow.Announcement) bool { return a != nil && a.VM.IsZero() }

// mustWait reports whether a responder would be new for an address that another switch still has.
func (a *Announcer) mustWait(r *responder, next *flow.Announcement) bool {
	known := r.installed != nil && addressOf(r.installed) == addressOf(next)
	return !known && a.elsewhere(addressOf(next), r.on)
}

// install records what the rule of a responder announces now; nil: nothing.
func (a *Announcer) install(r *responder, next *flow.Announcement) {
	former := r.installed
	r.installed = next
	if former != nil && (next == nil || addressOf(next) != addressOf(former)) {
		addr := addressOf(former)
		if delete(a.responders[addr], r); len(a.responders[addr]) == 0 {
			delete(a.responders, addr)
		}
		a.announceRemaining(addr, r.on)
	}
	if next != nil {
		addr := addressOf(next)
		if a.responders[addr] == nil {
			a.responders[addr] = map[*responder]struct{}{}
		}
		a.responders[addr][r] = struct{}{}
	}
}

// announceRemaining announces an address that has left a switch, if exactly one other still has it. left may be nil.
func (a *Announcer) announceRemaining(addr address, left *Switch) {
	a.postpone(addr, left)
	var remaining []*responder
	for r := range a.responders[addr] {
		switch {
		case a.unresponsive[r.on.dpid]:
		case r.on == left || len(remaining) > 0 && remaining[0].on != r.on:
			return
		default:
			remaining = append(remaining, r)
		}
	}
	for _, r := range remaining {
		if comesWithRule(r.installed) {
			r.repeat()
			r.plan(gratuitous, 0)
		}
	}
}

// postpone records an address for each unresponsive switch that has it, so that SetUnresponsive can announce it later.
func (a *Announcer) postpone(addr address, left *Switch) {
	for r := range a.responders[addr] {
		d := r.on.dpid
		if r.on == left || !a.unresponsive[d] {
			continue
		}
		if a.postponed[d] == nil {
			a.postponed[d] = map[address]struct{}{}
		}
		a.postponed[d][addr] = struct{}{}
	}
}

var (
	// repeats are when an announcement is sent again.
	repeats = []time.Duration{time.Second, 3 * time.Second}
	// roamingRepeats are added for a MAC that moves with the responder. Open vSwitch as
	// a switch on the path counts packets, and so learns from them, up to 500 ms late.
	roamingRepeats = []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond}
)

type transmission struct {
	at   time.Time
	kind packetKind
}

type packetKind uint8

const (
	gratuitous packetKind = iota
	probe                 // asks whether somebody else responds
	defence               // somebody else does
	refresh               // for an upstream router that has missed the others
	newUplink             // like gratuitous, but only while the address is nowhere else
)

// repeat replaces the schedule of a responder that has just been announced.
func (r *responder) repeat() {
	r.schedule = nil
	r.plan(gratuitous, repeats...)
	if r.installed.Roams {
		r.plan(gratuitous, roamingRepeats...)
	}
}

func (r *responder) plan(kind packetKind, delays ...time.Duration) {
	now := time.Now()
	for _, d := range delays {
		r.schedule = append(r.schedule, transmission{now.Add(d), kind})
	}
	r.on.scheduled[r] = struct{}{}
	r.on.wake()
}
