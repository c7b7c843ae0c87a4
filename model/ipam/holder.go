// Package ipam records who holds which IPv4 or IPv6 address, and finds free ones. It knows networks and
// objects by name only. Package model/state feeds it, and says which networks form an address space.
package ipam

import (
	"cmp"
	"net/netip"
)

// Role says what an address is used for.
type Role uint8

// The roles of addresses.
const (
	Port     Role = iota // the address of a VM's interface, also while the VM is stopped
	SNAT                 // the external address of a router
	VIP                  // the address of a load balancer
	Floating             // a floating IP, attached or not
	Allowed              // a single allowed address of a port, such as a VRRP address
	Gateway              // the gateway address of a network
	NextHop              // the upstream router of a router
	Node                 // the management or data address of a node
	Named                // an address that an object sends traffic to, and does not hold; it conflicts with nothing
)

// Underlay is the network of the holders with the role Node. No stored network can have this name. It is part
// of every address space on a physical network, because nothing says which of them the nodes are on.
const Underlay = "\x00underlay"

// String describes an address of the role without naming its holder, which may be another tenant's.
func (r Role) String() string {
	return [...]string{
		Port:     "the address of a VM",
		SNAT:     "the external address of a router",
		VIP:      "the VIP of a load balancer",
		Floating: "a floating IP",
		Allowed:  "reserved as an allowed address of a VM",
		Gateway:  "reserved for a gateway",
		NextHop:  "reserved for the next hop of a router",
		Node:     "the address of a node",
		Named:    "named by an object",
	}[r]
}

// IsRouting reports whether the role only says where packets are sent. Whoever answers there holds the
// address in another role, or is not managed.
func (r Role) IsRouting() bool { return r == Gateway || r == NextHop }

// Holder is one use of an address by an object.
type Holder struct {
	Network string
	Addr    netip.Addr
	Role    Role
	// Key names the object among those that can have the role.
	Key string
}

// Describe says what the address is, for a reader who wants it in a network. It names neither the holder
// nor another network.
func (h Holder) Describe(network string) string {
	if h.Network != network && h.Role != Node {
		return h.Role.String() + " in another network on the same physical network"
	}
	return h.Role.String()
}

// Conflicts reports whether two holders of an address in one address space exclude each other. A VM may
// be a gateway or a next hop, and an allowed address is shared on purpose within its network.
func (h Holder) Conflicts(other Holder) bool {
	if h.Role > other.Role {
		h, other = other, h
	}
	switch {
	case other.Role == Node: // it may be a gateway or a next hop
		return h.Role <= Allowed
	case h.Role == other.Role && h.Key == other.Key, h.Role >= Allowed:
		return false
	case other.Role.IsRouting():
		return h.Role != Port
	case other.Role == Allowed:
		return h.Network != other.Network && (h.Role != Port || h.Key != other.Key)
	}
	return true
}

func (h Holder) compare(other Holder) int {
	if order := cmp.Compare(h.Network, other.Network); order != 0 {
		return order
	}
	return cmp.Or(h.Addr.Compare(other.Addr), cmp.Compare(h.Role, other.Role), cmp.Compare(h.Key, other.Key))
}

func (h Holder) compareByAddress(other Holder) int {
	return cmp.Or(h.Addr.Compare(other.Addr), cmp.Compare(h.Role, other.Role), cmp.Compare(h.Network, other.Network), cmp.Compare(h.Key, other.Key))
}
