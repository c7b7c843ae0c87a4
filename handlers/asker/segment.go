package asker

import (
	"errors"
	"net/netip"

	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/southbound/flow"
	frames "kvnet/southbound/packet"
)

// segment is what counts of a TCP segment or a UDP datagram.
type segment struct {
	router   model.MAC // the router's, which the gateway has written as source
	next     model.MAC // where it goes: the router for what VMs send, nobody for an inquiry
	far, to  netip.AddrPort
	seq, ack uint32
	window   uint16
	tag      uint16 // VLAN id; 0: none
	acks     bool   // ack counts
	length   uint32 // in sequence numbers
	opens    bool   // a connection
	ends     bool   // its connection
	quoted   bool   // in an ICMP error
	udp      bool
	head     string // of a UDP datagram: its beginning, from the IP header on
	// origin is the VM's end of a connection that SNAT has translated, if the rules report it.
	origin netip.AddrPort
	// member has sent a segment for the gateway address of its network.
	member netip.Addr
}

// ours reports whether a segment is an inquiry that has come back.
func (s segment) ours() bool { return s.next.IsZero() }

// otherPort reads what a gateway says of a connection to which SNAT has given another port:
// the segment as it leaves, and its origin.
func (s segment) otherPort() model.OtherPort {
	return model.OtherPort{VM: s.origin, Far: s.to, Port: s.far.Port(), UDP: s.udp}
}

var errNoSegment = errors.New("the frame has no TCP segment or UDP datagram")

// parse reads a frame, of which the end may be missing.
func parse(b []byte) (s segment, err error) {
	d, ok := frames.ParseIP(b)
	quoted := ok && d.Protocol == flow.ProtoICMP
	if quoted {
		d, ok = quotedIn(d)
	}
	if ok && d.Protocol == flow.ProtoUDP && len(d.Payload) >= header.UDPMinimumSize {
		udp := header.UDP(d.Payload)
		return segment{
			router: d.Link.Src, next: d.Link.Dst, tag: d.Link.VLAN, quoted: quoted, udp: true, head: string(d.Bytes),
			far: netip.AddrPortFrom(d.Src, udp.SourcePort()), to: netip.AddrPortFrom(d.Dst, udp.DestinationPort()),
		}, nil
	}
	tcp := d.TCP()
	if !ok || tcp == nil {
		return segment{}, errNoSegment
	}
	// The end of the frame may be missing, so only the header says how long it was.
	length := uint32(max(len(d.Payload)+d.Missing-4*int(tcp.DataOffset), 0))
	if tcp.SYN {
		length++
	}
	return segment{
		router: d.Link.Src, next: d.Link.Dst,
		far: netip.AddrPortFrom(d.Src, uint16(tcp.SrcPort)), to: netip.AddrPortFrom(d.Dst, uint16(tcp.DstPort)),
		seq: tcp.Seq, ack: tcp.Ack, window: tcp.Window, tag: d.Link.VLAN, acks: tcp.ACK, length: length, opens: tcp.SYN, ends: tcp.FIN || tcp.RST, quoted: quoted,
	}, nil
}

// keepalive is the frame that asks whether the connection of s is known: an empty segment with
// the number before the next one (RFC 9293, section 3.8.4). Whoever has the connection answers.
// The rules write where it goes, and by its TTL workers keep it from all other VMs.
func (s segment) keepalive() ([]byte, error) { return s.keepaliveOn(frames.Ethernet{Src: s.router}) }

func (s segment) keepaliveOn(link frames.Ethernet) ([]byte, error) {
	return frame(link, s.far, s.to, handlers.RecoveryProbeTTL,
		&layers.TCP{Seq: s.seq - 1, Ack: s.ack, ACK: true, Window: s.window, Urgent: connlog.RecoveryProbe})
}

// refusal is the frame that refuses s: "port unreachable", or a reset as RFC 9293 says in section 3.10.7.1. It goes to
// the router as if the one had sent it whom s was for.
func (s segment) refusal() ([]byte, error) {
	if s.udp {
		return s.portUnreachable(frames.Ethernet{Dst: s.router, VLAN: s.tag}, []byte(s.head))
	}
	tcp := &layers.TCP{RST: true, Seq: s.ack}
	if !s.acks {
		tcp = &layers.TCP{RST: true, ACK: true, Ack: s.seq + s.length}
	}
	return frame(frames.Ethernet{Dst: s.router, VLAN: s.tag}, s.to, s.far, defaultTTL, tcp)
}

// portUnreachable is an ICMP error from the receiver of s to its sender.
func (s segment) portUnreachable(link frames.Ethernet, quote []byte) ([]byte, error) {
	ip := frames.IP{Link: link, Src: s.to.Addr(), Dst: s.far.Addr(), Protocol: flow.ProtoICMP, TTL: defaultTTL}
	if ip.Src.Is4() {
		return ip.Frame(&layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeDestinationUnreachable, layers.ICMPv4CodePort)}, quote)
	}
	const unused = 4 // bytes between the checksum and the quote
	ip.Protocol = flow.ProtoICMPv6
	kind := layers.CreateICMPv6TypeCode(layers.ICMPv6TypeDestinationUnreachable, layers.ICMPv6CodePortUnreachable)
	return ip.Frame(&layers.ICMPv6{TypeCode: kind}, append(make([]byte, unused), quote...))
}

const defaultTTL = 64

func frame(link frames.Ethernet, from, to netip.AddrPort, ttl uint8, tcp *layers.TCP) ([]byte, error) {
	tcp.SrcPort, tcp.DstPort = layers.TCPPort(from.Port()), layers.TCPPort(to.Port())
	return frames.IP{Link: link, Src: from.Addr(), Dst: to.Addr(), Protocol: flow.ProtoTCP, TTL: ttl}.Frame(tcp, nil)
}
