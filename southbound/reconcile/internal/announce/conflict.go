package announce

import (
	"net/netip"
	"time"

	"kvnet/model"
	"kvnet/southbound/packet"
)

// A gateway that was cut off goes on responding for the addresses that have moved to another one, until its switch is
// back and clean. So the present gateway probes for such a conflict, and defends its addresses while there is one,
// and once more when the former gateway has no unwanted rule left.

const (
	// ProbeInterval is the time between two calls of Probe.
	ProbeInterval = time.Second
	// internalProbeDelay is how much later an internal address is probed than an external one. The response comes from
	// the router's MAC, which switches on the path then learn at the wrong gateway. So it is left out if the conflict is known.
	internalProbeDelay = 200 * time.Millisecond
	// ConflictTimeout is how long a conflict lasts after the last response.
	ConflictTimeout = 3 * time.Second
	// maxProbes bounds the probes of a switch in one interval. Of more addresses, a random part is probed.
	maxProbes = 400
)

var defences = []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond}

type conflictState struct {
	clean       bool // the switch was read in this session, and has lost its unwanted rules
	stale       bool // it had some
	probeSource model.MAC
	probed      map[netip.Addr]bool
	seen        time.Time // when somebody else last responded
	defended    time.Time
}

func (c *conflictState) known(now time.Time) bool { return now.Sub(c.seen) < ConflictTimeout }

// Probe has each gateway probe its addresses from a MAC, if another gateway may have unwanted rules.
func (a *Announcer) Probe(gateways map[*Switch]model.MAC) {
	a.mu.Lock()
	defer a.mu.Unlock()
	doubtful := map[*Switch]bool{}
	for s := range gateways {
		if !s.conflict.clean || a.unresponsive[s.dpid] {
			doubtful[s] = true
		}
	}
	for s, source := range gateways {
		if len(doubtful) > 1 || len(doubtful) == 1 && !doubtful[s] {
			s.probe(source)
		}
	}
}

func (s *Switch) probe(source model.MAC) {
	if s.conflict.known(time.Now()) {
		s.defend()
	}
	s.conflict.probeSource = source
	s.conflict.probed = map[netip.Addr]bool{}
	probes := 0
	for _, r := range s.bySlot {
		switch {
		case r.installed == nil:
			continue
		case r.installed.Roams:
			r.plan(probe, internalProbeDelay)
		default:
			r.plan(probe, 0)
		}
		s.conflict.probed[r.installed.Address] = true
		if probes++; probes == maxProbes {
			return
		}
	}
}

// Defend announces all addresses of the switch. Any goroutine may call it.
func (s *Switch) Defend() {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	s.defend()
}

func (s *Switch) defend() {
	s.conflict.defended = time.Now()
	for _, r := range s.bySlot {
		if comesWithRule(r.installed) {
			r.plan(defence, defences...)
		}
	}
}

// Cleaned says that the switch has no unwanted rule. It reports whether it has only now lost those that it came back with.
func (s *Switch) Cleaned() bool {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	stale := s.conflict.stale
	s.conflict.stale = false
	s.conflict.clean = s.active
	return stale
}

// Receive takes in a frame that may be the response to a probe. Any goroutine may call it.
func (s *Switch) Receive(frame []byte) {
	arp, err := packet.ParseARP(frame)
	if err == nil && arp.Op == packet.ARPReply && arp.TargetIP.IsUnspecified() && s.noteConflict(arp.SenderIP) {
		s.all.log.Warn("address conflict: another host claims a gateway's address; announcing it again",
			"switch", s.dpid, "address", arp.SenderIP, "mac", arp.SenderMAC)
	}
}

func (s *Switch) noteConflict(ip netip.Addr) (isNew bool) {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if !s.conflict.probed[ip] {
		return false
	}
	now := time.Now()
	isNew = !s.conflict.known(now)
	s.conflict.seen = now
	if now.Sub(s.conflict.defended) >= ProbeInterval/2 {
		s.defend()
	}
	return isNew
}
