package tenants

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/probe"
)

const (
	initialTTL  = 64
	headersLen  = 28 // IPv4 and UDP
	headers6Len = 48
)

// datagram is a UDP packet with a chosen IP header.
type datagram struct {
	from             *host
	to               endpoint
	srcPort, dstPort uint16
	ttl              uint8
	length           int // of the IP packet; 0: as short as possible
	flags            layers.IPv4Flag
}

// newDatagram returns a datagram of a new connection.
func (s *site) newDatagram(from *host, to endpoint) datagram {
	return datagram{from: from, to: to, srcPort: uint16(10000 + s.next()), dstPort: udpPort, ttl: initialTTL}
}

func (d datagram) withTTL(ttl uint8) datagram {
	d.ttl = ttl
	return d
}

func (d datagram) withDF(length int) datagram {
	d.length, d.flags = length, layers.IPv4DontFragment
	return d
}

func (d datagram) send(payload []byte) error { return d.sendAs(d.from.endpoint(), payload) }

func (d datagram) sendAs(from endpoint, payload []byte) error {
	udp := &layers.UDP{SrcPort: layers.UDPPort(d.srcPort), DstPort: layers.UDPPort(d.dstPort)}
	padded := func(headers int) gopacket.Payload {
		return slices.Concat(payload, make([]byte, max(0, d.length-headers-len(payload))))
	}
	if d.to.ip.Is6() {
		ethernet, ip := headers6(from, d.to, layers.IPProtocolUDP)
		ip.HopLimit = d.ttl
		return errors.Join(udp.SetNetworkLayerForChecksum(ip), d.from.sendLayers(ethernet, ip, udp, padded(headers6Len)))
	}
	ethernet, ip := headers(from, d.to, layers.IPProtocolUDP)
	ip.TTL, ip.Flags = d.ttl, d.flags
	return errors.Join(udp.SetNetworkLayerForChecksum(ip), d.from.sendLayers(ethernet, ip, udp, padded(headersLen)))
}

// arrival is a datagram as its receiver got it.
type arrival struct {
	payload  []byte
	ethernet *layers.Ethernet
	ip       ipHeader
	udp      *layers.UDP
}

// ipHeader is what the headers of both families have.
type ipHeader struct {
	SrcIP, DstIP net.IP
	TTL          uint8
}

func ipHeaderOf(p gopacket.Packet) ipHeader {
	switch ip := p.NetworkLayer().(type) {
	case *layers.IPv4:
		return ipHeader{ip.SrcIP, ip.DstIP, ip.TTL}
	case *layers.IPv6:
		return ipHeader{ip.SrcIP, ip.DstIP, ip.HopLimit}
	}
	return ipHeader{}
}

// expectArrival is expectDelivery to one host.
func (s *site) expectArrival(what string, d datagram, to *host, not ...*host) arrival {
	s.t.Helper()
	var a arrival
	s.expectDelivery(what, func(payload []byte) error {
		a.payload = payload
		return d.send(payload)
	}, hosts{to}, not)
	packet := to.received(a.payload)[0].Packet()
	a.ethernet, _ = packet.LinkLayer().(*layers.Ethernet)
	a.ip = ipHeaderOf(packet)
	a.udp, _ = packet.TransportLayer().(*layers.UDP)
	if a.udp == nil {
		s.t.Fatalf("%s: %s got %s, want a whole datagram", what, to.name, packet)
	}
	return a
}

// response returns the datagram with which the receiver responds.
func (a arrival) response(from *host) datagram {
	source, _ := netip.AddrFromSlice(a.ip.SrcIP)
	return datagram{from: from, to: endpoint{a.ethernet.SrcMAC, source}, srcPort: uint16(a.udp.DstPort), dstPort: uint16(a.udp.SrcPort), ttl: initialTTL}
}

// icmpError is what an ICMP error tells its receiver.
type icmpError struct {
	source netip.Addr
	kind   layers.ICMPv4TypeCode
	mtu    uint16
}

func ttlExceededAt(source netip.Addr) icmpError {
	return icmpError{source: source, kind: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeTimeExceeded, layers.ICMPv4CodeTTLExceeded)}
}

func tooLargeAt(source netip.Addr, mtu uint16) icmpError {
	return icmpError{source, layers.CreateICMPv4TypeCode(layers.ICMPv4TypeDestinationUnreachable, layers.ICMPv4CodeFragmentationNeeded), mtu}
}

func portUnreachableAt(source netip.Addr) icmpError {
	return icmpError{source: source, kind: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeDestinationUnreachable, layers.ICMPv4CodePort)}
}

func (e icmpError) String() string {
	return fmt.Sprintf("%s from %s with MTU %d", e.kind, e.source, e.mtu)
}

