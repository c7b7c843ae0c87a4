package reservation

import (
	"cmp"
	"net/netip"
	"time"

	"kvnet/model"
)

// notePrefix is followed by the id of the network.
const notePrefix = "reservations/"

// holders has the UIDs of the Kubernetes objects that had each value.
type holders[V netip.Prefix | model.MAC] map[V][]string

// note has the reservations of one network. It is a stored format.
type note struct {
	PhysicalNetwork string                `json:"physicalNetwork"`
	VLAN            uint16                `json:"vlan,omitempty"`
	Allocated       holders[netip.Prefix] `json:"allocated,omitempty"`
	Routed          holders[netip.Prefix] `json:"routed,omitempty"`
	MACs            holders[model.MAC]    `json:"macs,omitempty"`
	// AllowedMACs are those of MACs that were no port's own.
	AllowedMACs holders[model.MAC] `json:"allowedMacs,omitempty"`
	// Interfaces has Value.Interface for those of Allocated that have one.
	Interfaces map[netip.Prefix]string `json:"interfaces,omitempty"`
}

func (n note) add(v Value) {
	switch v.Use {
	case Allocated:
		n.Allocated[v.Prefix] = append(n.Allocated[v.Prefix], v.Holder)
		if v.Interface != "" {
			n.Interfaces[v.Prefix] = v.Interface
		}
	case Routed:
		n.Routed[v.Prefix] = append(n.Routed[v.Prefix], v.Holder)
	case AllowedMAC:
		n.AllowedMACs[v.MAC] = append(n.AllowedMACs[v.MAC], v.Holder)
		fallthrough
	case PortMAC:
		n.MACs[v.MAC] = append(n.MACs[v.MAC], v.Holder)
	}
}

func (n note) values(network string) grantTimes {
	values := grantTimes{}
	add := func(v Value, uids []string) {
		v.Network = network
		for _, uid := range uids {
			v.Holder = uid
			values[v] = time.Time{}
		}
	}
	for p, uids := range n.Allocated {
		add(Value{Use: Allocated, Prefix: p, Interface: n.Interfaces[p]}, uids)
	}
	for p, uids := range n.Routed {
		add(Value{Use: Routed, Prefix: p}, uids)
	}
	for mac, uids := range n.MACs {
		use := PortMAC
		if len(n.AllowedMACs[mac]) > 0 {
			use = AllowedMAC
		}
		add(Value{Use: use, MAC: mac}, uids)
	}
	return values
}

// grantTimes says for each reserved value since when this leader has seen its grant again, or has the zero time.
type grantTimes map[Value]time.Time

func (g grantTimes) byHolder() map[string][]Value {
	out := map[string][]Value{}
	for v := range g {
		out[v.Holder] = append(out[v.Holder], v)
	}
	return out
}

// network is a note with what only this leader knows. One in a Table never changes.
type network struct {
	note
	grantedSince grantTimes
	byHolder     map[string][]Value
	// unsaved says that the store has another note.
	unsaved bool
}

func newNetwork(physicalNetwork string, vlan uint16, values grantTimes) *network {
	n := &network{grantedSince: values, byHolder: values.byHolder(), note: note{
		PhysicalNetwork: physicalNetwork, VLAN: vlan, Allocated: holders[netip.Prefix]{}, Routed: holders[netip.Prefix]{},
		MACs: holders[model.MAC]{}, AllowedMACs: holders[model.MAC]{}, Interfaces: map[netip.Prefix]string{},
	}}
	for v := range values {
		n.add(v)
	}
	return n
}

func compare(a, b Value) int {
	return cmp.Or(cmp.Compare(a.Network, b.Network), cmp.Compare(a.Use, b.Use), a.Prefix.Compare(b.Prefix), a.MAC.Compare(b.MAC))
}
