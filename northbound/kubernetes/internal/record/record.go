// Package record compares a store that may be outdated with what kvnet has written into statuses and Ports.
// Its functions are pure: they return the writes that correct the store.
package record

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/team"
)

// Records is what Kubernetes shows.
type Records struct {
	Objects map[team.Ref]team.Shown
	Ports   map[Interface]Port
	// Written is when kvnet last wrote any of them, by the API server's clock. It is zero if that is unknown.
	Written time.Time
}

// Interface names an interface of a VM.
type Interface struct{ Namespace, VM, Name string }

// Port is the record of an interface.
type Port struct {
	team.PortStatus
	NetworkID string
}

// maxClockSkew is how far the API server's clock may be behind that of the server which made a backup.
const maxClockSkew = time.Minute

// NewerThan reports whether the records overrule a backup. If kvnet has written none since, they either agree with
// it, or Kubernetes was rolled back further. So one answer holds for all objects.
func (r Records) NewerThan(backup time.Time) bool {
	return r.Written.IsZero() || r.Written.Add(maxClockSkew).After(backup)
}

// Corrections returns the writes that take from stored objects the values that they no longer have. Networks and
// routers are edited, so that they keep their conntrack zones and gateways. Other objects are deleted.
func (r Records) Corrections(db state.View) (writes []store.Write) {
	c := comparison{Records: r, db: db, shownBy: map[team.Claim][]team.Ref{}}
	for ref, shown := range r.Objects {
		c.add(ref, shown.VIP, shown.External, team.Claim{MAC: shown.RouterMAC})
	}
	for _, p := range r.Ports {
		c.add(team.Ref{}, team.Claim{MAC: p.MAC}, team.Claim{Network: p.NetworkID, Address: p.Address()})
		for _, mac := range p.AllowedMACs {
			c.add(team.Ref{}, team.Claim{MAC: mac})
		}
		c.granted = append(c.granted, p.GrantedAddresses...)
		for _, granted := range p.GrantedAddresses {
			if granted.IsSingleIP() {
				c.add(team.Ref{}, team.Claim{Network: p.NetworkID, Address: granted.Addr()})
			}
		}
	}
	for _, kind := range []model.Kind{model.KindPort, model.KindFloatingIP, model.KindLoadBalancer, model.KindRouter, model.KindNetwork} {
		for o := range db.Objects(kind) {
			if next := c.corrected(o); next != o {
				writes = append(writes, store.Write{Old: o, New: next})
			}
		}
	}
	return writes
}

type comparison struct {
	Records
	db state.View
	// shownBy has the objects whose records show a value, by its key. The zero Ref stands for a VM.
	shownBy map[team.Claim][]team.Ref
	// granted has the allowed addresses that Ports show in ProviderNetworks.
	granted []netip.Prefix
}

// key puts all physical networks into one address space, because the store may not know yet which share a wire.
func (c comparison) key(value team.Claim) team.Claim {
	ref, ok := team.RefOf(team.Key{Kind: model.KindNetwork, ID: value.Network})
	n := c.db.Network(value.Network)
	isTunnel := ok && ref.Kind == team.KindNetwork || n != nil && n.Type.IsTunnel()
	if !isTunnel {
		value.Network = ""
	}
	return value
}

func (c comparison) add(ref team.Ref, values ...team.Claim) {
	for _, value := range values {
		if key := c.key(value); value.HasValue() {
			c.shownBy[key] = append(c.shownBy[key], ref)
		}
	}
}

func (c comparison) isShown(value team.Claim) bool { return len(c.shownBy[c.key(value)]) > 0 }

// isOutdated compares a stored value with the object's own record. Without one, it stays unless another object shows it.
func (c comparison) isOutdated(stored, own team.Claim) bool {
	if own.HasValue() {
		return stored.HasValue() && stored != own
	}
	return c.isShown(stored)
}

