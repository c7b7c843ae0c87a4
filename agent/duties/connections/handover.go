package connections

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
	"kvnet/handlers"
)

const (
	// handoverMargin is enough for the leader to move a port binding, and for the agents to copy the last snapshot.
	handoverMargin = 5 * time.Second
	// maxHeld is what a node's meters pass in that time.
	maxHeld = 10000
)

// handovers holds events back while a node may take a response for a request, because their VM migrates.
//
// The target lacks the youngest connections until it has the last snapshot. After that, its conntrack knows the direction.
// The source still gets the VM's packets until the leader learns of the handover, and never sees their requests.
type handovers struct {
	mu    sync.Mutex
	moves map[string]trackedMove
	held  map[heldKey]event
}

type trackedMove struct {
	agentapi.Move
	// arrived is when the agent learned of the latest handover.
	arrived time.Time
}

type heldKey struct {
	port handlers.Subject
	connection
}

// mayBeResponse reports whether a packet could belong to a connection that another node has seen.
func mayBeResponse(t tuple, transport []byte) bool {
	if t.protocol == layers.IPProtocolTCP && len(transport) >= header.TCPMinimumSize {
		return header.TCP(transport).Flags().Contains(header.TCPFlagAck)
	}
	return !t.isICMP()
}

func (m trackedMove) concerns(e event) bool {
	local := e.source.Addr()
	if e.ingress {
		local = e.destination.Addr()
	}
	return uint32(m.Zone) == e.zone && slices.ContainsFunc(m.Addresses, func(p netip.Prefix) bool { return p.Contains(local) })
}

func (m trackedMove) arrivedNear(e event) bool { return e.time.Sub(m.arrived).Abs() < handoverMargin }

func (h *handovers) follow(moves *agentapi.Moves) {
	h.mu.Lock()
	defer h.mu.Unlock()
	current := map[string]trackedMove{}
	for _, m := range cmp.Or(moves, &agentapi.Moves{}).List {
		tracked := h.moves[m.ID]
		if m.Phase == agentapi.MoveArrived && tracked.Phase != m.Phase {
			tracked.arrived = time.Now()
		}
		tracked.Move = m
		current[m.ID] = tracked
	}
	h.moves = current
}

// hold reports whether it keeps an event for release. Beyond maxHeld, a doubtful line is better than none.
func (h *handovers) hold(e event) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	inDoubt := e.mayBeResponse && h.hasMove(e, func(m trackedMove) bool {
		return (m.Phase == agentapi.MoveCopying || m.arrivedNear(e)) && (e.ingress || !m.IsSource)
	})
	if !inDoubt || len(h.held) >= maxHeld {
		return false
	}
	if h.held == nil {
		h.held = map[heldKey]event{}
	}
	key := heldKey{e.port, e.connection}
	if _, repeated := h.held[key]; !repeated {
		h.held[key] = e
	}
	return true
}

// release returns the events that were held before a time. It only counts those of ports that have left meanwhile.
func (h *handovers) release(before time.Time) (events []event, departed uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, e := range h.held {
		if e.time.After(before) {
			continue
		}
		delete(h.held, key)
		if h.hasMove(e, func(m trackedMove) bool { return m.IsSource && m.arrivedNear(e) }) {
			departed++
		} else {
			events = append(events, e)
		}
	}
	slices.SortFunc(events, func(a, b event) int { return a.time.Compare(b.time) })
	return events, departed
}

// hasMove reports whether a move of the event's port meets a condition. The caller holds the lock.
func (h *handovers) hasMove(e event, condition func(trackedMove) bool) bool {
	for _, m := range h.moves {
		if m.concerns(e) && condition(m) {
			return true
		}
	}
	return false
}

// releaseHeld logs the held events that have turned out to be requests.
func (l *Log) releaseHeld(before time.Time) {
	events, departed := l.handovers.release(before)
	l.output.lose(loss{Reason: atHandover}, departed)
	for _, e := range events {
		if !conntrack.IsResponse(uint16(e.zone), uint8(e.protocol), e.source, e.destination) {
			l.add(e)
		}
	}
}
