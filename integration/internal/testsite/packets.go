package testsite

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/probe"
)

// Addresses that reach several hosts.
var (
	BroadcastMAC = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	BroadcastIP  = netip.MustParseAddr("255.255.255.255")
	MulticastMAC = net.HardwareAddr{0x01, 0x00, 0x5e, 0x01, 0x01, 0x01}
	MulticastIP  = netip.MustParseAddr("239.1.1.1")
)

// Sender sends one packet that carries the payload.
type Sender func(payload []byte) error

// SendLayers sends one frame.
func (h *Host) SendLayers(l ...gopacket.SerializableLayer) error {
	frame, err := probe.Serialize(l...)
	if err != nil {
		return err
	}
	return h.Capture.Send(frame)
}

// Endpoint is the source or destination of a frame.
type Endpoint struct {
	MAC net.HardwareAddr
	IP  netip.Addr
}

// Endpoint returns the host's own addresses.
func (h *Host) Endpoint() Endpoint { return Endpoint{MAC: h.MAC, IP: h.Addr} }

// Destinations that reach several hosts.
var (
	Broadcast = Endpoint{MAC: BroadcastMAC, IP: BroadcastIP}
	Multicast = Endpoint{MAC: MulticastMAC, IP: MulticastIP}
)

// Headers returns the headers of an IPv4 packet.
func Headers(from, to Endpoint, protocol layers.IPProtocol) (*layers.Ethernet, *layers.IPv4) {
	return &layers.Ethernet{SrcMAC: from.MAC, DstMAC: to.MAC, EthernetType: layers.EthernetTypeIPv4},
		&layers.IPv4{Version: 4, TTL: 255, Protocol: protocol, SrcIP: from.IP.AsSlice(), DstIP: to.IP.AsSlice()}
}

// Headers6 returns the headers of an IPv6 packet.
func Headers6(from, to Endpoint, next layers.IPProtocol) (*layers.Ethernet, *layers.IPv6) {
	return &layers.Ethernet{SrcMAC: from.MAC, DstMAC: to.MAC, EthernetType: layers.EthernetTypeIPv6},
		&layers.IPv6{Version: 6, HopLimit: 255, NextHeader: next, SrcIP: from.IP.AsSlice(), DstIP: to.IP.AsSlice()}
}

// SendUDP sends a datagram with any addresses and ports.
func (h *Host) SendUDP(from, to Endpoint, srcPort, dstPort layers.UDPPort, payload []byte) error {
	return Datagram{From: h, To: to, SrcPort: uint16(srcPort), DstPort: uint16(dstPort), TTL: 255}.SendAs(from, payload)
}

// UDPAs sends UDP with any source. Its source port differs from UDPPort, so that no datagram is the
// reply to another.
func (h *Host) UDPAs(from, to Endpoint) Sender {
	return func(payload []byte) error { return h.SendUDP(from, to, 40000, UDPPort, payload) }
}

// UDPTo sends UDP from the host's own addresses.
func (h *Host) UDPTo(to Endpoint) Sender { return h.UDPAs(h.Endpoint(), to) }

// ARPAs broadcasts an ARP request with any sender. The payload follows it as padding.
func (h *Host) ARPAs(from Endpoint, target netip.Addr) Sender {
	return func(payload []byte) error {
		return h.SendLayers(
			&layers.Ethernet{SrcMAC: h.MAC, DstMAC: BroadcastMAC, EthernetType: layers.EthernetTypeARP},
			&layers.ARP{
				AddrType: layers.LinkTypeEthernet, Protocol: layers.EthernetTypeIPv4, Operation: layers.ARPRequest,
				SourceHwAddress: from.MAC, SourceProtAddress: from.IP.AsSlice(), DstHwAddress: make([]byte, 6), DstProtAddress: target.AsSlice(),
			}, gopacket.Payload(payload))
	}
}

// GratuitousARP announces an address. For IPv6 it is an unsolicited neighbour advertisement.
func (h *Host) GratuitousARP(ip netip.Addr) Sender {
	if ip.Is6() {
		return h.Advertise(Endpoint{MAC: h.MAC, IP: ip}, Endpoint{MAC: h.MAC, IP: ip})
	}
	return h.ARPAs(Endpoint{MAC: h.MAC, IP: ip}, ip)
}

// What the headers of a Datagram have.
const (
	InitialTTL  = 64
	HeadersLen  = 28 // IPv4 and UDP
	Headers6Len = 48
)

// Datagram is a UDP packet with a chosen IP header.
type Datagram struct {
	From             *Host
	To               Endpoint
	SrcPort, DstPort uint16
	TTL              uint8
	Length           int // of the IP packet; 0: as short as possible
	Flags            layers.IPv4Flag
}

// NewDatagram returns a datagram of a new connection.
func (s *Site) NewDatagram(from *Host, to Endpoint) Datagram {
	return Datagram{From: from, To: to, SrcPort: uint16(10000 + s.Next()), DstPort: UDPPort, TTL: InitialTTL}
}

// WithTTL returns the datagram with another TTL.
func (d Datagram) WithTTL(ttl uint8) Datagram {
	d.TTL = ttl
	return d
}

// WithDF returns the datagram padded to a length, and with "don't fragment".
func (d Datagram) WithDF(length int) Datagram {
	d.Length, d.Flags = length, layers.IPv4DontFragment
	return d
}

// Send sends the datagram from its host's own addresses.
func (d Datagram) Send(payload []byte) error { return d.SendAs(d.From.Endpoint(), payload) }

// SendAs sends the datagram with any source.
func (d Datagram) SendAs(from Endpoint, payload []byte) error {
	udp := &layers.UDP{SrcPort: layers.UDPPort(d.SrcPort), DstPort: layers.UDPPort(d.DstPort)}
	padded := func(headers int) gopacket.Payload {
		return slices.Concat(payload, make([]byte, max(0, d.Length-headers-len(payload))))
	}
	if d.To.IP.Is6() {
		ethernet, ip := Headers6(from, d.To, layers.IPProtocolUDP)
		ip.HopLimit = d.TTL
		return errors.Join(udp.SetNetworkLayerForChecksum(ip), d.From.SendLayers(ethernet, ip, udp, padded(Headers6Len)))
	}
	ethernet, ip := Headers(from, d.To, layers.IPProtocolUDP)
	ip.TTL, ip.Flags = d.TTL, d.Flags
	return errors.Join(udp.SetNetworkLayerForChecksum(ip), d.From.SendLayers(ethernet, ip, udp, padded(HeadersLen)))
}
