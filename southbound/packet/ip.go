package packet

import (
	"fmt"
	"net/netip"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
)

// IP holds the link and network headers of a frame of either family.
type IP struct {
	Link         Ethernet
	Src, Dst     netip.Addr
	Protocol     uint8
	TTL          uint8
	DontFragment bool
}

// pseudoHeaderUser is a transport header whose checksum covers the IP addresses.
type pseudoHeaderUser interface {
	SetNetworkLayerForChecksum(gopacket.NetworkLayer) error
}

// Frame builds a frame with a transport header and a payload, and fills in all lengths
// and checksums.
func (h IP) Frame(transport gopacket.SerializableLayer, payload []byte) ([]byte, error) {
	etherType, ip := h.header()
	if t, ok := transport.(pseudoHeaderUser); ok {
		if err := t.SetNetworkLayerForChecksum(ip); err != nil {
			return nil, fmt.Errorf("prepare the %s checksum: %w", transport.LayerType(), err)
		}
	}
	return h.Link.frame(etherType, ip, transport, gopacket.Payload(payload))
}

type networkHeader interface {
	gopacket.NetworkLayer
	gopacket.SerializableLayer
}

func (h IP) header() (layers.EthernetType, networkHeader) {
	protocol, src, dst := layers.IPProtocol(h.Protocol), h.Src.AsSlice(), h.Dst.AsSlice()
	if h.Src.Is6() {
		return layers.EthernetTypeIPv6, &layers.IPv6{Version: 6, HopLimit: h.TTL, NextHeader: protocol, SrcIP: src, DstIP: dst}
	}
	ip := &layers.IPv4{Version: 4, TTL: h.TTL, Protocol: protocol, SrcIP: src, DstIP: dst}
	if h.DontFragment {
		ip.Flags = layers.IPv4DontFragment
	}
	return layers.EthernetTypeIPv4, ip
}

// WrapIPv4 builds a frame around a serialized IPv4 datagram.
func (e Ethernet) WrapIPv4(datagram []byte) ([]byte, error) {
	return e.frame(layers.EthernetTypeIPv4, gopacket.Payload(datagram))
}

// Datagram is a parsed IP frame. Its slices point into the frame and exclude padding.
type Datagram struct {
	IP
	Bytes   []byte // from the IP header on
	Payload []byte // from the transport header on
	Missing int    // the number of bytes by which the frame was truncated
}

// ParseIPv4 parses a frame, which may be truncated after the IP header. ok is false for
// other protocols, malformed headers and fragments. Checksums are not verified, because
// VMs offload them.
func ParseIPv4(frame []byte) (d Datagram, ok bool) {
	link, rest, ok := parseEthernet(frame, layers.EthernetTypeIPv4)
	var ip layers.IPv4
	if !ok || ip.DecodeFromBytes(rest, gopacket.NilDecodeFeedback) != nil {
		return d, false
	}
	if ip.Version != 4 || ip.Flags&layers.IPv4MoreFragments != 0 || ip.FragOffset != 0 {
		return d, false
	}
	d.IP = IP{
		Link: link, Src: netip.AddrFrom4([4]byte(ip.SrcIP)), Dst: netip.AddrFrom4([4]byte(ip.DstIP)),
		Protocol: uint8(ip.Protocol), TTL: ip.TTL, DontFragment: ip.Flags&layers.IPv4DontFragment != 0,
	}
	d.Bytes, d.Payload = rest[:len(ip.Contents)+len(ip.Payload)], ip.Payload
	d.Missing = max(int(ip.Length)-len(d.Bytes), 0)
	return d, true
}

// TCP returns the TCP header, or nil if there is none. Its options may be incomplete.
func (d Datagram) TCP() *layers.TCP {
	const headerLen = 20
	if layers.IPProtocol(d.Protocol) != layers.IPProtocolTCP || len(d.Payload) < headerLen {
		return nil
	}
	// Unlike DecodeFromBytes, NewPacket recovers from panics on malformed options.
	p := gopacket.NewPacket(d.Payload, layers.LayerTypeTCP, gopacket.DecodeOptions{Lazy: true, NoCopy: true})
	tcp, _ := p.Layer(layers.LayerTypeTCP).(*layers.TCP)
	return tcp
}

// UDP returns the UDP header and payload, or nil unless both are complete.
func (d Datagram) UDP() *layers.UDP {
	var udp layers.UDP
	if layers.IPProtocol(d.Protocol) != layers.IPProtocolUDP || d.Missing > 0 ||
		udp.DecodeFromBytes(d.Payload, gopacket.NilDecodeFeedback) != nil || int(udp.Length) != len(udp.Contents)+len(udp.Payload) {
		return nil
	}
	return &udp
}

// ICMP returns the ICMP header, or nil if there is none.
func (d Datagram) ICMP() *layers.ICMPv4 {
	var icmp layers.ICMPv4
	if layers.IPProtocol(d.Protocol) != layers.IPProtocolICMPv4 || icmp.DecodeFromBytes(d.Payload, gopacket.NilDecodeFeedback) != nil {
		return nil
	}
	return &icmp
}
