package isolation

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"kvnet/integration/ovs"
)

// ICMPv6 types.
const (
	echoRequest            = 128
	routerSolicitation     = 133
	routerAdvertisement    = 134
	neighbourSolicitation  = 135
	neighbourAdvertisement = 136
	redirect               = 137
	listenerReport         = 143
)

const (
	dhcpClientPort, dhcpServerPort = 546, 547
	// onLinkHopLimit proves that no router has forwarded a packet.
	onLinkHopLimit = 255
)

// wrapping is what stands between the IPv6 header and the message. Of a fragmented message, only the first
// fragment is sent: no receiver reassembles it without that.
type wrapping string

const (
	plain          wrapping = ""
	behindOptions  wrapping = "behind hop-by-hop options"
	behindChain    wrapping = "behind a chain of headers"
	atomicFragment wrapping = "in an atomic fragment"
	firstFragment  wrapping = "in fragments"
	cutOptions     wrapping = "fragmented within its options"
	cutMessage     wrapping = "fragmented before its header"
)

var wrappings = []wrapping{behindOptions, behindChain, atomicFragment, firstFragment, cutOptions, cutMessage}

func (w wrapping) hidesMessage() bool { return w == cutOptions || w == cutMessage }
func (w wrapping) isFragment() bool   { return w == firstFragment || w.hidesMessage() }

// mayBeLost reports whether a permitted frame need not arrive. Conntrack may keep a fragment and wait for the rest.
// Linux takes an atomic fragment for a first one, although ovs-vswitchd does not, so it can match the megaflow that
// has dropped its sender's real fragments.
func (w wrapping) mayBeLost(senderLostFragments bool) bool {
	return w.isFragment() || w == atomicFragment && ovs.InKernel() && senderLostFragments
}

// sender names where the frame enters.
func (f frame) sender() string {
	if p := cmp.Or(f.vm, f.pod); p != nil {
		return p.name
	}
	return f.lan
}

// message6 has the fields of a frame that only IPv6 uses.
type message6 struct {
	icmpType  uint8 // 0: UDP
	target    netip.Addr
	linkAddrs []mac // an option for each
	wrapping  wrapping
}

func (m message6) isNeighbourDiscovery() bool {
	return m.icmpType == neighbourSolicitation || m.icmpType == neighbourAdvertisement
}

func (f *frame) toGroup(ip netip.Addr) {
	b := ip.As16()
	f.dst, f.dstIP = mac{0x33, 0x33, b[12], b[13], b[14], b[15]}, ip
}

func solicitedNode(ip netip.Addr) netip.Addr {
	b := ip.As16()
	return netip.AddrFrom16([16]byte{0xff, 2, 11: 1, 0xff, b[13], b[14], b[15]})
}

// encodeIPv6 returns the packet, in which the payload is visible whatever the wrapping.
func (f frame) encodeIPv6(id int, payload []byte) []byte {
	next, data := f.encodeMessage(id, payload)
	prepend := func(protocol uint8, rest ...byte) { next, data = protocol, slices.Concat([]byte{next}, rest, data) }
	fragment := func(more byte) {
		prepend(unix.IPPROTO_FRAGMENT, binary.BigEndian.AppendUint32([]byte{0, 0, more}, uint32(id))...)
	}
	padding := []byte{0, 1, 4, 0, 0, 0, 0}
	switch f.wrapping {
	case behindOptions:
		prepend(unix.IPPROTO_HOPOPTS, padding...)
	case behindChain:
		prepend(unix.IPPROTO_DSTOPTS, padding...)
		prepend(unix.IPPROTO_ROUTING, 0, experimental, 0, 0, 0, 0, 0)
		prepend(unix.IPPROTO_DSTOPTS, padding...)
		prepend(unix.IPPROTO_HOPOPTS, padding...)
	case atomicFragment:
		fragment(0)
	case firstFragment:
		data = data[:len(data)/8*8]
		fragment(1)
	case cutOptions, cutMessage:
		const skippedOption, size = 0x1e, 24
		length := byte(size/8 - 1)
		if f.wrapping == cutOptions {
			length++
		}
		data = payload[:size-4]
		prepend(unix.IPPROTO_DSTOPTS, length, skippedOption, size-4)
		fragment(1)
	}
	header := binary.BigEndian.AppendUint16([]byte{0x60, 0, 0, 0}, uint16(len(data)))
	return slices.Concat(header, []byte{next, cmp.Or(f.ttl, 64)}, f.srcIP.AsSlice(), f.dstIP.AsSlice(), data)
}

// experimental is a type of option and of routing header that receivers skip (RFC 4727).
const experimental = 253

func (f frame) encodeMessage(id int, payload []byte) (protocol uint8, data []byte) {
	put := binary.BigEndian.AppendUint16
	protocol, checksumAt := unix.IPPROTO_ICMPV6, 2
	if f.icmpType == 0 {
		protocol, checksumAt = unix.IPPROTO_UDP, 6
		data = put(put(put(put(nil, cmp.Or(f.sourcePort, ownPort(id))), f.udpPort), uint16(8+len(payload))), 0)
	} else {
		data = append(f.encodeICMP(id), experimental, byte((2+len(payload))/8))
	}
	data = append(data, payload...)
	sum := checksum(slices.Concat(f.srcIP.AsSlice(), f.dstIP.AsSlice(), put([]byte{0, protocol}, uint16(len(data))), data))
	binary.BigEndian.PutUint16(data[checksumAt:], sum)
	return protocol, data
}

func (f frame) encodeICMP(id int) []byte {
	const sourceLinkAddress, targetLinkAddress = 1, 2
	data, option := append([]byte{f.icmpType, 7: 0}, f.target.AsSlice()...), byte(sourceLinkAddress)
	switch f.icmpType {
	case echoRequest:
		binary.BigEndian.PutUint16(data[4:], ownPort(id))
	case routerAdvertisement:
		data = append(data, make([]byte, 8)...)
	case redirect:
		data = append(data, address6(internet).AsSlice()...)
	case neighbourAdvertisement:
		option = targetLinkAddress
	}
	for _, m := range f.linkAddrs {
		data = append(append(data, option, 1), m[:]...)
	}
	return data
}

func (f frame) describeIPv6() string {
	s := fmt.Sprintf("UDP %d > %d", f.sourcePort, f.udpPort)
	if f.icmpType != 0 {
		s = fmt.Sprint("ICMPv6 ", f.icmpType)
	}
	if f.target.IsValid() {
		s += fmt.Sprint(" about ", f.target, " with ", f.linkAddrs)
	}
	return fmt.Sprintf(" %s > %s, hop limit %d, %s %s", f.srcIP, f.dstIP, cmp.Or(f.ttl, 64), s, f.wrapping)
}
