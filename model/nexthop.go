package model

import "net/netip"

// NextHop says which gateways reach an upstream router. All routers with the same external network and
// upstream address share one. It exists in memory only.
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
