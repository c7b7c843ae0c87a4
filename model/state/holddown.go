package state

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/netid"
)

func segmentOf(n *model.Network) netid.ID {
	if id, _ := n.Segment(); n.Type.IsTunnel() {
		return netid.Segment(id)
	}
	return netid.VLAN(n.VLAN())
}

// HoldDownsFor returns the hold-downs that must accompany the edit of an object, or with a nil next its deletion. They cover what it
// gives up, and what it asks for, because the older of two objects takes an identifier from the younger.
func (v View) HoldDownsFor(old, next model.Object) []*model.HoldDown {
	return v.renewed(slices.Concat(v.idHoldDowns(old, next), v.addressHoldDowns(old, next), v.takenEgressHoldDowns(old, next),
		v.address6HoldDowns(old, next), statusHoldDowns(old, next)))
}

// renewed keeps the holders of the hold-downs that exist already. A later object of the same name was only waiting.
func (v View) renewed(holds []*model.HoldDown) []*model.HoldDown {
	for _, h := range holds {
		if earlier, ok := v.Get(model.KindHoldDown, h.Key()).(*model.HoldDown); ok {
			h.Life = min(h.Life, earlier.Life)
			h.Router = earlier.Router
			h.RouterLife = earlier.RouterLife
			h.EgressHosts = dedup.List(slices.Concat(earlier.EgressHosts, h.EgressHosts))
		}
	}
	return dedup.By(holds, (*model.HoldDown).Key)
}

// idHoldDowns covers segment ids, VLAN ids and router MACs.
func (v View) idHoldDowns(old, next model.Object) (holds []*model.HoldDown) {
	switch old := old.(type) {
	case *model.Router:
		edited, _ := next.(*model.Router)
		if edited != nil && edited.MAC == old.MAC {
			return nil
		}
		active := v.ActiveRouterMAC(old)
		if !active.IsZero() {
			holds = append(holds, &model.HoldDown{Identifier: netid.MAC(active).String(), Holder: old.Name, Life: old.Created})
		}
		if edited != nil && !edited.MAC.IsZero() {
			if r := v.RouterByMAC(edited.MAC); r != nil {
				holds = append(holds, &model.HoldDown{Identifier: netid.MAC(edited.MAC).String(), Holder: r.Name, Life: r.Created})
			}
		}
	case *model.Network:
		edited, _ := next.(*model.Network)
		if edited != nil && !changesSegment(old, edited) {
			return nil
		}
		holds = v.segmentHoldDowns(old, old) // this view may not have it yet
		if edited != nil {
			holds = append(holds, v.segmentHoldDowns(edited)...)
		}
	}
	return holds
}

// externalAddress is an address that a router serves in an external network.
type externalAddress struct {
	network, router string
	ip              netip.Addr
}

func (v View) externalAddressOf(o model.Object) externalAddress {
	switch o := o.(type) {
	case *model.Router:
		return externalAddress{externalOf(o), o.Name, o.SNATIP()}
	case *model.FloatingIP:
		return externalAddress{cmp.Or(externalOf(v.Router(o.RouterName)), o.NetworkName), o.RouterName, o.FloatingIP}
	}
	return externalAddress{}
}

func (v View) addressHoldDowns(old, next model.Object) []*model.HoldDown {
	had := v.externalAddressOf(old)
	has := v.externalAddressOf(next)
	if !had.ip.Is4() || had.network == "" || has.ip == had.ip && has.network == had.network {
		return nil
	}
	f, floating := old.(*model.FloatingIP)
	unused := floating && !f.FixedIP.IsValid()
	for holder := range v.AddressHolders(had.network, had.ip) {
		other := v.HolderObject(holder)
		if a := v.externalAddressOf(other); a.ip == had.ip && a.router != had.router && (unused || model.Older(other, old)) {
			return nil // the rules are those of a duplicate, which must keep them
		}
	}
	h := &model.HoldDown{Identifier: netid.Address(had.ip).String(), Holder: old.Key(), Life: old.Revisions().Created, Name: had.network}
	if r := v.Router(had.router); floating && r != nil {
		h.Router = r.Name
		h.RouterLife = r.Created
	}
	if !floating {
		h.EgressHosts = v.egressHostsOf(had.router)
	}
	return []*model.HoldDown{h}
}

