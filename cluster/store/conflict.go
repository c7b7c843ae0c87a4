package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// This file refuses a write that would take what another object uses. Each check finds the holder in the plan's tables,
// and makes the transaction require that those are up to date. What a stored object already has is never refused.

// TakenError says that a write asks for a value that another object uses. It is an ErrConflict.
type TakenError struct {
	// Field and Value are those of the written object.
	Field, Value string
	Holder       model.Object
	// Use is how Holder has an address. It is zero for other values.
	Use ipam.Holder
	// Network is where the address was asked for.
	Network string
}

// Error does not name the holder, because a team may read it.
func (e *TakenError) Error() string {
	if e.Use.Addr.IsValid() {
		return fmt.Sprintf("address %s of network %q is %s", e.Value, e.Network, e.Use.Describe(e.Network))
	}
	return fmt.Sprintf("%s %s is in use", e.Field, e.Value)
}

// Is makes it an ErrConflict.
func (e *TakenError) Is(target error) bool { return target == ErrConflict }

// planWithoutConflicts is planWrites for writes that must take nothing from other objects. requested are the same writes
// without their allocated values, which have conditions of their own.
func (s *Store) planWithoutConflicts(ctx context.Context, writes, requested []Write) (*plan, error) {
	for caughtUp := false; ; caughtUp = true {
		p, err := s.planWrites(writes)
		if err != nil {
			return nil, err
		}
		err = p.requireNoConflicts(requested)
		if _, taken := errors.AsType[*TakenError](err); !taken || caughtUp {
			return p, cmp.Or(err, p.check(s.c.tuning.maxOps))
		}
		if err := s.catchUp(ctx); err != nil { // the holder may have just given the value up
			return nil, err
		}
	}
}

func (p *plan) requireNoConflicts(writes []Write) error {
	had := map[ipam.Holder]bool{} // without keys, because a port may take the place of another
	for _, w := range writes {
		if stopsSharing(w) {
			continue
		}
		for _, h := range p.addressesOf(w.Old) {
			h.Key = ""
			had[h] = true
		}
	}
	for _, w := range writes {
		for _, h := range p.addressesOf(w.New) {
			if had[ipam.Holder{Network: h.Network, Addr: h.Addr, Role: h.Role}] {
				continue
			}
			if err := p.requireFreeAddress(w.New, h); err != nil {
				return err
			}
		}
		// The controller cannot choose the order of its objects' changes, and a refusal would leave an outdated rule in effect.
		if model.OriginOf(w.New) != (model.Origin{}) {
			continue
		}
		if err := p.requireFreeValues(w); err != nil {
			return err
		}
	}
	return nil
}

// stopsSharing reports whether a floating IP would keep its address from those with which it has shared it.
func stopsSharing(w Write) bool {
	old, _ := w.Old.(*model.FloatingIP)
	next, _ := w.New.(*model.FloatingIP)
	return old != nil && next != nil && old.ShareAddress && !next.SharesWith(old) && next.Origin == model.Origin{}
}

// addressesOf returns the addresses that a write of o, which may be nil, asks for. As in ONOS, those of networks and nodes are not checked.
func (p *plan) addressesOf(o model.Object) []ipam.Holder {
	if o == nil || o.Kind() == model.KindNetwork || o.Kind() == model.KindNode {
		return nil
	}
	held := p.db.AddressesOf(o)
	if model.OriginOf(o) != (model.Origin{}) {
		return slices.DeleteFunc(held, func(h ipam.Holder) bool { return h.Role.IsRouting() })
	}
	if derived, ok := decide.IPv6Address(p.db.View, o); ok && !slices.Contains(held, derived) {
		held = append(held, derived)
	}
	return held
}

