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

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
)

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
func (s *site) expectArrival(what string, d testsite.Datagram, to *host, not ...*host) arrival {
	s.T.Helper()
	var a arrival
	s.ExpectDelivery(what, func(payload []byte) error {
		a.payload = payload
		return d.Send(payload)
	}, hosts{to}, not)
	packet := to.Received(a.payload)[0].Packet()
	a.ethernet, _ = packet.LinkLayer().(*layers.Ethernet)
	a.ip = ipHeaderOf(packet)
	a.udp, _ = packet.TransportLayer().(*layers.UDP)
	if a.udp == nil {
		s.T.Fatalf("%s: %s got %s, want a whole datagram", what, to.Name, packet)
	}
	return a
}

// response returns the datagram with which the receiver responds.
func (a arrival) response(from *host) testsite.Datagram {
	source, _ := netip.AddrFromSlice(a.ip.SrcIP)
	return testsite.Datagram{From: from, To: endpoint{MAC: a.ethernet.SrcMAC, IP: source}, SrcPort: uint16(a.udp.DstPort), DstPort: uint16(a.udp.SrcPort), TTL: testsite.InitialTTL}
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
func icmpErrors(d testsite.Datagram) (found []icmpError) {
	quote := slices.Concat(d.From.Addr.AsSlice(), d.To.IP.AsSlice())
	quote = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(quote, d.SrcPort), d.DstPort)
	for _, f := range d.From.Capture.Frames() {
		if !bytes.Contains(f.Data, quote) {
			continue
		}
		packet := f.Packet()
		if e, ok := icmpv6Error(packet, d.From.Addr, quote); ok {
			found = append(found, e)
		}
		ip, _ := packet.NetworkLayer().(*layers.IPv4)
		icmp, ok := packet.Layer(layers.LayerTypeICMPv4).(*layers.ICMPv4)
		if !ok || !bytes.Equal(ip.DstIP, d.From.Addr.AsSlice()) || bytes.Index(icmp.Payload, quote) != 12 {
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
func (s *site) expectICMPError(what string, d testsite.Datagram, want icmpError, not ...*host) {
	s.T.Helper()
	token, before := s.NewToken(), len(icmpErrors(d))
	s.Eventually(what, func() error {
		s.NoError(d.Send(token))
		s.SendMarkers()
		for _, h := range not {
			if len(h.Received(token)) > 0 {
				s.T.Fatalf("%s: %s got the packet, want %s", what, h.Name, want)
			}
		}
		got := icmpErrors(d)[before:]
		if len(got) == 0 {
			return errors.New("no ICMP error quotes the packet; the last one is " + lastICMP(d.From.Capture))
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