// externalAddress6Of returns the IPv6 address of a router, which is the next hop of its routed prefixes.
func (v View) externalAddress6Of(o model.Object) externalAddress {
	r, ok := o.(*model.Router)
	if !ok || !r.RouteExternal6 {
		return externalAddress{}
	}
	return externalAddress{externalOf(r), r.Name, v.Addressing6(externalOf(r)).OfRouter(r)}
}

func (v View) address6HoldDowns(old, next model.Object) []*model.HoldDown {
	had := v.externalAddress6Of(old)
	if !had.ip.IsValid() || had == v.externalAddress6Of(next) {
		return nil
	}
	if first := v.In(model.IPv6).RouterBySNAT(had.network, had.ip); first != nil && first.Name != had.router {
		return nil // the rules are those of a duplicate, which must keep them
	}
	return []*model.HoldDown{{Identifier: netid.Address(had.ip).String(), Holder: had.router, Life: old.Revisions().Created, Name: had.network}}
}

// statusHoldDowns covers conntrack zones and routed prefixes.
func statusHoldDowns(old, next model.Object) (holds []*model.HoldDown) {
	h := zonesOf(old)
	if zone := h.NetworkZone | h.RouterZone; zone != 0 && !reflect.DeepEqual(h, zonesOf(next)) {
		h.Identifier = netid.Zone(zone).String()
		holds = append(holds, new(h))
	}
	if old, ok := old.(*model.RouterStatus); ok {
		next, _ := next.(*model.RouterStatus)
		for _, p := range old.Routed {
			if next == nil || next.Life != old.Life || !slices.Contains(next.Routed, p) {
				holds = append(holds, &model.HoldDown{Identifier: netid.Prefix(p).String(), Holder: old.Name, Life: old.Life})
			}
		}
	}
	return holds
}

// zonesOf returns the zones in a status, and their holder.
func zonesOf(status model.Object) model.HoldDown {
	switch s := status.(type) {
	case *model.NetworkStatus:
		return model.HoldDown{Holder: s.ID, Life: s.Life, NetworkZone: s.Zone}
	case *model.RouterStatus:
		return model.HoldDown{Holder: s.Name, Life: s.Life, RouterZone: s.Zone, CombinedZone: s.CombinedZone}
	}
	return model.HoldDown{}
}

func changesSegment(old, next *model.Network) bool {
	otherWire := old.VLAN() != 0 && (next.PhysicalNetwork != old.PhysicalNetwork || next.Name != old.Name)
	return otherWire || segmentOf(next) != segmentOf(old)
}

// segmentHoldDowns reserves the segment id or VLAN id of n for those who may be using it: some networks, and those of the view.
func (v View) segmentHoldDowns(n *model.Network, users ...*model.Network) (holds []*model.HoldDown) {
	if id, ok := n.Segment(); ok && n.Type.IsTunnel() {
		users = slices.AppendSeq(users, v.NetworksBySegment(id))
		if first := oldest(slices.Values(users)); first != nil {
			holds = append(holds, &model.HoldDown{Identifier: segmentOf(n).String(), Holder: first.ID, Life: first.Created, Segment: id})
		}
	} else if n.VLAN() != 0 {
		for _, u := range slices.AppendSeq(users, v.NetworksByVLAN(n.VLAN())) {
			holds = append(holds, &model.HoldDown{
				Identifier: segmentOf(n).String(), Holder: u.ID, Life: u.Created, Name: u.Name, PhysicalNetwork: u.PhysicalNetwork, Strict: u.Strict,
			})
		}
	}
	return holds
}
