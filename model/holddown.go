package model

import (
	"cmp"
	"strconv"
	"strings"

	"kvnet/model/netid"
)

// Two identifiers mark records that reserve no single value.
const (
	// HoldDownSurvey says that switches may have rules that the store does not explain, as after a restore.
	// It ends when all nodes have been read, and have deleted those.
	HoldDownSurvey = "survey"
	// HoldDownAbsence says that the node Holder has got no rules since the revision Life.
	HoldDownAbsence = "absence"
)

// HoldDown reserves an identifier for its former holder, until the switches have confirmed that the holder's rules for it are gone.
// Switches get new rules before they lose old ones. Without it, one tenant's old rules would pass packets to another's new ones.
type HoldDown struct {
	Meta
	// Identifier names a segment id, VLAN id, router MAC, conntrack zone, external address or routed prefix.
	Identifier string `json:"identifier"`
	// Holder is the key of a network, router or floating IP, and Life its Created.
	Holder string `json:"holder"`
	Life   int64  `json:"life"`

	// Segment is from a tunnel network. It names the tenant bridges that may have rules.
	Segment uint32 `json:"segment,omitempty"`

	// These are from a VLAN network. They say on which physical network its id is reserved.
	// For an external address, Name is its network. If the holder is unknown, Name is the key of the object that must wait.
	Name            string `json:"name,omitempty"`
	PhysicalNetwork string `json:"physicalNetwork,omitempty"`
	Strict          bool   `json:"strict,omitempty"`

	// These are from the status of a network or router.
	NetworkZone  uint16 `json:"networkZone,omitempty"`
	RouterZone   uint16 `json:"routerZone,omitempty"`
	CombinedZone uint16 `json:"combinedZone,omitempty"`

	// Router and RouterLife are from a floating IP. That router's other objects may take the address at once.
	Router     string `json:"router,omitempty"`
	RouterLife int64  `json:"routerLife,omitempty"`

	// EgressHosts are from the status of a router that gives up an address of the node egress. Their agents must delete
	// its conntrack entries. RulesGone lets them begin: no switch has a rule that could make those again.
	EgressHosts []string `json:"egressHosts,omitempty" rules:"-" since:"24"`
	RulesGone   bool     `json:"rulesGone,omitempty" rules:"-" since:"24"`

	// Listed says that an absent node has rules only for Identifiers, which are separated by commas.
	Listed      bool   `json:"listed,omitempty"`
	Identifiers string `json:"identifiers,omitempty"`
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

// Stored reports whether the hold-down is in the store.
func (h *HoldDown) Stored() bool { return h.Modified != 0 }

// HolderUnknown reports whether anybody may have had the identifier since the store's backup.
func (h *HoldDown) HolderUnknown() bool { return h.Holder == "" }

// IsFor reports whether o is the former holder. An object that is created again under its name may be another tenant's,
// unless it has a namespace. External addresses and prefixes are held for the whole namespace.
func (h *HoldDown) IsFor(o Object) bool {
	life := o.Revisions().Created
	namespace := NamespaceOf(o)
	sameNamespace := namespace != "" && strings.HasPrefix(h.Holder, namespace+"/")
	switch {
	case o.Kind() == KindRouter && o.Key() == h.Router && life == h.RouterLife:
		return true
	case o.Key() == h.Holder:
		return life == h.Life || sameNamespace
	}
	return sameNamespace && netid.Parse(h.Identifier).IsExternal()
}

// MayHave reports whether the node of an absence may have rules for an identifier whose holder was created at a revision.
func (h *HoldDown) MayHave(identifier string, life int64) bool {
	if life > h.Life || !h.Listed {
		return life <= h.Life
	}
	for listed := range strings.SplitSeq(h.Identifiers, ",") {
		if listed == identifier {
			return true
		}
	}
	return false
}