// requireFreeAddress demands that nothing keeps o from holding an address.
func (p *plan) requireFreeAddress(o model.Object, h ipam.Holder) error {
	if port, ok := o.(*model.Port); ok && port.IPGiven && h.Role == ipam.Port && h.Addr == port.IP {
		return nil // it must be unclaimed altogether
	}
	if other, ok := p.addressConflict(o, h); ok {
		return &TakenError{Field: state.AddressField(h), Value: h.Addr.String(), Holder: p.db.HolderObject(other), Use: other, Network: h.Network}
	}
	if len(p.conditions) > 2*maxAddressRefs {
		return nil
	}
	if h.Addr.Is6() && h.Role != ipam.Allowed { // it has no claim, and a derived one has that of its IPv4 address
		if slices.Contains(p.db.AddressesOf(o), h) {
			p.lock(h.Addr.String())
		}
		return nil
	}
	if h.Role != ipam.Allowed { // which is shared within its network
		p.requireNoLaterClaim(addressClaim(h.Network, h.Addr))
	}
	for _, network := range p.neighbours(h.Network, h.Addr) {
		p.requireNoLaterClaim(addressClaim(network, h.Addr))
	}
	return nil
}

func (p *plan) addressConflict(o model.Object, h ipam.Holder) (other ipam.Holder, ok bool) {
	if kind := model.OriginOf(o).Kind; kind != "" && !strings.Contains(kind, ".") { // a VM, or one of ONOS's kinds
		return decide.AddressRival(p.db.View, h, p.writes)
	}
	holders := slices.Collect(p.db.AddressConflicts(h))
	for _, other := range append(holders, decide.IPv6Holders(p.db.View, h.Network, h.Addr)...) {
		if h.Conflicts(other) && !p.writes(other) && !mayShare(o, h, p.db.HolderObject(other), other) {
			return other, true
		}
	}
	return other, false
}

// mayShare reports whether two objects divide the ports of an address between them.
func mayShare(a model.Object, ofA ipam.Holder, b model.Object, ofB ipam.Holder) bool {
	if f, ok := a.(*model.FloatingIP); ok {
		return ofB.Role != ipam.NextHop && f.SharesWith(b)
	}
	if f, ok := b.(*model.FloatingIP); ok {
		return ofA.Role == ipam.SNAT && f.SharesWith(a)
	}
	return ofA.Role == ipam.VIP && ofB.Role == ipam.VIP && ofA.Network == ofB.Network
}

// requireFreeValues is requireNoConflicts for what is not an object's own address.
func (p *plan) requireFreeValues(w Write) error {
	switch next := w.New.(type) {
	case *model.Network:
		if old, ok := w.Old.(*model.Network); ok { // ONOS accepts a new network with any segment id, and the older one keeps it
			return p.requireFreeSegment(old, next)
		}
	case *model.Router:
		old, _ := w.Old.(*model.Router)
		return cmp.Or(p.requireFreeNetworks(old, next), p.requireFreeMAC(old, next), p.requireFreeFloatingIPs(old, next))
	case *model.FloatingIP:
		old, _ := w.Old.(*model.FloatingIP)
		return cmp.Or(p.requireFreeFixedIP(old, next), p.requireFreeForwardedPorts(old, next))
	case *model.LoadBalancer:
		old, _ := w.Old.(*model.LoadBalancer)
		return p.requireFreePorts(old, next)
	}
	return nil
}

func (p *plan) requireFreeSegment(old, next *model.Network) error {
	before := p.sharersOfSegment(old)
	for _, other := range p.sharersOfSegment(next) {
		if !slices.Contains(before, other) {
			return &TakenError{Field: "segmentId", Value: next.SegmentID, Holder: p.db.Network(other)}
		}
	}
	had := claimsOf(old)
	for _, c := range claimsOf(next) {
		if !slices.Contains(had, c) {
			p.requireNoLaterClaim(c)
		}
	}
	if next.VLAN() != 0 && subnetRefs(old) != subnetRefs(next) {
		p.requireNoLaterClaim(vlanClaim(next))
	}
	return nil
}

