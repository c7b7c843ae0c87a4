package model

import (
	"net/netip"
	"time"
)

// MaxDNSServers6 is how many IPv6 DNS servers a network tells its VMs, so that a message fits the smallest MTU.
const MaxDNSServers6 = 8

// Advertisement is what the router advertisements of a network say. Guests remember that, so an entry that no longer
// holds is withdrawn for a while.
type Advertisement struct {
	// Entries has those that hold, and then the withdrawn ones, the latest first.
	Entries []AdvertisedEntry `json:"entries"`
}

// AdvertisedEntry is a prefix, a route or a DNS server in an Advertisement.
type AdvertisedEntry struct {
	Kind   AdvertisedKind `json:"kind"`
	Prefix netip.Prefix   `json:"prefix"` // of a DNS server: its address
	// Router is the link-local next hop of a route. Only an advertisement from that address can withdraw the route.
	Router netip.Addr `json:"router,omitzero"`
	// WithdrawnUntil is zero while the entry holds.
	WithdrawnUntil time.Time `json:"withdrawnUntil,omitzero"`
}

// Withdrawn reports whether the entry no longer holds.
func (e AdvertisedEntry) Withdrawn() bool { return !e.WithdrawnUntil.IsZero() }

// AdvertisedKind says what an AdvertisedEntry is.
type AdvertisedKind string

// The kinds. The first three are on-link prefixes.
const (
	AdvertisedDHCPv6    = AdvertisedKind(ModeDHCPv6) // guests lease their addresses in it
	AdvertisedSLAAC     = AdvertisedKind(ModeSLAAC)  // guests form their addresses in it
	AdvertisedOnLink    = AdvertisedKind("OnLink")
	AdvertisedRoute     = AdvertisedKind("Route")
	AdvertisedDNSServer = AdvertisedKind("DNSServer")
)

// DNSServers6 returns the IPv6 DNS servers that the network tells its VMs.
func (n *Network) DNSServers6() (out []netip.Addr) {
	for _, ip := range n.DNSes {
		if ip.Is6() && len(out) < MaxDNSServers6 {
			out = append(out, ip)
		}
	}
	return out
}
