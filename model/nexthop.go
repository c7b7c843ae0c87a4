package model

import "net/netip"

// NextHop says which gateways reach the hosts that they forward to. It exists in memory only.
//
//   - With a network and an address it is about an upstream router in an external network.
//   - With only a network it is about the workers in that FLAT or VLAN network.
//   - With neither it is about the workers behind the tunnels.
//
// Both lists describe the same consecutive rounds of probes, so an outage that all gateways share never
// shows one of them as reachable and another as unreachable. Nothing is known of a gateway in neither list.
type NextHop struct {
	Meta
	NetworkID string
	IP        netip.Addr
	// Reachable are the gateways that got a reply in each of the last rounds, and Unreachable those that
	// got none in any. Both are sorted hostnames.
	Reachable, Unreachable []string
}

// Kind implements Object.
func (*NextHop) Kind() Kind { return KindNextHop }

// Key implements Object.
func (h *NextHop) Key() string { return h.IP.String() + "/" + h.NetworkID }