// sharersOfSegment returns the ids of the other networks with the tunnel key of n, or with its VLAN on its wire.
func (p *plan) sharersOfSegment(n *model.Network) (ids []string) {
	if n.VLAN() != 0 {
		return p.db.AddressSpace(n, func(*model.Network) bool { return true })[1:]
	}
	if segment, ok := n.Segment(); ok && n.Type.IsTunnel() {
		for other := range p.db.NetworksBySegment(segment) {
			if other.ID != n.ID {
				ids = append(ids, other.ID)
			}
		}
	}
	return ids
}

// requireFreeNetworks demands that no other router has a network that a router gains.
func (p *plan) requireFreeNetworks(old, next *model.Router) error {
	for _, id := range next.Internal {
		if old != nil && slices.Contains(old.Internal, id) {
			continue
		}
		for other := range p.db.RoutersByInternal(id) {
			if other.Name != next.Name {
				return &TakenError{Field: "internal", Value: "network " + model.Shown(id), Holder: other}
			}
		}
		p.lock(id)
	}
	return nil
}

// requireFreeMAC keeps a router from taking the MAC of a younger one. A younger router takes nothing: it gets a substitute.
func (p *plan) requireFreeMAC(old, next *model.Router) error {
	if old == nil || old.MAC == next.MAC || next.MAC.IsZero() {
		return nil
	}
	if holder := p.db.HolderOfMAC(next.MAC); holder != nil && model.Older(old, holder) {
		return &TakenError{Field: "mac", Value: next.MAC.String(), Holder: holder}
	}
	p.requireNoLaterClaim(macClaim(next.MAC))
	return nil
}

// requireFreeFloatingIPs checks the addresses that a router takes along into another external network.
func (p *plan) requireFreeFloatingIPs(old, next *model.Router) error {
	network, _ := externalAddress(next)
	if network == "" || old != nil && old.External != nil && old.External.NetworkID == network {
		return nil
	}
	for f := range p.db.FloatingIPsByRouter(next.Name) {
		h := ipam.Holder{Network: network, Addr: f.FloatingIP, Role: ipam.Floating, Key: f.ID}
		if other, ok := p.addressConflict(f, h); ok && f.NetworkName != network {
			value := fmt.Sprintf("%s: the address %s of %s", model.Shown(network), f.FloatingIP, model.RefOf(f))
			return &TakenError{Field: "external.network", Value: value, Holder: p.db.HolderObject(other), Use: other, Network: network}
		}
	}
	return nil
}

// requireFreeFixedIP demands that a VM's address has no other floating IP. A VIP may have several.
func (p *plan) requireFreeFixedIP(old, next *model.FloatingIP) error {
	vm := vmOf(next)
	if vm == "" || !next.FixedIP.IsValid() || old != nil && old.RouterName == next.RouterName && old.FixedIP == next.FixedIP && vmOf(old) == vm {
		return nil
	}
	if len(p.balancersBehind(next)) > 0 {
		return nil
	}
	for other := range p.db.FloatingIPsByFixed(next.FixedIP.String()) {
		if next.CompetesWith(other) && (vmOf(other) == vm || p.db.PortOfFloatingIP(other) != nil) {
			return &TakenError{Field: "fixedIp", Value: next.FixedIP.String(), Holder: other}
		}
	}
	p.lock(next.RouterName + next.FixedIP.String())
	return nil
}

func vmOf(f *model.FloatingIP) string {
	if f.VMName == nil {
		return ""
	}
	return *f.VMName
}

// balancersAt returns the load balancers with a VIP in a network.
func (p *plan) balancersAt(network string, vip netip.Addr) (out []*model.LoadBalancer) {
	for h := range p.db.AddressHolders(network, vip) {
		if h.Role == ipam.VIP && h.Network == network {
			out = append(out, p.db.LoadBalancer(h.Key))
		}
	}
	return out
}

// balancersBehind returns the load balancers to which a floating IP forwards.
func (p *plan) balancersBehind(f *model.FloatingIP) (out []*model.LoadBalancer) {
	if r := p.db.Router(f.RouterName); r != nil {
		for _, network := range r.Internal {
			out = append(out, p.balancersAt(network, f.FixedIP)...)
		}
	}
	return out
}
