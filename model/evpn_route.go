package model

import (
	"fmt"
	"net/netip"
)

// The limits of the routes that are learned from other VTEPs.
const (
	MaxEVPNRoutes = 65536 // of the cluster

	MaxEVPNMACs     = 4096 // of a VNI
	MaxEVPNPrefixes = 4096 // of a VNI
	MaxEVPNVTEPs    = 256  // of a VNI

	MaxEVPNAddresses = 16 // of a MAC
)

// EVPNRouteType says what a route leads to.
type EVPNRouteType string

// The types of routes.
const (
	RouteToMAC    EVPNRouteType = "MAC"
	RouteToPrefix EVPNRouteType = "prefix"
	// RouteToVTEP says that a VTEP takes part in the VNI.
	RouteToVTEP EVPNRouteType = "VTEP"
)

// EVPNTable names the routes of one VNI and type.
type EVPNTable struct {
	VNI  uint32
	Type EVPNRouteType
}

// String returns a text such as "10100 MAC".
func (t EVPNTable) String() string { return fmt.Sprint(t.VNI, " ", t.Type) }

// Limit returns how many learned routes the table may have.
func (t EVPNTable) Limit() int {
	switch t.Type {
	case RouteToMAC:
		return MaxEVPNMACs
	case RouteToPrefix:
		return MaxEVPNPrefixes
	case RouteToVTEP:
	}
	return MaxEVPNVTEPs
}

// EVPNDestination is what a route leads to. One of MAC, Prefix and VTEP is set.
type EVPNDestination struct {
	VNI    uint32       `json:"vni"`
	MAC    MAC          `json:"mac,omitzero"`
	Prefix netip.Prefix `json:"prefix,omitzero"`
	VTEP   netip.Addr   `json:"vtep,omitzero"`
}

// Table returns the table of a route to the destination.
func (d EVPNDestination) Table() EVPNTable {
	switch {
	case !d.MAC.IsZero():
		return EVPNTable{d.VNI, RouteToMAC}
	case d.Prefix.IsValid():
		return EVPNTable{d.VNI, RouteToPrefix}
	}
	return EVPNTable{d.VNI, RouteToVTEP}
}

// Value returns the MAC, the prefix or the VTEP's address.
func (d EVPNDestination) Value() string {
	switch {
	case !d.MAC.IsZero():
		return d.MAC.String()
	case d.Prefix.IsValid():
		return d.Prefix.String()
	}
	return d.VTEP.String()
}

// Key returns that of a route to the destination. It is stored.
func (d EVPNDestination) Key() string { return fmt.Sprint(d.VNI, " ", d.Value()) }

// EVPNRoute says where a destination is. The leader stores what BGP peers announce, and the MACs of the cluster's own VMs.
type EVPNRoute struct {
	Meta
	To EVPNDestination `json:"to"`
	// NextHop is a VTEP. It is invalid for the MAC of a stopped VM, whose route only keeps the Sequence.
	NextHop netip.Addr `json:"nextHop,omitzero"`
	// Local says that NextHop is a worker.
	Local bool `json:"local,omitempty"`
	// Flood says that a VTEP wants the VNI's broadcasts.
	Flood bool `json:"flood,omitempty"`
	// RouterMAC is the destination of the frames that carry a prefix's packets.
	RouterMAC MAC `json:"routerMac,omitzero"`
	// Addresses are those of a MAC, ascending.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Sequence is the number of MAC mobility (RFC 7432, 15).
	Sequence uint32 `json:"sequence,omitempty" rules:"-"`
	// Arrived says that a local MAC may have been behind another VTEP before.
	Arrived bool `json:"arrived,omitempty"`
	// Rival is a VTEP that announces a local MAC too, with a sequence number that is not lower.
	Rival         netip.Addr `json:"rival,omitzero" rules:"-"`
	RivalSequence uint32     `json:"rivalSequence,omitempty" rules:"-"`
	// From are the AS numbers of the peers that have sent the route, ascending. Only they can end it.
	From []uint32 `json:"from,omitempty" rules:"-"`
}

// Kind implements Object.
func (*EVPNRoute) Kind() Kind { return KindEVPNRoute }

// Key implements Object.
func (r *EVPNRoute) Key() string { return r.To.Key() }

// IsRemote reports whether the route, which may be nil, leads out of the cluster.
func (r *EVPNRoute) IsRemote() bool { return r != nil && !r.Local && r.NextHop.IsValid() }

// IsLocal reports whether the route, which may be nil, leads to a worker.
func (r *EVPNRoute) IsLocal() bool { return r != nil && r.Local }
