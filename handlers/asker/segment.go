package asker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/model"
)

// segment is what counts of a TCP segment.
type segment struct {
	router   model.MAC // the router's, which the gateway has written as source
	next     model.MAC // where it goes: the router for what VMs send, nobody for an inquiry
	far, to  netip.AddrPort
	seq, ack uint32
	window   uint16
	tag      uint16 // VLAN id; 0: none
	acks     bool   // ack counts
	length   uint32 // in sequence numbers
	ends     bool   // its connection
}

// ours reports whether a segment is an inquiry that has come back.
func (s segment) ours() bool { return s.next.IsZero() }

// otherPort reads what a gateway says of a connection to which SNAT has given another port:
// the segment as it leaves, with address and port of the VM in the place of the source MAC.
func (s segment) otherPort() model.OtherPort {
	vm := netip.AddrPortFrom(netip.AddrFrom4([4]byte(s.router[:4])), binary.BigEndian.Uint16(s.router[4:]))
	return model.OtherPort{VM: vm, Far: s.to, Port: s.far.Port()}
}

var errNoSegment = errors.New("the frame holds no segment of TCP over IPv4")

// parse reads a frame, of which the end may be missing.
func parse(b []byte) (s segment, err error) {
	p := gopacket.NewPacket(b, layers.LayerTypeEthernet, gopacket.DecodeOptions{Lazy: true, NoCopy: true})
	ethernet, _ := p.Layer(layers.LayerTypeEthernet).(*layers.Ethernet)
	ip, _ := p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
	tcp, _ := p.Layer(layers.LayerTypeTCP).(*layers.TCP)
	if ethernet == nil || ip == nil || tcp == nil {
		return segment{}, errNoSegment
	}
	tag := uint16(0)
	if q, ok := p.Layer(layers.LayerTypeDot1Q).(*layers.Dot1Q); ok {
		tag = q.VLANIdentifier
	}
	// The end of the frame may be missing, so only the header says how long it was.
	length := uint32(max(int(ip.Length)-4*int(ip.IHL)-4*int(tcp.DataOffset), 0))
	if tcp.SYN {
		length++
	}
	far, _ := netip.AddrFromSlice(ip.SrcIP)
	to, _ := netip.AddrFromSlice(ip.DstIP)
	return segment{
		router: model.MAC(ethernet.SrcMAC), next: model.MAC(ethernet.DstMAC),
		far: netip.AddrPortFrom(far, uint16(tcp.SrcPort)), to: netip.AddrPortFrom(to, uint16(tcp.DstPort)),
		seq: tcp.Seq, ack: tcp.Ack, window: tcp.Window, tag: tag, acks: tcp.ACK, length: length, ends: tcp.FIN || tcp.RST,
	}, nil
}

// keepalive is the frame that asks whether the connection of s is known: an empty segment with
// the number before the next one (RFC 9293, section 3.8.4). Whoever has the connection answers.
// The rules write where it goes.
func (s segment) keepalive() ([]byte, error) {
	return frame(&layers.Ethernet{SrcMAC: s.router[:], DstMAC: make([]byte, 6)}, 0, s.far, s.to,
		&layers.TCP{Seq: s.seq - 1, Ack: s.ack, ACK: true, Window: s.window})
}

// reset is the frame that refuses s, as RFC 9293 says in section 3.10.7.1. It goes to the router as if
// the one had sent it whom s was for.
func (s segment) reset() ([]byte, error) {
	tcp := &layers.TCP{RST: true, Seq: s.ack}
	if !s.acks {
		tcp = &layers.TCP{RST: true, ACK: true, Ack: s.seq + s.length}
	}
	return frame(&layers.Ethernet{SrcMAC: make([]byte, 6), DstMAC: s.router[:]}, s.tag, s.to, s.far, tcp)
}

func frame(ethernet *layers.Ethernet, tag uint16, from, to netip.AddrPort, tcp *layers.TCP) ([]byte, error) {
	ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolTCP, SrcIP: from.Addr().AsSlice(), DstIP: to.Addr().AsSlice()}
	tcp.SrcPort, tcp.DstPort = layers.TCPPort(from.Port()), layers.TCPPort(to.Port())
	if err := tcp.SetNetworkLayerForChecksum(ip); err != nil {
		return nil, fmt.Errorf("make a segment: %w", err)
	}
	list := []gopacket.SerializableLayer{ethernet, ip, tcp}
	ethernet.EthernetType = layers.EthernetTypeIPv4
	if tag != 0 {
		ethernet.EthernetType = layers.EthernetTypeDot1Q
		list = slices.Insert(list, 1, gopacket.SerializableLayer(&layers.Dot1Q{VLANIdentifier: tag, Type: layers.EthernetTypeIPv4}))
	}
	b := gopacket.NewSerializeBuffer()
	if err := gopacket.SerializeLayers(b, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}, list...); err != nil {
		return nil, fmt.Errorf("make a segment: %w", err)
	}
	return b.Bytes(), nil
}
