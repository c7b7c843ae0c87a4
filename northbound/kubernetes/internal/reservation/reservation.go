// Package reservation keeps the addresses, prefixes and MACs of a deleted ProviderNetwork for the objects that had them.
package reservation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/team"
)

// Period is how long the reservations last after their network has returned.
const Period = time.Minute

// notePrefix is followed by the id of the network.
const notePrefix = "reservations/"

// holders has the UIDs of the Kubernetes objects that had each value. An address is a prefix of full length.
type holders[V netip.Prefix | model.MAC] map[V][]string

func (h holders[V]) add(value V, uid string) {
	var none V
	if value != none && uid != "" && !slices.Contains(h[value], uid) {
		h[value] = append(h[value], uid)
	}
}

func (h holders[V]) addWaiting(earlier holders[V], waits func(uid string) bool) {
	for value, uids := range earlier {
		for _, uid := range uids {
			if waits(uid) {
				h.add(value, uid)
			}
		}
	}
}

// network is what was in use when a network was deleted. It is a stored format.
type network struct {
	PhysicalNetwork string                `json:"physicalNetwork"`
	VLAN            uint16                `json:"vlan,omitempty"`
	Allocated       holders[netip.Prefix] `json:"allocated,omitempty"`
	Routed          holders[netip.Prefix] `json:"routed,omitempty"`
	MACs            holders[model.MAC]    `json:"macs,omitempty"`
	// AllowedMACs are those of MACs that were no port's own.
	AllowedMACs holders[model.MAC] `json:"allowedMacs,omitempty"`

	// returned is when this leader first saw the network again.
	returned time.Time
}

func newNetwork(physicalNetwork string, vlan uint16) *network {
	return &network{
		PhysicalNetwork: physicalNetwork, VLAN: vlan, Allocated: holders[netip.Prefix]{}, Routed: holders[netip.Prefix]{},
		MACs: holders[model.MAC]{}, AllowedMACs: holders[model.MAC]{},
	}
}

func (n *network) isEmpty() bool { return len(n.Allocated) == 0 && len(n.MACs) == 0 }

func inUse(db state.View, n *model.Network) *network {
	out := newNetwork(n.PhysicalNetwork, n.VLAN())
	add := func(c team.Claim, holder model.Origin) {
		if c.Network == n.ID {
			out.Allocated.add(c.Prefix(), holder.UID)
		}
	}
	for p := range db.PortsByNetwork(n.ID) {
		add(team.Claim{Network: n.ID, Address: p.IP}, p.Origin)
		out.MACs.add(p.MAC, p.Origin.UID)
		for _, mac := range p.AllowedMACs {
			out.MACs.add(mac, p.Origin.UID)
			out.AllowedMACs.add(mac, p.Origin.UID)
		}
		for _, granted := range p.AllowedAddresses {
			out.Allocated.add(granted, p.Origin.UID)
		}
	}
	for f := range db.FloatingIPs() {
		add(team.ClaimOf(f), f.Origin)
	}
	for other := range db.Networks() {
		add(team.ClaimOf(other), other.Origin)
	}
	for r := range db.RoutersByExternal(n.ID) {
		add(team.ClaimOf(r), r.Origin)
		if st := db.RouterStatus(r.Name); st != nil {
			for _, p := range st.Routed {
				out.Routed.add(p, r.Origin.UID)
			}
		}
	}
	return out
}

// Table has the reservations of all deleted networks. Calls that change those of one network must not overlap.
type Table struct {
	// Save stores a note for later leaders, or deletes it for nil.
	Save func(ctx context.Context, name string, value any) error
	// Waits reports whether an object still exists, and has not moved on from a network.
	Waits func(uid, network string) bool

	mu       sync.Mutex
	networks map[string]*network
}

func (t *Table) set(id string, n *network) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.networks == nil {
		t.networks = map[string]*network{}
	}
	t.networks[id] = n
	if n == nil {
		delete(t.networks, id)
	}
}

func (t *Table) get(id string) *network {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.networks[id]
}

