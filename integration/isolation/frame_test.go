package isolation

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
)

const (
	typeIPv4  = 0x0800
	typeIPv6  = 0x86dd
	typeARP   = 0x0806
	typeRARP  = 0x8035
	typeVLAN  = 0x8100
	typeOther = 0x88b5 // reserved for experiments

	arpRequest  = 1
	arpReply    = 2
	rarpRequest = 3
)

var (
	broadcast  = mac{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	lanHostMAC = mac{0x52, 0x54, 0, 0, 0, 0xc8}
	internet   = netip.MustParseAddr("203.0.113.5")
)

// frame is an Ethernet frame and its origin: the pod of a VM, a VM, or else a host on a physical network.
type frame struct {
	pod *port
	vm  *port
	lan string
	// vtep is set instead for a frame from outside the cluster.
	vtep arrivalFromVTEP

	src, dst     mac
	tags         []int
	etherType    uint16
	srcIP, dstIP netip.Addr // for ARP, of sender and target
	udpPort      uint16
	sourcePort   uint16 // 0: one that no other frame has
	ttl          uint8  // 0: 64
	operation    uint16
	senderMAC    mac
	isRewritten  bool   // the switch has replaced its source address
	question     string // makes it a DNS query
	message6
}

func (f frame) isIP() bool { return f.etherType == typeIPv4 || f.etherType == typeIPv6 }

// asksFor reports whether the frame is a broadcast ARP request or a multicast solicitation for an address.
func (f frame) asksFor(ip netip.Addr) bool {
	if f.icmpType == neighbourSolicitation {
		return f.target == ip && f.dstIP == solicitedNode(ip)
	}
	return f.etherType == typeARP && f.operation == arpRequest && f.dst == broadcast && f.dstIP == ip
}

// expires reports whether a router must not forward the frame.
func (f frame) expires() bool { return f.ttl == 1 }

// idPrefix precedes the id at the end of each frame. The id survives routing and address
// translation, and also an ARP responder, because that turns the request into the reply. An ICMP error
// quotes it.
const idPrefix = "isolation:"

func idOf(data []byte) (id int, ok bool) {
	_, rest, _ := bytes.Cut(data, []byte(idPrefix))
	if len(rest) < 4 {
		return 0, false
	}
	return int(binary.BigEndian.Uint32(rest)), true
}

func (f frame) encode(id int) []byte {
	put := binary.BigEndian.AppendUint16
	payload := binary.BigEndian.AppendUint32([]byte(idPrefix), uint32(id))
	payload = append(payload, make([]byte, 32)...) // reach Ethernet's minimum size
	if f.question != "" {
		payload = encodeQuery(f.question, id)
	}
	b := slices.Concat(f.dst[:], f.src[:])
	for _, tag := range f.tags {
		b = put(put(b, typeVLAN), uint16(tag))
	}
	b = put(b, f.etherType)
	switch f.etherType {
	case typeIPv6:
		return append(b, f.encodeIPv6(id, payload)...)
	case typeARP, typeRARP:
		b = put(append(b, 0, 1, 8, 0, 6, 4), f.operation)
		b = slices.Concat(b, f.senderMAC[:], f.srcIP.AsSlice(), make([]byte, 6), f.dstIP.AsSlice())
	case typeIPv4:
		const udp = 17
		header := put([]byte{0x45, 0}, uint16(28+len(payload)))
		header = slices.Concat(header, []byte{0, 0, 0, 0, cmp.Or(f.ttl, 64), udp, 0, 0}, f.srcIP.AsSlice(), f.dstIP.AsSlice())
		binary.BigEndian.PutUint16(header[10:], checksum(header))
		b = append(b, header...)
		b = put(put(put(put(b, cmp.Or(f.sourcePort, ownPort(id))), f.udpPort), uint16(8+len(payload))), 0)
	}
	return append(b, payload...)
}

// ownPort gives each frame its own source port, so conntrack relates no two of them.
func ownPort(id int) uint16 { return uint16(1024 + id%60000) }

func checksum(header []byte) uint16 {
	sum := 0
	for word := range slices.Chunk(header, 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	return ^uint16(sum % 0xffff)
}

func (f frame) String() string {
	s := fmt.Sprintf("%s > %s", f.src, f.dst)
	if len(f.tags) > 0 {
		s += fmt.Sprint(" vlan ", f.tags)
	}
	switch f.etherType {
	case typeIPv4:
		s += fmt.Sprintf(" UDP %s > %s:%d, TTL %d", f.srcIP, f.dstIP, f.udpPort, cmp.Or(f.ttl, 64))
	case typeIPv6:
		s += f.describeIPv6()
	case typeARP:
		s += fmt.Sprintf(" ARP operation %d, sender %s %s, target %s", f.operation, f.senderMAC, f.srcIP, f.dstIP)
	default:
		s += fmt.Sprintf(" type %#04x", f.etherType)
	}
	if f.vtep.vni != 0 {
		return fmt.Sprintf("%s from a VTEP, %+v", s, f.vtep)
	}
	if f.pod != nil {
		return s + " from the pod of " + f.pod.name
	}
	if f.vm == nil {
		return s + " from a host on " + f.lan
	}
	return fmt.Sprintf("%s from %s (%s)", s, f.vm.name, f.vm.network)
}
