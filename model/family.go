package model

import "net/netip"

// Family is an IP address family.
type Family uint8

// The families. Every network has IPv4.
const (
	IPv4 Family = iota
	IPv6
)

// Families are all families.
var Families = [...]Family{IPv4, IPv6}

// FamilyOf returns the family of an address, and IPv4 for an invalid one.
func FamilyOf(ip netip.Addr) Family {
	if ip.Is6() {
		return IPv6
	}
	return IPv4
}

// Has reports whether an address is valid and of the family.
func (f Family) Has(ip netip.Addr) bool { return ip.IsValid() && FamilyOf(ip) == f }

// String returns "IPv4" or "IPv6".
func (f Family) String() string {
	if f == IPv6 {
		return "IPv6"
	}
	return "IPv4"
}

// Field returns the name that an address field has for the family, such as "vip6" for "vip".
func (f Family) Field(ipv4 string) string {
	if f == IPv6 {
		return ipv4 + "6"
	}
	return ipv4
}
