package model

import (
	"cmp"
	"strconv"
)

// HoldDown reserves an identifier for its former holder, until the switches have confirmed that the holder's rules for it are gone.
// Switches get new rules before they lose old ones. Without it, one tenant's old rules would pass packets to another's new ones.
type HoldDown struct {
	Meta
	// Identifier names a segment id, VLAN id, router MAC or conntrack zone.
	Identifier string `json:"identifier"`
	// Holder is the key of a network or router, and Life its Created.
	Holder string `json:"holder"`
	Life   int64  `json:"life"`

	// Segment is from a tunnel network. It names the tenant bridges that may have rules.
	Segment uint32 `json:"segment,omitempty"`

	// These are from a VLAN network. They say on which physical network its id is reserved.
	Name            string `json:"name,omitempty"`
	PhysicalNetwork string `json:"physicalNetwork,omitempty"`
	Strict          bool   `json:"strict,omitempty"`

	// These are from the status of a network or router.
	NetworkZone  uint16 `json:"networkZone,omitempty"`
	RouterZone   uint16 `json:"routerZone,omitempty"`
	CombinedZone uint16 `json:"combinedZone,omitempty"`
}

// Kind implements Object.
func (*HoldDown) Kind() Kind { return KindHoldDown }

// Key implements Object.
// A network that moves between physical networks has a hold-down for each.
func (h *HoldDown) Key() string {
	key := h.Identifier + " of " + strconv.Quote(h.Holder)
	if wire := cmp.Or(h.PhysicalNetwork, h.Name); wire != "" {
		key += " on " + wire
	}
	return key
}

// Stored reports whether the hold-down is in the store. Others end by a timer.
func (h *HoldDown) Stored() bool { return h.Modified != 0 }
