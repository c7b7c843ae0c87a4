// Package netid names the values by which rules tell tenants apart. Their texts are stored in hold-downs.
package netid

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// The segment ids that are allocated: the upper half of 24 bits, away from those that people pick.
const (
	FirstAllocatedSegment = 1 << 23
	AllocatedSegments     = 1 << 23
)

// Kind is the first word of an ID's text.
type Kind string

// The kinds of IDs.
const (
	KindSegment Kind = "segment"
	KindVLAN    Kind = "VLAN"
	KindZone    Kind = "zone"
	KindMAC     Kind = "MAC"
	KindAddress Kind = "address"
	KindPrefix  Kind = "prefix"
)

// ID is one value. Its kind says which other field is set.
type ID struct {
	Kind   Kind
	Number uint32
	MAC    [6]byte
	Prefix netip.Prefix
}

// Segment is the id of a tunnel network.
func Segment(id uint32) ID { return ID{Kind: KindSegment, Number: id} }

// VLAN is a VLAN id on any physical network.
func VLAN(id uint16) ID { return ID{Kind: KindVLAN, Number: uint32(id)} }

// Zone is a conntrack zone.
func Zone(zone uint16) ID { return ID{Kind: KindZone, Number: uint32(zone)} }

// MAC is the MAC of a router or port.
func MAC(mac [6]byte) ID { return ID{Kind: KindMAC, MAC: mac} }

// Address is an external address.
func Address(ip netip.Addr) ID { return Prefix(netip.PrefixFrom(ip, ip.BitLen())) }

// Prefix is a routed prefix. Rules do not tell one with a single address from that address.
func Prefix(p netip.Prefix) ID {
	if p.IsSingleIP() {
		return ID{Kind: KindAddress, Prefix: p}
	}
	return ID{Kind: KindPrefix, Prefix: p}
}

// IsExternal reports whether id is an address or a prefix, which only gateways serve.
func (id ID) IsExternal() bool { return id.Prefix.IsValid() }

// IsNetwork reports whether id is a segment id or a VLAN id.
func (id ID) IsNetwork() bool { return id.Kind == KindSegment || id.Kind == KindVLAN }

// String returns a text such as "VLAN 7".
func (id ID) String() string {
	var value string
	switch id.Kind {
	case KindMAC:
		value = net.HardwareAddr(id.MAC[:]).String()
	case KindAddress:
		value = id.Prefix.Addr().String()
	case KindPrefix:
		value = id.Prefix.String()
	default:
		value = strconv.FormatUint(uint64(id.Number), 10)
	}
	return string(id.Kind) + " " + value
}

// Parse is the inverse of String. It returns the zero ID for any other text.
func Parse(text string) ID {
	switch kind, value, _ := strings.Cut(text, " "); Kind(kind) {
	case KindSegment, KindVLAN, KindZone:
		if n, err := strconv.ParseUint(value, 10, 32); err == nil {
			return ID{Kind: Kind(kind), Number: uint32(n)}
		}
	case KindMAC:
		if mac, err := net.ParseMAC(value); err == nil {
			return MAC([6]byte(mac))
		}
	case KindAddress:
		if ip, err := netip.ParseAddr(value); err == nil {
			return Address(ip)
		}
	case KindPrefix:
		if p, err := netip.ParsePrefix(value); err == nil {
			return Prefix(p)
		}
	}
	return ID{}
}
