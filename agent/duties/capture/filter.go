package capture

import (
	"fmt"
	"slices"

	"github.com/gopacket/gopacket/layers"
	"golang.org/x/net/bpf"

	"kvnet/model"
)

// Offsets in a frame without VLAN tags.
const (
	etherTypeAt    = 12
	networkAt      = 14
	ipv4FragmentAt = networkAt + 6
	ipv4ProtocolAt = networkAt + 9
	ipv6NextAt     = networkAt + 6
	ipv6Length     = 40
	// An extension header begins with the next header's number. Hop-by-hop options have 8 bytes in MLD.
	extensionAt     = networkAt + ipv6Length
	extensionLength = 8
)

var reject = []bpf.Instruction{bpf.RetConstant{Val: 0}}

// newFilter returns a program that keeps snaplen bytes of the frames of a protocol, or of all frames.
func newFilter(protocol string, port uint16, snaplen uint32) ([]bpf.Instruction, error) {
	accept := bpf.RetConstant{Val: snaplen}
	switch protocol {
	case "":
		return []bpf.Instruction{accept}, nil
	case model.ProtocolICMP:
		return behindTags(icmpFilter(accept), maxTags), nil
	case model.ProtocolTCP:
		return behindTags(portFilter(layers.IPProtocolTCP, port, accept), maxTags), nil
	case model.ProtocolUDP:
		return behindTags(portFilter(layers.IPProtocolUDP, port, accept), maxTags), nil
	}
	return nil, fmt.Errorf("protocol: %q is not TCP, UDP or ICMP", model.Shown(protocol))
}

// maxTags is how many VLAN tags a filter skips. The kernel may have removed an outer one before the filter runs.
const maxTags = 2

// behindTags returns a program that applies a filter to frames with up to so many VLAN tags.
func behindTags(filter []bpf.Instruction, tags int) []bpf.Instruction {
	if tags == 0 {
		return filter
	}
	skipIfTagged := []bpf.Instruction{
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(layers.EthernetTypeDot1Q), SkipTrue: uint8(len(filter) + 1)},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(layers.EthernetTypeQinQ), SkipTrue: uint8(len(filter))},
	}
	return slices.Concat(load(etherTypeAt, 2), skipIfTagged, filter, shiftedByTag(behindTags(filter, tags-1)))
}

// shiftedByTag returns a program that reads each field one VLAN tag further on.
func shiftedByTag(program []bpf.Instruction) []bpf.Instruction {
	out := slices.Clone(program)
	for i, instruction := range out {
		switch x := instruction.(type) {
		case bpf.LoadAbsolute:
			out[i] = bpf.LoadAbsolute{Off: x.Off + vlanSize, Size: x.Size}
		case bpf.LoadIndirect:
			out[i] = bpf.LoadIndirect{Off: x.Off + vlanSize, Size: x.Size}
		case bpf.LoadMemShift:
			out[i] = bpf.LoadMemShift{Off: x.Off + vlanSize}
		}
	}
	return out
}

// icmpFilter matches all fragments.
func icmpFilter(accept bpf.Instruction) []bpf.Instruction {
	isICMPv6 := ifEqual(layers.IPProtocolICMPv6, accept)
	afterExtension := slices.Concat(load(extensionAt, 1), isICMPv6, reject)
	return byFamily(
		slices.Concat(load(ipv4ProtocolAt, 1), ifEqual(layers.IPProtocolICMPv4, accept)),
		slices.Concat(load(ipv6NextAt, 1), isICMPv6,
			ifEqual(layers.IPProtocolIPv6Fragment, afterExtension...), ifEqual(layers.IPProtocolIPv6HopByHop, afterExtension...)),
	)
}

// portFilter matches either port. Of a fragmented packet, only the first fragment has them.
func portFilter(protocol layers.IPProtocol, port uint16, accept bpf.Instruction) []bpf.Instruction {
	// ports takes an instruction that loads X with the length of the network header.
	ports := func(headerLength bpf.Instruction) []bpf.Instruction {
		return slices.Concat(
			[]bpf.Instruction{headerLength, bpf.LoadIndirect{Off: networkAt, Size: 2}}, ifEqual(port, accept),
			[]bpf.Instruction{bpf.LoadIndirect{Off: networkAt + 2, Size: 2}}, ifEqual(port, accept),
			reject,
		)
	}
	ipv4 := slices.Concat(firstFragment(ipv4FragmentAt, 0x1fff), ports(bpf.LoadMemShift{Off: networkAt}))
	ipv6 := ports(bpf.LoadConstant{Dst: bpf.RegX, Val: ipv6Length})
	ipv6Fragment := slices.Concat(
		firstFragment(extensionAt+2, 0xfff8),
		load(extensionAt, 1), ifEqual(protocol, ports(bpf.LoadConstant{Dst: bpf.RegX, Val: ipv6Length + extensionLength})...),
	)
	return byFamily(
		slices.Concat(load(ipv4ProtocolAt, 1), ifEqual(protocol, ipv4...)),
		slices.Concat(load(ipv6NextAt, 1), ifEqual(protocol, ipv6...), ifEqual(layers.IPProtocolIPv6Fragment, ipv6Fragment...)),
	)
}

// byFamily runs the instructions for a frame's family, and rejects what they do not accept.
func byFamily(ipv4, ipv6 []bpf.Instruction) []bpf.Instruction {
	return slices.Concat(load(etherTypeAt, 2),
		ifEqual(layers.EthernetTypeIPv4, slices.Concat(ipv4, reject)...), ifEqual(layers.EthernetTypeIPv6, ipv6...), reject)
}

// firstFragment rejects a packet with a fragment offset.
func firstFragment(at, offsetMask uint32) []bpf.Instruction {
	return slices.Concat(load(at, 2), []bpf.Instruction{bpf.JumpIf{Cond: bpf.JumpBitsNotSet, Val: offsetMask, SkipTrue: 1}}, reject)
}

func load(at uint32, size int) []bpf.Instruction {
	return []bpf.Instruction{bpf.LoadAbsolute{Off: at, Size: size}}
}

// ifEqual runs instructions if the last load has given a value.
func ifEqual[V ~uint8 | ~uint16](value V, then ...bpf.Instruction) []bpf.Instruction {
	return append([]bpf.Instruction{bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(value), SkipTrue: uint8(len(then))}}, then...)
}