// icmpErrors returns the errors that the sender has got, and could match with its socket: they quote
// the addresses and ports as it sent them, and their checksums are right.
func (d datagram) icmpErrors() (found []icmpError) {
	quote := slices.Concat(d.from.ip.AsSlice(), d.to.ip.AsSlice())
	quote = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(quote, d.srcPort), d.dstPort)
	for _, f := range d.from.capture.Frames() {
		if !bytes.Contains(f.Data, quote) {
			continue
		}
		packet := f.Packet()
		if e, ok := icmpv6Error(packet, d.from.ip, quote); ok {
			found = append(found, e)
		}
		ip, _ := packet.NetworkLayer().(*layers.IPv4)
		icmp, ok := packet.Layer(layers.LayerTypeICMPv4).(*layers.ICMPv4)
		if !ok || !bytes.Equal(ip.DstIP, d.from.ip.AsSlice()) || bytes.Index(icmp.Payload, quote) != 12 {
			continue
		}
		if checksumIsRight(ip.Contents) && checksumIsRight(ip.Payload) && checksumIsRight(icmp.Payload[:20]) {
			source, _ := netip.AddrFromSlice(ip.SrcIP)
			found = append(found, icmpError{source, icmp.TypeCode, icmp.Seq})
		}
	}
	return found
}

// icmpv6Error returns the error in a packet, in the terms of ICMP for IPv4.
func icmpv6Error(packet gopacket.Packet, to netip.Addr, quote []byte) (icmpError, bool) {
	const quoteOffset = 4 + 8 // the rest of the ICMPv6 header, and what precedes the addresses
	ip, _ := packet.NetworkLayer().(*layers.IPv6)
	icmp, ok := packet.Layer(layers.LayerTypeICMPv6).(*layers.ICMPv6)
	if !ok || !bytes.Equal(ip.DstIP, to.AsSlice()) || bytes.Index(icmp.Payload, quote) != quoteOffset {
		return icmpError{}, false
	}
	pseudoHeader := binary.BigEndian.AppendUint16(slices.Concat(ip.SrcIP, ip.DstIP, []byte{0, byte(layers.IPProtocolICMPv6)}), uint16(len(ip.Payload)))
	source, _ := netip.AddrFromSlice(ip.SrcIP)
	e, ok := map[layers.ICMPv6TypeCode]icmpError{
		layers.CreateICMPv6TypeCode(layers.ICMPv6TypeTimeExceeded, layers.ICMPv6CodeHopLimitExceeded):          ttlExceededAt(source),
		layers.CreateICMPv6TypeCode(layers.ICMPv6TypePacketTooBig, 0):                                          tooLargeAt(source, binary.BigEndian.Uint16(icmp.Payload[2:])),
		layers.CreateICMPv6TypeCode(layers.ICMPv6TypeDestinationUnreachable, layers.ICMPv6CodePortUnreachable): portUnreachableAt(source),
		layers.CreateICMPv6TypeCode(layers.ICMPv6TypeDestinationUnreachable, layers.ICMPv6CodeNoRouteToDst):    noRouteAt(source),
	}[icmp.TypeCode]
	return e, ok && checksumIsRight(slices.Concat(pseudoHeader, ip.Payload))
}

func checksumIsRight(data []byte) bool {
	return gopacket.FoldChecksum(gopacket.ComputeChecksum(data, 0)) == 0
}

// expectICMPError sends a datagram until its sender gets an error. None of the hosts may get the datagram.
func (s *site) expectICMPError(what string, d datagram, want icmpError, not ...*host) {
	s.t.Helper()
	token, before := s.newToken(), len(d.icmpErrors())
	s.eventually(what, func() error {
		s.must(d.send(token))
		s.sendMarkers()
		for _, h := range not {
			if len(h.received(token)) > 0 {
				s.t.Fatalf("%s: %s got the packet, want %s", what, h.name, want)
			}
		}
		got := d.icmpErrors()[before:]
		if len(got) == 0 {
			return errors.New("no ICMP error quotes the packet; the last one is " + lastICMP(d.from.capture))
		}
		if !slices.Contains(got, want) {
			return fmt.Errorf("got %s, want %s", got[len(got)-1], want)
		}
		return nil
	})
}

func lastICMP(c *probe.Capture) string {
	frames := c.Matching(func(p gopacket.Packet) bool {
		return p.Layer(layers.LayerTypeICMPv4) != nil || p.Layer(layers.LayerTypeICMPv6) != nil
	})
	if len(frames) == 0 {
		return "missing"
	}
	last := frames[len(frames)-1].Data
	return fmt.Sprintf("% x", last[:min(len(last), 70)])
}
