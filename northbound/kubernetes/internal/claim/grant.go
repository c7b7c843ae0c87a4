package claim

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// A mistake in a ProviderNetwork costs traffic, but not ownership: a value whose grant is gone stays reserved for its
// object, until that gives it up or is deleted. This file says which values have a grant.

// valuesOf returns what a stored object, which may be nil, has in a ProviderNetwork.
func valuesOf(db state.View, o model.Object) (values []reservation.Value) {
	c := team.ClaimOf(o)
	port, _ := o.(*model.Port)
	if port != nil {
		c = team.Claim{Network: port.NetworkID, Address: port.IP}
	}
	if !team.IsProvider(c.Network) || model.OriginOf(o).UID == "" {
		return nil
	}
	origin := model.OriginOf(o)
	add := func(v reservation.Value) {
		v.Network = c.Network
		v.Holder = origin.UID
		values = append(values, v)
	}
	if c.HasValue() {
		add(reservation.Value{Use: reservation.Allocated, Prefix: c.Prefix(), Interface: origin.Part})
	}
	if port != nil {
		add(reservation.Value{Use: reservation.PortMAC, MAC: port.MAC})
		for _, mac := range port.AllowedMACs {
			add(reservation.Value{Use: reservation.AllowedMAC, MAC: mac})
		}
		for _, p := range port.AllowedAddresses {
			add(reservation.Value{Use: reservation.Allocated, Prefix: p})
		}
	}
	if st := db.RouterStatus(o.Key()); o.Kind() == model.KindRouter && st != nil {
		for _, p := range st.Routed {
			add(reservation.Value{Use: reservation.Routed, Prefix: p})
		}
	}
	return values
}

// ungranted selects among the values of one holder in a network, which is nil if it does not exist.
func ungranted(in source.Input, n *model.Network, values []reservation.Value) (out []reservation.Value) {
	for _, v := range values {
		o := Holder(in.Snapshot, v.Holder)
		switch {
		case o == nil && in.Known(source.AnnotatedKinds...):
			return nil
		case o == nil || n == nil || !in.Translator().MayStayIn(n.ID, o.Namespace, isVM(o)):
			return values
		case grants(n, o, v):
		case isOwnAddress(o, v): // the rest needs it
			return values
		default:
			out = append(out, v)
		}
	}
	return out
}

// grants is for an object whose namespace may use the network.
func grants(n *model.Network, o *source.Object, v reservation.Value) bool {
	covers := func(grant netip.Prefix) bool { return ipam.Covers(grant, v.Prefix) }
	ip := v.Prefix.Addr()
	switch {
	case v.Use == reservation.PortMAC:
		return true
	case v.Use == reservation.AllowedMAC:
		return slices.ContainsFunc(n.GrantedMACs, func(r model.MACRange) bool { return r.Contains(v.MAC) })
	case v.Use == reservation.Routed:
		isExternal := v.Prefix.Overlaps(n.Prefix()) || v.Prefix.Overlaps(n.CIDR6) || n.FloatingPool.Overlaps(v.Prefix)
		return !isExternal && (ip.Is4() || n.CIDR6.IsValid()) && slices.ContainsFunc(n.RoutedPrefixes, covers)
	case isOwnAddress(o, v):
		// Nobody outside sees the addresses of the node egress, so another cidr there just renumbers the routers.
		return n.IsNodeEgress() || decide.Usable(n, ip) || hasFloatingIP(o) && n.FloatingPool.Contains(ip)
	case isVM(o):
		return slices.ContainsFunc(n.GrantedAddresses, covers)
	}
	return slices.ContainsFunc(n.RoutedPrefixes, covers)
}

// ReserveBefore must precede a write that replaces a stored object, which may be nil, because of an input.
// It reserves what has lost its grant there, or loses it by the write.
func (l *Ledger) ReserveBefore(ctx context.Context, in source.Input, old, next model.Object) error {
	if n, ok := old.(*model.Network); ok && team.IsProvider(n.ID) {
		edited, _ := next.(*model.Network)
		return l.reserveAll(ctx, l.inputs.Latest(), n, edited) // with what was allocated meanwhile
	}
	values := valuesOf(in.DB.View, old)
	if len(values) == 0 {
		return nil
	}
	n := in.DB.Network(values[0].Network)
	if n == nil || l.Reservations.Has(toReserve(in, n, values)) {
		return nil
	}
	return l.reserveAll(ctx, in, n, n) // one write for all that the same edit affects
}

