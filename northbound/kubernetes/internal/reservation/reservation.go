// Package reservation keeps the addresses, prefixes and MACs that a ProviderNetwork no longer grants for the objects that had them.
// Package claim says which those are.
package reservation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// Period is how long a reservation lasts after its grant has returned. The holder takes its value back meanwhile.
const Period = time.Minute

// Use is what an object has a value for.
type Use uint8

// The uses. Allocated is for addresses, a Network's IPv6 prefix and a VM's allowed addresses.
const (
	Allocated Use = iota
	Routed
	PortMAC
	AllowedMAC
)

// Value is something that an object has in a ProviderNetwork.
type Value struct {
	// Network is the id of the ProviderNetwork, and Holder the UID of the Kubernetes object.
	Network, Holder string
	Use             Use
	// Prefix has its full length for an address.
	Prefix netip.Prefix
	MAC    model.MAC
	// Interface is set for the address of a VM's port, unless v0.7.0 has reserved it.
	Interface string
}

func (v Value) String() string {
	switch {
	case v.Use == Routed:
		return "routed prefix " + v.Prefix.String()
	case v.Use != Allocated:
		return "MAC " + v.MAC.String()
	case v.Prefix.IsSingleIP():
		return "address " + v.Prefix.Addr().String()
	}
	return "prefix " + v.Prefix.String()
}

// Config connects a Table.
type Config struct {
	// Save stores a note for later leaders, or deletes it for nil.
	Save func(ctx context.Context, name string, value any) error
	// Wanted reports whether the holder of a value still exists, and has not given it up.
	Wanted func(Value) bool
	// Added is told of a network with new reservations. Review must then be called for it until it has none.
	Added func(network string)
}

// Table has the reservations of all networks. It is safe for concurrent use.
type Table struct {
	c Config
	// writer orders the writes of notes. Readers do not wait for it.
	writer   *semaphore.Weighted
	networks atomic.Pointer[map[string]*network]
}

// NewTable returns an empty Table.
func NewTable(c Config) *Table {
	t := &Table{c: c, writer: semaphore.NewWeighted(1)}
	t.networks.Store(&map[string]*network{})
	return t
}

func (t *Table) all() map[string]*network { return *t.networks.Load() }

func (t *Table) set(id string, n *network) {
	next := maps.Clone(t.all())
	next[id] = n
	if len(n.grantedSince) == 0 && !n.unsaved {
		delete(next, id)
	}
	t.networks.Store(&next)
}

// Load takes in the notes of earlier leaders. It must precede all changes.
func (t *Table) Load(notes map[string]json.RawMessage) error {
	var errs []error
	for name, raw := range notes {
		id, ok := strings.CutPrefix(name, notePrefix)
		if !ok {
			continue
		}
		var saved note
		if err := json.Unmarshal(raw, &saved); err != nil {
			errs = append(errs, fmt.Errorf("read note %q: %w", name, err))
			continue
		}
		t.set(id, newNetwork(saved.PhysicalNetwork, saved.VLAN, saved.values(id)))
		t.c.Added(id)
	}
	return errors.Join(errs...)
}

// Reserve adds values of a network that have lost their grant. After an error, only this leader knows them.
func (t *Table) Reserve(ctx context.Context, in *model.Network, values []Value) error {
	if t.Has(values) {
		return nil
	}
	defer t.c.Added(in.ID)
	return t.update(ctx, in, func(reserved grantTimes) {
		for _, v := range values {
			reserved[v] = time.Time{}
		}
	})
}

// Has reports whether Reserve would have nothing to do.
func (t *Table) Has(values []Value) bool {
	return !slices.ContainsFunc(values, func(v Value) bool {
		n := t.all()[v.Network]
		if n == nil || n.unsaved {
			return true
		}
		since, ok := n.grantedSince[v]
		return !ok || !since.IsZero()
	})
}

// Review ends the reservations of a network that were given up, and those whose grant has been back for Period.
// ungranted selects among the values of one holder those whose period has yet to begin.
func (t *Table) Review(ctx context.Context, id string, now time.Time, ungranted func([]Value) []Value) (remain bool, err error) {
	if t.all()[id] == nil {
		return false, nil
	}
	err = t.update(ctx, &model.Network{ID: id}, func(reserved grantTimes) {
		for _, values := range reserved.byHolder() {
			waiting := ungranted(values)
			for _, v := range values {
				switch since := reserved[v]; {
				case slices.Contains(waiting, v):
					reserved[v] = time.Time{}
				case since.IsZero():
					reserved[v] = now
				case now.Sub(since) >= Period:
					delete(reserved, v)
				}
			}
		}
	})
	return t.all()[id] != nil, err
}

