package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/statedb"

	"kvnet/internal/dedup"
	"kvnet/model"
)

var holdDownByIdentifier = by("identifier", func(h *model.HoldDown) []string { return one(h.Identifier) })

func macIdentifier(mac model.MAC) string { return "MAC " + mac.String() }

func segmentIdentifier(n *model.Network) string {
	if id, _ := n.Segment(); n.Type.IsTunnel() {
		return fmt.Sprint("segment ", id)
	}
	return fmt.Sprint("VLAN ", n.VLAN())
}

// HoldDownsFor returns the hold-downs that must accompany the edit of an object, or with a nil next its deletion. They cover what it
// gives up, and what it asks for, because the older of two objects takes an identifier from the younger.
func (v View) HoldDownsFor(old, next model.Object) (holds []*model.HoldDown) {
	switch old := old.(type) {
	case *model.Router:
		edited, _ := next.(*model.Router)
		if edited != nil && edited.MAC == old.MAC {
			return nil
		}
		active := v.ActiveRouterMAC(old)
		if !active.IsZero() {
			holds = append(holds, &model.HoldDown{Identifier: macIdentifier(active), Holder: old.Name, Life: old.Created})
		}
		if edited != nil && !edited.MAC.IsZero() {
			if r := v.RouterByMAC(edited.MAC); r != nil {
				holds = append(holds, &model.HoldDown{Identifier: macIdentifier(edited.MAC), Holder: r.Name, Life: r.Created})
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
	for _, h := range holds {
		if earlier, ok := v.Get(model.KindHoldDown, h.Key()).(*model.HoldDown); ok {
			h.Life = min(h.Life, earlier.Life)
		}
	}
	return dedup.By(holds, (*model.HoldDown).Key)
}

func changesSegment(old, next *model.Network) bool {
	otherWire := old.VLAN() != 0 && (next.PhysicalNetwork != old.PhysicalNetwork || next.Name != old.Name)
	return otherWire || segmentIdentifier(next) != segmentIdentifier(old)
}

// segmentHoldDowns reserves the segment id or VLAN id of n for those who may be using it: some networks, and those of the view.
func (v View) segmentHoldDowns(n *model.Network, users ...*model.Network) (holds []*model.HoldDown) {
	if id, ok := n.Segment(); ok && n.Type.IsTunnel() {
		users = slices.AppendSeq(users, list(v, typed(v.t).networks, tunnelBySegment, segmentKey(id)))
		if first := oldest(slices.Values(users)); first != nil {
			holds = append(holds, &model.HoldDown{Identifier: segmentIdentifier(n), Holder: first.ID, Life: first.Created, Segment: id})
		}
	} else if n.VLAN() != 0 {
		for _, u := range slices.AppendSeq(users, v.NetworksByVLAN(n.VLAN())) {
			holds = append(holds, &model.HoldDown{
				Identifier: segmentIdentifier(n), Holder: u.ID, Life: u.Created, Name: u.Name, PhysicalNetwork: u.PhysicalNetwork, Strict: u.Strict,
			})
		}
	}
	return holds
}

// HoldDown reserves in memory the identifiers that an event is about to give up or ask for, unless it deletes an object without ports.
// It is for the writes of servers that store no hold-downs. A stored one takes its place.
func (d *DB) HoldDown(e Event, duration time.Duration) {
	db := d.Snapshot()
	old := db.Get(e.Kind, e.Key)
	networks := []string{e.Key}
	if r, ok := old.(*model.Router); ok {
		networks = r.Internal
	}
	hasPorts := func(network string) bool { return oldest(db.PortsByNetwork(network)) != nil }
	for _, h := range db.HoldDownsFor(old, e.Object) {
		earlier, _ := db.Get(model.KindHoldDown, h.Key()).(*model.HoldDown)
		if earlier != nil && earlier.Stored() || e.Object == nil && !slices.ContainsFunc(networks, hasPorts) {
			continue
		}
		h.Created = db.Revision() + 1
		if earlier != nil {
			h.Created = earlier.Created
		}
		d.reserve(h, duration)
	}
}

func (d *DB) reserve(h *model.HoldDown, duration time.Duration) {
	kinds := []model.Kind{model.KindHoldDown}
	d.observe(kinds, func(txn statedb.WriteTxn, ch *[]model.Change) error {
		return d.apply(txn, Event{model.KindHoldDown, h.Key(), h}, ch)
	})
	time.AfterFunc(duration, func() {
		d.observe(kinds, func(txn statedb.WriteTxn, ch *[]model.Change) error {
			if d.Snapshot().Get(model.KindHoldDown, h.Key()) != h {
				return nil
			}
			return d.apply(txn, Event{Kind: model.KindHoldDown, Key: h.Key()}, ch)
		})
	})
}

// holdDownsOf returns the hold-downs of an identifier. On each physical network, only the holder of the first may use it.
func (v View) holdDownsOf(identifier string) []*model.HoldDown {
	holds := list(v.In(model.IPv4), typed(v.t).holdDowns, holdDownByIdentifier, identifier)
	return slices.SortedStableFunc(holds, func(a, b *model.HoldDown) int {
		return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.Life, b.Life))
	})
}

// SegmentHeldDown reports whether the segment id or VLAN id of n is reserved for another network on the same wire.
func (v View) SegmentHeldDown(n *model.Network, sameWire func(*model.Network) bool) bool {
	for _, h := range v.holdDownsOf(segmentIdentifier(n)) {
		if sameWire(&model.Network{ID: h.Holder, Name: h.Name, Type: n.Type, SegmentID: n.SegmentID, PhysicalNetwork: h.PhysicalNetwork, Strict: h.Strict}) {
			return h.Holder != n.ID
		}
	}
	return false
}

// MACHeldDown reports whether a MAC is reserved for another router.
func (v View) MACHeldDown(mac model.MAC, router string) bool {
	holds := v.holdDownsOf(macIdentifier(mac))
	return len(holds) > 0 && holds[0].Holder != router
}
