package handlers

import (
	"encoding/binary"
	"hash/crc32"
	"net/netip"

	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// SkipLengthCheck marks a packet that the controller has made to fit. Open vSwitch ends a list of actions
// at a length check, so packets that are sent to several VMs need it too.
var SkipLengthCheck flow.Action = reg.LengthChecked.Only().Load()

// PuntReason says why a router hands a packet to the controller.
type PuntReason uint8

// The reasons, and what Punt.Argument holds for each.
const (
	PuntExpiredInside   PuntReason = iota + 1 // its TTL has run out
	PuntExpiredOutside                        // likewise, and it is from the external network
	PuntTooLargeInside                        // the MTU and the VLAN id of the internal network that it is for
	PuntTooLargeOutside                       // the MTU of the external network
	PuntErrorInbound                          // an ICMP error for a floating IP: the fixed address
	PuntErrorOutbound                         // an ICMP error from the VM of a floating IP: that address
	PuntUnresolved                            // 1 if it has gone to a stale MAC, else 0; the next hop is in the address register
	PuntStale                                 // the conntrack zone whose entry for the packet is to be deleted
	PuntNoRoute                               // nothing: it is IPv6 from an internal network
	PuntTooLargeForPeer                       // the MTU of the peer's network; it is from a worker's br-tun
)

// Punt is what the rules tell the controller about a packet. It replaces the packet's MAC addresses, which
// the router has no more use for.
type Punt struct {
	Router   model.MAC
	Reason   PuntReason
	Argument [4]byte
}

// puntMarker is the first byte of the destination MAC of a punted packet.
const puntMarker = 0x06

// PuntAddress returns a Punt whose argument is an IPv4 address.
func PuntAddress(router model.MAC, reason PuntReason, ip netip.Addr) Punt {
	return Punt{router, reason, ip.As4()}
}

// PuntMTU returns a Punt whose argument is an MTU and a VLAN id.
func PuntMTU(router model.MAC, reason PuntReason, mtu, tag uint16) Punt {
	p := Punt{Router: router, Reason: reason}
	binary.BigEndian.PutUint32(p.Argument[:], uint32(mtu)<<16|uint32(tag))
	return p
}

// ParsePunt reads the Punt in the MAC addresses of a frame.
func ParsePunt(frame []byte) (p Punt, ok bool) {
	if len(frame) < 12 || frame[0] != puntMarker {
		return p, false
	}
	return Punt{Router: model.MAC(frame[6:12]), Reason: PuntReason(frame[1]), Argument: [4]byte(frame[2:6])}, true
}

// Address returns the argument of PuntAddress.
func (p Punt) Address() netip.Addr { return netip.AddrFrom4(p.Argument) }

// MTU returns the arguments of PuntMTU.
func (p Punt) MTU() (mtu, tag uint16) {
	return binary.BigEndian.Uint16(p.Argument[:]), binary.BigEndian.Uint16(p.Argument[2:])
}

// Actions write p into a packet, which then goes on in flow.TableGwMetered.
func (p Punt) Actions() []flow.Action {
	flag := reg.Punt
	switch p.Reason {
	case PuntTooLargeInside, PuntTooLargeOutside, PuntStale:
		flag = reg.PuntBulk
	case PuntTooLargeForPeer:
		flag = reg.PuntPeered
	}
	a := p.Argument
	actions := []flow.Action{
		flow.SetMAC{Field: flow.FieldEthSrc, MAC: p.Router},
		flow.SetMAC{Field: flow.FieldEthDst, MAC: model.MAC{puntMarker, byte(p.Reason), a[0], a[1], a[2], a[3]}},
		flag.Only().Load(),
	}
	switch p.Reason {
	case PuntTooLargeInside, PuntTooLargeOutside, PuntTooLargeForPeer, PuntErrorInbound, PuntErrorOutbound, PuntUnresolved: // these need no state
		return append(actions, flow.Resubmit{Table: flow.TableAgentLease})
	}
	return actions
}

// AddressBits returns the number that stands for an address in a register: an IPv4 address itself, or a hash of an
// IPv6 address. That is never 0, and differs between addresses that differ only in their last 32 bits.
func AddressBits(ip netip.Addr) uint32 {
	b := ip.As16()
	low := binary.BigEndian.Uint32(b[12:])
	if ip.Is4() {
		return low
	}
	return max(low^crc32.ChecksumIEEE(b[:12]), 1)
}
