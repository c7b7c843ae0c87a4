package sim

import (
	"bytes"
	"net/netip"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

// The offsets in an untagged ARP frame.
const (
	atEthType   = 12
	atOpcode    = 20
	atSenderMAC = 22
	atSenderIP  = 28
	atTargetMAC = 32
	atTargetIP  = 38
	arpLen      = 42
)

const arpRequest, arpReply = 1, 2

var nextHopMAC = []byte{0x52, 0, 0, 0, 0, 1}

// packetOut lets the leader's probes of the next hop succeed. The next hop responds to ARP on every port, and a reply that
// the leader sends through the tables returns to it. All other packets are lost.
func (s *Switch) packetOut(c *controller, msg []byte) {
	const atActionsLen, atActions, outputLen = 16, 24, 16
	actions := msg[atActions:][:be.Uint16(msg[atActionsLen:])]
	frame := msg[atActions+len(actions):]
	isARP := len(frame) >= arpLen && be.Uint16(frame[atEthType:]) == flow.EthTypeARP
	if !s.nextHop.IsValid() || len(actions) < outputLen || !isARP {
		return
	}
	port := be.Uint32(actions[len(actions)-outputLen+4:])
	switch opcode := be.Uint16(frame[atOpcode:]); {
	case opcode == arpReply && port == flow.Table.Number:
		s.receiveReply(c, flow.Controller.Number, frame)
	case opcode == arpRequest && targetOf(frame) == s.nextHop:
		header := slices.Concat(frame[atSenderMAC:atSenderIP], nextHopMAC, frame[atEthType:atOpcode], []byte{0, arpReply})
		s.receiveReply(c, port, slices.Concat(header, nextHopMAC, s.nextHop.AsSlice(), frame[atSenderMAC:atTargetMAC]))
	}
}

func targetOf(frame []byte) netip.Addr { return netip.AddrFrom4([4]byte(frame[atTargetIP:])) }

// receiveReply passes an ARP reply to the controller, if a rule says so.
func (s *Switch) receiveReply(c *controller, port uint32, frame []byte) {
	const noBuffer, reasonAction, matchOXM, matchLen = 0xffffffff, 1, 1, 12
	r := s.replyRule(targetOf(frame))
	if r == nil {
		return
	}
	header := words(noBuffer, uint32(len(frame))<<16|reasonAction<<8|uint32(r[atTable]))
	match := words(matchOXM<<16|matchLen, flow.FieldInPort.OXM().Header(), port, 0)
	c.send(wire.TypePacketIn, 0, header, r[atCookie:atAdded], match, []byte{0, 0}, frame)
}

// replyRule returns the rule that sends ARP replies for an address to the controller, or nil.
// It remembers the rule's key, because a gateway has too many rules to search them for each probe.
func (s *Switch) replyRule(target netip.Addr) rule {
	if _, r := s.flows.find(s.replyKeys[target]); r != nil {
		return r
	}
	const fieldOpcode, fieldTargetIP, outputHeader = 21, 23, 16
	isReply := []byte{0x80, 0, fieldOpcode << 1, 2, 0, arpReply}
	hasTarget := append([]byte{0x80, 0, fieldTargetIP << 1, 4}, target.AsSlice()...)
	toController := words(outputHeader, flow.Controller.Number)
	for _, r := range s.flows.all {
		if bytes.Contains(r.match(), isReply) && bytes.Contains(r.match(), hasTarget) && bytes.Contains(r, toController) {
			s.replyKeys[target] = slices.Clone(r.key())
			return r
		}
	}
	return nil
}