// update edits the reservations that are still wanted. They stay on the wire that the network had at the first of them.
func (t *Table) update(ctx context.Context, in *model.Network, edit func(grantTimes)) error {
	if err := t.writer.Acquire(ctx, 1); err != nil {
		return err
	}
	defer t.writer.Release(1)
	old := t.all()[in.ID]
	if old == nil {
		old = newNetwork(in.PhysicalNetwork, in.VLAN(), grantTimes{})
	}
	reserved := maps.Clone(old.grantedSince)
	maps.DeleteFunc(reserved, func(v Value, _ time.Time) bool { return !t.c.Wanted(v) })
	edit(reserved)
	next := newNetwork(old.PhysicalNetwork, old.VLAN, reserved)
	var err error
	switch {
	case len(reserved) == 0:
		err = t.c.Save(ctx, notePrefix+in.ID, nil)
	case old.unsaved || !maps.EqualFunc(reserved, old.grantedSince, func(_, _ time.Time) bool { return true }):
		err = t.c.Save(ctx, notePrefix+in.ID, next.note)
	}
	next.unsaved = err != nil
	t.set(in.ID, next)
	return err
}

// Holders returns the UIDs of the objects with reservations.
func (t *Table) Holders() (uids []string) {
	for _, n := range t.all() {
		uids = slices.AppendSeq(uids, maps.Keys(n.byHolder))
	}
	slices.Sort(uids)
	return slices.Compact(uids)
}

// Of returns what is reserved for an object.
func (t *Table) Of(uid string) (values []Value) {
	for _, n := range t.all() {
		values = append(values, n.byHolder[uid]...)
	}
	slices.SortFunc(values, compare)
	return slices.DeleteFunc(values, func(v Value) bool { return !t.c.Wanted(v) })
}

// Held reports whether an object had a value when its grant ended.
func (t *Table) Held(uid string, c team.Claim) bool {
	n := t.all()[c.Network]
	return n != nil && slices.Contains(n.Allocated[c.Prefix()], uid)
}

// Blocks reports whether a value is kept from an object in a network, which may be nil, or another one on the same wire.
func (t *Table) Blocks(uid string, in *model.Network, value netip.Prefix) bool {
	if in == nil || in.Type.IsTunnel() {
		return false
	}
	for id, n := range t.all() {
		if n.sharesWire(id, in) && t.isKeptFrom(uid, n, n.Allocated[value], Value{Prefix: value}) {
			return true
		}
	}
	return false
}

func (n *network) sharesWire(id string, other *model.Network) bool {
	return id == other.ID || !other.Type.IsTunnel() && n.PhysicalNetwork == other.PhysicalNetwork && n.VLAN == other.VLAN()
}

// BlocksAnyOf reports whether a part of a prefix is kept from a VM on the wire of a network.
func (t *Table) BlocksAnyOf(uid string, in *model.Network, prefix netip.Prefix) bool {
	for id, n := range t.all() {
		if !n.sharesWire(id, in) || slices.Contains(n.Allocated[prefix], uid) {
			continue
		}
		for value, holders := range n.Allocated {
			if value.Overlaps(prefix) && t.isKeptFrom(uid, n, holders, Value{Prefix: value}) {
				return true
			}
		}
	}
	return false
}

// BlocksMAC reports whether a MAC is kept for another VM. allowedIn is the network in which it is to be an allowed MAC, or nil for a port's own.
func (t *Table) BlocksMAC(uid string, mac model.MAC, allowedIn *model.Network) bool {
	for id, n := range t.all() {
		isApart := allowedIn != nil && len(n.AllowedMACs[mac]) > 0 && !n.sharesWire(id, allowedIn)
		if !isApart && t.isKeptFrom(uid, n, n.MACs[mac], Value{MAC: mac}) {
			return true
		}
	}
	return false
}

// BlocksRoute reports whether a router must not begin to route a prefix.
func (t *Table) BlocksRoute(r *model.Router, p netip.Prefix) bool {
	return slices.ContainsFunc(t.OtherRoutes(r, p), t.c.Wanted)
}

// OtherRoutes returns the reservations of other routers that overlap a prefix, wanted or not.
func (t *Table) OtherRoutes(r *model.Router, p netip.Prefix) (values []Value) {
	for id, n := range t.all() { // a prefix has one router in all networks
		for routed, holders := range n.Routed {
			if !routed.Overlaps(p) || slices.Contains(holders, r.Origin.UID) {
				continue
			}
			for _, holder := range holders {
				values = append(values, Value{Network: id, Holder: holder, Use: Routed, Prefix: routed})
			}
		}
	}
	return values
}

// isKeptFrom reports whether an object is not among the holders of a prefix or MAC, and one of those still wants it.
func (t *Table) isKeptFrom(uid string, n *network, holders []string, like Value) bool {
	isWanted := func(v Value) bool { return v.Prefix == like.Prefix && v.MAC == like.MAC && t.c.Wanted(v) }
	return !slices.Contains(holders, uid) && slices.ContainsFunc(holders, func(holder string) bool { return slices.ContainsFunc(n.byHolder[holder], isWanted) })
}
