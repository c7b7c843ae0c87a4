package trace

import (
	"cmp"
	"math"
	"net/netip"

	"kvnet/southbound/flow"
)

// tuple is one direction of a connection.
type tuple struct {
	protocol uint8
	src, dst netip.AddrPort
	// echoReply tells the directions of a ping apart where both ends have one address.
	echoReply bool
}

func (t tuple) reversed() tuple {
	return tuple{t.protocol, t.dst, t.src, isICMP(t.protocol) && !t.echoReply}
}

func (p Packet) tuple() tuple {
	return tuple{p.Protocol, netip.AddrPortFrom(p.Src, p.SrcPort), netip.AddrPortFrom(p.Dst, p.DstPort), p.isEchoReply()}
}

// connection is an entry of conntrack.
type connection struct {
	original, reply tuple
	answered        bool
	mark            uint32
	label           uint64 // its low half
}

// entry is the key of a connection. Each has two, one for each direction.
type entry struct {
	node string
	zone uint16
	tuple
}

// tracking is what conntrack has said of a packet.
type tracking struct {
	state    uint32
	zone     uint16
	mark     uint32
	label    uint64
	original tuple
}

// track passes a packet through conntrack, which may translate it.
func (t *Tracer) track(c *cursor, a flow.CT) tracking {
	out := tracking{state: flow.CTTrk, zone: a.Zone}
	if a.SameZone {
		out.zone = c.ct.zone
	}
	if c.isLinkMessage() {
		out.state |= flow.CTInv
		return out
	}
	seen := c.tuple()
	conn := t.connections[entry{c.bridge.Node, out.zone, seen}]
	if conn != nil && a.Force && seen != conn.original {
		delete(t.connections, entry{c.bridge.Node, out.zone, conn.original})
		delete(t.connections, entry{c.bridge.Node, out.zone, conn.reply})
		conn = nil
	}
	if conn == nil {
		if c.onlyAnswers() {
			out.state |= flow.CTInv
			return out
		}
		conn = &connection{original: seen, reply: seen.reversed()}
		if a.Commit {
			conn.reply = translated(seen, a.NAT).reversed()
			t.connections[entry{c.bridge.Node, out.zone, conn.reply}] = conn
			t.connections[entry{c.bridge.Node, out.zone, seen}] = conn
		}
	}
	if a.MarkFrom != "" {
		kept := uint32(math.MaxUint32) << cmp.Or(a.MarkBits, 32)
		conn.mark = conn.mark&kept | uint32(c.Get(a.MarkFrom))&^kept
	}
	if a.LabelFrom != "" {
		conn.label = conn.label&^(math.MaxUint32<<a.LabelBit) | c.Get(a.LabelFrom)<<a.LabelBit
	}
	out.mark, out.label = conn.mark, conn.label
	next := conn.reply.reversed()
	if seen != conn.original {
		conn.answered, next = true, conn.original.reversed()
		out.state |= flow.CTRpl
	}
	if conn.answered {
		out.state |= flow.CTEst
	} else {
		out.state |= flow.CTNew
	}
	if a.NAT.Kind != flow.NATNone {
		out.state |= c.rewrite(next)
	}
	out.original = conn.original
	if c.IsICMP() { // rules find the type in the place of the source port
		out.original.src = netip.AddrPortFrom(out.original.src.Addr(), uint16(Ping(c.Family()).ICMPType))
	}
	return out
}

// isLinkMessage reports whether p is MLD or neighbour discovery, which neither datapath tracks.
func (p Packet) isLinkMessage() bool {
	const listenerQuery, listenerReport2 = 130, 143
	return p.Protocol == flow.ProtoICMPv6 && (p.ICMPType >= listenerQuery && p.ICMPType <= flow.NeighbourAdvertisement || p.ICMPType == listenerReport2)
}

// onlyAnswers reports whether p can't be the first packet of a connection.
func (p Packet) onlyAnswers() bool {
	const synAck = flow.TCPSyn | flow.TCPAck
	return p.TCPFlags&synAck == synAck || p.isEchoReply()
}

// rewrite gives the packet other ends, and returns the bits of ct_state that say so.
func (c *cursor) rewrite(next tuple) (state uint32) {
	if next.src != c.tuple().src {
		state |= flow.CTSNAT
	}
	if next.dst != c.tuple().dst {
		state |= flow.CTDNAT
	}
	c.Src, c.SrcPort, c.Dst, c.DstPort = next.src.Addr(), next.src.Port(), next.dst.Addr(), next.dst.Port()
	return state
}

// translated returns t after NAT. No port counts as taken.
func translated(t tuple, n flow.NAT) tuple {
	if !n.IPMin.IsValid() {
		return t
	}
	end := &t.src
	if n.Kind == flow.NATDestination {
		end = &t.dst
	}
	port := end.Port()
	if n.PortMin != 0 && !isICMP(t.protocol) && (port < n.PortMin || port > n.PortMax) {
		port = n.PortMin
	}
	*end = netip.AddrPortFrom(n.IPMin, port)
	return t
}