func toReserve(in source.Input, n *model.Network, values []reservation.Value) []reservation.Value {
	return slices.DeleteFunc(ungranted(in, n, values), func(v reservation.Value) bool { return !isWanted(in, v) })
}

// reserveAll reserves the values in a stored network that its next version, which may be nil, does not grant.
func (l *Ledger) reserveAll(ctx context.Context, in source.Input, stored, next *model.Network) error {
	var lost []reservation.Value
	add := func(o model.Object) { lost = append(lost, toReserve(in, next, valuesOf(in.DB.View, o))...) }
	for p := range in.DB.PortsByNetwork(stored.ID) {
		add(p)
	}
	for _, kind := range []model.Kind{model.KindRouter, model.KindFloatingIP, model.KindNetwork} {
		for o := range in.DB.Objects(kind) {
			if team.ClaimOf(o).Network == stored.ID {
				add(o)
			}
		}
	}
	return l.Reservations.Reserve(ctx, stored, lost)
}

// Review is reservation.Table.Review with the present grants. The period does not begin while a holder cannot take its values back.
func (l *Ledger) Review(ctx context.Context, network string, now time.Time) (remain bool, err error) {
	return l.Reservations.Review(ctx, network, now, func(values []reservation.Value) []reservation.Value {
		in := l.inputs.Latest()
		if o := Holder(in.Snapshot, values[0].Holder); o != nil && cannotTakeBack(in, o, network) {
			return values
		}
		return ungranted(in, in.DB.Network(network), values)
	})
}

// cannotTakeBack reports whether an object is invalid, or is a VM that gets no port for an interface in a network.
func cannotTakeBack(in source.Input, o *source.Object, network string) bool {
	if o.Err != nil || o.VM == nil {
		return o.Err != nil
	}
	ports := in.PortsOf(o)
	return slices.ContainsFunc(o.VM.Interfaces, func(i source.Interface) bool {
		return providerID(i.Network) == network && !slices.ContainsFunc(ports, func(p *model.Port) bool { return p.Origin.Part == i.Name })
	})
}

// Ungranted returns the values that are reserved for an object and have no grant now, by network.
func (v View) Ungranted(o *source.Object) map[string][]reservation.Value {
	out := map[string][]reservation.Value{}
	for _, value := range v.ledger.Reservations.Of(string(o.UID)) {
		out[value.Network] = append(out[value.Network], value)
	}
	for network, values := range out {
		out[network] = ungranted(v.in, v.in.DB.Network(network), values)
		if len(out[network]) == 0 {
			delete(out, network)
		}
	}
	return out
}

// ReservedAddress returns the address that is reserved for an object, or for an interface of a VM. It is zero if there is none.
func (v View) ReservedAddress(o *source.Object, iface string) (address team.Claim, isGranted bool) {
	for _, value := range v.ledger.Reservations.Of(string(o.UID)) {
		if isOwnAddress(o, value) && interfaceOf(o, value) == iface {
			waiting := ungranted(v.in, v.in.DB.Network(value.Network), []reservation.Value{value})
			return team.Claim{Network: value.Network, Address: value.Prefix.Addr()}, len(waiting) == 0
		}
	}
	return team.Claim{}, false
}

// HasReservedMAC reports whether a MAC is reserved for a VM.
func (v View) HasReservedMAC(vm *source.Object, mac model.MAC) bool {
	return slices.ContainsFunc(v.ledger.Reservations.Of(string(vm.UID)), func(value reservation.Value) bool { return value.MAC == mac })
}

// HasReservedPortMAC reports whether a MAC is reserved for a VM because its port in a network had it.
func (v View) HasReservedPortMAC(vm *source.Object, network string, mac model.MAC) bool {
	return slices.ContainsFunc(v.ledger.Reservations.Of(string(vm.UID)), func(value reservation.Value) bool {
		return value.Use == reservation.PortMAC && value.Network == network && value.MAC == mac
	})
}
