package sim

import (
	"math"
	"slices"
	"time"

	"kvnet/southbound/openflow/wire"
)

// Commands of a FLOW_MOD.
const (
	flowAdd          = 0
	flowDelete       = 3
	flowDeleteStrict = 4
)

// deletions by exact cookie are collected, so that a bundle needs one scan and the table no second index.
// Each applies to the rules below an offset, which are those that were added before it.
type deletions map[filter]int

// apply carries out a sequence of messages, and reports whether all are simulated.
func (s *Switch) apply(messages []byte) bool {
	pending := deletions{}
	now := time.Now()
	var r rule
	for len(messages) > 0 {
		msg := messages[:be.Uint16(messages[2:])]
		messages = messages[len(msg):]
		switch msg[1] {
		case wire.TypeFlowMod:
			r = appendRule(r[:0], msg, uint32(now.Unix()))
			if !s.applyFlow(msg[25], r, be.Uint64(msg[16:]), pending) {
				return false
			}
		case wire.TypeGroupMod:
			applyEntry(s.groups, msg)
		case wire.TypeMeterMod:
			applyEntry(s.meters, msg)
		case wire.TypePacketOut:
			continue
		default:
			return false
		}
		s.written = now
	}
	if len(pending) > 0 {
		for offset, r := range s.flows.all {
			inTable, inAll := filter{r[atTable], r.cookie(), math.MaxUint64}, filter{wire.AllTables, r.cookie(), math.MaxUint64}
			if offset < max(pending[inTable], pending[inAll]) {
				s.deleteRule(r)
			}
		}
	}
	s.flows.compact()
	return true
}

func (s *Switch) applyFlow(command uint8, r rule, mask uint64, pending deletions) bool {
	const emptyMatchLen = 8
	s.flowMods++
	f := filter{r[atTable], r.cookie(), mask}
	switch {
	case command == flowAdd:
		s.flows.add(r)
	case command == flowDeleteStrict:
		if _, old := s.flows.find(r.key()); old != nil && f.selects(old) {
			s.deleteRule(old)
		}
	case command != flowDelete || len(r.match()) > emptyMatchLen:
		return false
	case mask == math.MaxUint64:
		pending[f] = len(s.flows.records)
	default:
		for _, old := range s.flows.all {
			if f.selects(old) {
				s.deleteRule(old)
			}
		}
	}
	return true
}

func (s *Switch) deleteRule(r rule) {
	const sendFlowRemoved, reasonDelete = 1, 2
	s.flows.remove(r)
	for _, c := range s.controllers {
		if r[atFlags]&sendFlowRemoved != 0 && c.role == wire.RoleMaster {
			c.send(wire.TypeFlowRemoved, 0, r[atCookie:atAdded], r[atPriority:atMatch], []byte{reasonDelete, r[atTable], 29: 0}, r.match())
		}
	}
}

// applyEntry carries out a GROUP_MOD or METER_MOD. With its length in place of its command, the body of either is
// the entry of a multipart reply.
func applyEntry(entries map[uint32][]byte, msg []byte) {
	const commandDelete = 2
	body := slices.Clone(msg[wire.HeaderLen:])
	id := be.Uint32(body[4:])
	if be.Uint16(body) == commandDelete {
		delete(entries, id)
		return
	}
	be.PutUint16(body, uint16(len(body)))
	entries[id] = body
}