// Load takes in the notes of earlier leaders, and deletes those for which nobody waits.
func (t *Table) Load(ctx context.Context, notes map[string]json.RawMessage) error {
	var errs []error
	for name, raw := range notes {
		id, ok := strings.CutPrefix(name, notePrefix)
		if !ok {
			continue
		}
		var saved network
		if err := json.Unmarshal(raw, &saved); err != nil {
			errs = append(errs, fmt.Errorf("read note %q: %w", name, err))
			continue
		}
		n := newNetwork(saved.PhysicalNetwork, saved.VLAN)
		t.addWaiting(id, n, &saved)
		if n.isEmpty() {
			errs = append(errs, t.Save(ctx, name, nil))
		} else {
			t.set(id, n)
		}
	}
	return errors.Join(errs...)
}

// addWaiting adds to n those earlier holders that still wait.
func (t *Table) addWaiting(id string, n, earlier *network) {
	waits := func(uid string) bool { return t.Waits(uid, id) }
	n.Allocated.addWaiting(earlier.Allocated, waits)
	n.Routed.addWaiting(earlier.Routed, waits)
	n.MACs.addWaiting(earlier.MACs, waits)
	n.AllowedMACs.addWaiting(earlier.AllowedMACs, waits)
}

// Reserve notes what is in use in a network that is about to be deleted. After an error, only this leader knows it.
func (t *Table) Reserve(ctx context.Context, db state.View, deleted *model.Network) error {
	n := inUse(db, deleted)
	if earlier := t.get(deleted.ID); earlier != nil {
		t.addWaiting(deleted.ID, n, earlier)
	}
	if n.isEmpty() {
		return nil
	}
	t.set(deleted.ID, n)
	return t.Save(ctx, notePrefix+deleted.ID, n)
}

// Returned says that a network exists. It must be called again at ends, unless that is zero.
func (t *Table) Returned(ctx context.Context, id string, now time.Time) (ends time.Time, err error) {
	n := t.get(id)
	if n == nil {
		return time.Time{}, nil
	}
	if n.returned.IsZero() {
		n.returned = now
	}
	if ends = n.returned.Add(Period); now.Before(ends) {
		return ends, nil
	}
	if err = t.Save(ctx, notePrefix+id, nil); err == nil {
		t.set(id, nil)
	}
	return time.Time{}, err
}

// Held reports whether an object had a value when its network was deleted.
func (t *Table) Held(uid string, c team.Claim) bool {
	n := t.get(c.Network)
	return n != nil && slices.Contains(n.Allocated[c.Prefix()], uid)
}

// Blocks reports whether a value is kept from an object in a network, which may be nil, or another one on the same wire.
func (t *Table) Blocks(uid string, in *model.Network, value netip.Prefix) bool {
	if in == nil || in.Type.IsTunnel() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, n := range t.networks {
		if n.sharesWire(id, in) && t.othersWait(uid, id, n.Allocated[value]) {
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
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, n := range t.networks {
		if !n.sharesWire(id, in) || slices.Contains(n.Allocated[prefix], uid) {
			continue
		}
		for value, holders := range n.Allocated {
			if value.Overlaps(prefix) && t.othersWait(uid, id, holders) {
				return true
			}
		}
	}
	return false
}

// BlocksMAC reports whether a MAC is kept for another VM. allowedIn is the network in which it is to be an allowed MAC, or nil for a port's own.
func (t *Table) BlocksMAC(uid string, mac model.MAC, allowedIn *model.Network) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, n := range t.networks {
		isApart := allowedIn != nil && len(n.AllowedMACs[mac]) > 0 && !n.sharesWire(id, allowedIn)
		if !isApart && t.othersWait(uid, id, n.MACs[mac]) {
			return true
		}
	}
	return false
}

// BlocksRoute reports whether a router must not begin to route a prefix.
func (t *Table) BlocksRoute(r *model.Router, p netip.Prefix) bool {
	id := team.ClaimOf(r).Network
	if n := t.get(id); n != nil {
		for routed, holders := range n.Routed {
			if routed.Overlaps(p) && t.othersWait(r.Origin.UID, id, holders) {
				return true
			}
		}
	}
	return false
}

func (t *Table) othersWait(uid, id string, holders []string) bool {
	return !slices.Contains(holders, uid) && slices.ContainsFunc(holders, func(holder string) bool { return t.Waits(holder, id) })
}