// corrected returns o itself, a corrected copy, or nil.
func (c comparison) corrected(o model.Object) model.Object {
	if p, ok := o.(*model.Port); ok {
		return c.port(p)
	}
	ref, ok := team.RefOf(team.Key{Kind: o.Kind(), ID: o.Key()})
	if !ok || !ref.Owns(o) {
		return o
	}
	shown := c.Objects[ref]
	switch o := o.(type) {
	case *model.Network:
		return c.network(o, shown)
	case *model.Router:
		return c.router(o, shown)
	case *model.LoadBalancer:
		if c.isOutdated(team.ClaimOf(o), shown.VIP) {
			return nil
		}
	case *model.FloatingIP:
		if c.isOutdated(team.ClaimOf(o), shown.External) || c.hasNewSharer(o) {
			return nil
		}
	}
	return o
}

// hasNewSharer reports whether a floating IP must make way for an object with which it shares its address by now.
func (c comparison) hasNewSharer(f *model.FloatingIP) bool {
	value := team.ClaimOf(f)
	return slices.ContainsFunc(c.shownBy[c.key(value)], func(other team.Ref) bool {
		stored, _ := team.Allocated{}.WithStored(c.db, other)
		return other.Namespace == f.Origin.Namespace && stored.External != value
	})
}

func (c comparison) port(p *model.Port) model.Object {
	if p.Origin.Namespace == "" {
		return p
	}
	own := c.Ports[Interface{p.Origin.Namespace, p.VMName, p.Origin.Part}]
	if own.IsIn(p.Origin.Namespace, p.NetworkID) {
		own.NetworkID = p.NetworkID // several networks may have that name
	}
	address := team.Claim{Network: own.NetworkID, Address: own.Address()}
	if c.isOutdated(team.Claim{MAC: p.MAC}, team.Claim{MAC: own.MAC}) ||
		c.isOutdated(team.Claim{Network: p.NetworkID, Address: p.IP}, address) || address.HasValue() && !p.IP.IsValid() {
		return nil
	}
	next := *p
	next.AllowedMACs = own.AllowedMACs
	if own.MAC.IsZero() || own.NetworkID != p.NetworkID { // on this wire, the MACs of its record may be another's
		next.AllowedMACs = slices.DeleteFunc(slices.Clone(p.AllowedMACs), func(mac model.MAC) bool { return c.isShown(team.Claim{MAC: mac}) })
	}
	// A Port shows these only in a ProviderNetwork. One that is shared on purpose returns when the VM's requests are read.
	next.AllowedAddresses = slices.DeleteFunc(slices.Clone(p.AllowedAddresses), func(allowed netip.Prefix) bool {
		return allowed.IsSingleIP() && c.isShown(team.Claim{Network: p.NetworkID, Address: allowed.Addr()})
	})
	switch {
	case !team.IsProvider(p.NetworkID):
	case own.NetworkID == p.NetworkID:
		next.AllowedAddresses = own.GrantedAddresses
	default:
		next.AllowedAddresses = slices.DeleteFunc(next.AllowedAddresses, func(allowed netip.Prefix) bool { return slices.ContainsFunc(c.granted, allowed.Overlaps) })
	}
	if slices.Equal(next.AllowedMACs, p.AllowedMACs) && slices.Equal(next.AllowedAddresses, p.AllowedAddresses) {
		return p
	}
	return &next
}

func (c comparison) network(n *model.Network, shown team.Shown) model.Object {
	next := *n
	next.MTU = cmp.Or(shown.MTU, n.MTU)
	if shown.Segment != 0 && c.db.NetworkBySegment(shown.Segment) == nil {
		next.SegmentID = fmt.Sprint(shown.Segment)
	}
	if c.isOutdated(team.ClaimOf(n), shown.External) {
		next.CIDR6 = netip.Prefix{}
		next.CIDR6From = ""
		next.IPv6Mode = ""
	}
	if next.MTU == n.MTU && next.SegmentID == n.SegmentID && next.CIDR6 == n.CIDR6 {
		return n
	}
	return &next
}

func (c comparison) router(r *model.Router, shown team.Shown) model.Object {
	next := *r
	next.MAC = cmp.Or(shown.RouterMAC, r.MAC)
	if c.isOutdated(team.ClaimOf(r), shown.External) {
		next.External = nil
	}
	if next.MAC == r.MAC && next.External == r.External {
		return r
	}
	return &next
}
