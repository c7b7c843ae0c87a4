package state

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/netid"
)

// This file says whom a hold-down keeps from its identifier, and holddown.go which writes cause one.

// routedHoldDowns is the index key of all routed prefixes, which conflict if they overlap.
const routedHoldDowns = "routed"

var holdDownByIdentifier = by("identifier", func(h *model.HoldDown) []string {
	if h.Name == "" && netid.Parse(h.Identifier).IsExternal() {
		return one(routedHoldDowns)
	}
	return one(h.Identifier)
})

// holdDownsOf returns the hold-downs of an identifier, the oldest first.
func (v View) holdDownsOf(identifier string) []*model.HoldDown {
	holds := list(v.In(model.IPv4), typed(v.t).holdDowns, holdDownByIdentifier, identifier)
	return slices.SortedStableFunc(holds, func(a, b *model.HoldDown) int {
		return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.Life, b.Life))
	})
}

// holdDownAgainst returns the hold-down that keeps o from an identifier, or nil. Of those that apply, only the first
// counts, because the holders of the others were waiting for it.
func (v View) holdDownAgainst(o model.Object, id netid.ID, applies func(*model.HoldDown) bool) *model.HoldDown {
	var first *model.HoldDown
	for _, h := range v.holdDownsOf(id.String()) {
		switch {
		case h.HolderUnknown() && h.Name == o.Key():
			return h
		case !h.HolderUnknown() && first == nil && applies(h):
			first = h
		}
	}
	if first == nil || first.IsFor(o) {
		return nil
	}
	return first
}

func everywhere(*model.HoldDown) bool { return true }

// SegmentHeldDown reports whether the segment id or VLAN id of n is reserved for another network on the same wire.
func (v View) SegmentHeldDown(n *model.Network, sameWire func(*model.Network) bool) bool {
	return v.holdDownAgainst(n, segmentOf(n), func(h *model.HoldDown) bool {
		return sameWire(&model.Network{ID: h.Holder, Name: h.Name, Type: n.Type, SegmentID: n.SegmentID, PhysicalNetwork: h.PhysicalNetwork, Strict: h.Strict})
	}) != nil
}

// MACHeldDown reports whether a MAC is reserved for another router.
func (v View) MACHeldDown(mac model.MAC, router string) bool {
	if len(v.holdDownsOf(netid.MAC(mac).String())) == 0 {
		return false // without a dependency on the router
	}
	r := cmp.Or(v.In(model.IPv4).Router(router), &model.Router{Name: router})
	return v.holdDownAgainst(r, netid.MAC(mac), everywhere) != nil
}

// AddressHoldDown returns the hold-down that keeps an object from an address of a network, or nil.
func (v View) AddressHoldDown(o model.Object, network string, ip netip.Addr) *model.HoldDown {
	if !ip.IsValid() {
		return nil
	}
	v = v.In(model.IPv4) // which has all networks
	h := v.holdDownAgainst(o, netid.Address(ip), func(h *model.HoldDown) bool { return v.coversNetwork(h, network, o) })
	if f, ok := o.(*model.FloatingIP); ok && h != nil {
		if r := v.Router(f.RouterName); r != nil && h.IsFor(r) {
			return nil
		}
	}
	return h
}

// coversNetwork reports whether the hold-down of an address applies to an object in a network.
func (v View) coversNetwork(h *model.HoldDown, network string, o model.Object) bool {
	former := v.Network(h.Name)
	n := v.Network(network)
	switch created := o.Revisions().Created; {
	case h.Name == network:
		return true
	case n == nil || !isPhysical(n):
		return false
	case former == nil: // it may have been on any wire, but an older object shows that it was on another
		return created == 0 || created > h.Created
	}
	return former.VLAN() == n.VLAN() && v.shareUplink(former, n)
}

// PrefixHoldDown returns a hold-down that keeps an object from routing a prefix, or nil.
func (v View) PrefixHoldDown(o model.Object, p netip.Prefix) *model.HoldDown {
	for h := range list(v.In(model.IPv4), typed(v.t).holdDowns, holdDownByIdentifier, routedHoldDowns) {
		if netid.Parse(h.Identifier).Prefix.Overlaps(p) && !h.IsFor(o) {
			return h
		}
	}
	return nil
}

// HoldDownsAgainst returns the hold-downs that keep an object from its segment id, VLAN id, MAC or address.
func (v View) HoldDownsAgainst(o model.Object) (holds []*model.HoldDown) {
	switch o := o.(type) {
	case *model.Network:
		holds = append(holds, v.holdDownAgainst(o, segmentOf(o), func(h *model.HoldDown) bool {
			former := &model.Network{ID: h.Holder, Name: h.Name, Type: o.Type, SegmentID: o.SegmentID, PhysicalNetwork: h.PhysicalNetwork, Strict: h.Strict}
			return o.Type.IsTunnel() || o.Strict && v.shareUplink(o, former)
		}))
	case *model.Router:
		holds = append(holds, v.holdDownAgainst(o, netid.MAC(o.MAC), everywhere))
	case *model.Port:
		holds = append(holds, v.AddressHoldDown(o, o.NetworkID, o.IP))
	case *model.LoadBalancer:
		holds = append(holds, v.AddressHoldDown(o, o.NetworkID, o.VIP))
	}
	for _, a := range []externalAddress{v.externalAddressOf(o), v.externalAddress6Of(o)} {
		holds = append(holds, v.AddressHoldDown(o, a.network, a.ip))
	}
	return slices.DeleteFunc(holds, func(h *model.HoldDown) bool { return h == nil })
}

// Survey returns the record model.HoldDownSurvey, or nil.
func (v View) Survey() *model.HoldDown {
	return oldest(list(v, typed(v.t).holdDowns, holdDownByIdentifier, model.HoldDownSurvey))
}

// Absences returns the records model.HoldDownAbsence.
func (v View) Absences() []*model.HoldDown { return v.holdDownsOf(model.HoldDownAbsence) }
