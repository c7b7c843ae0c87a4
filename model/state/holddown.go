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

const kindHoldDown model.Kind = "hold-down"

// holdDown reserves a router MAC, segment id or VLAN id for the objects that had it before a change. Switches get new rules
// before they lose old ones, so without it the old rules of one tenant would pass packets to the new rules of another.
type holdDown struct {
	model.Meta
	id      string
	holders []model.Object // on each wire, only the first may use it
}

func (*holdDown) Kind() model.Kind { return kindHoldDown }
func (h *holdDown) Key() string    { return h.id }

// HoldDown reserves in memory the identifiers that an event is about to give up or ask for, unless it deletes an object without ports.
func (d *DB) HoldDown(e Event, duration time.Duration) {
	v := d.Snapshot().View
	hasPorts := func(network string) bool { return oldest(v.PortsByNetwork(network)) != nil }
	switch old := v.Get(e.Kind, e.Key).(type) {
	case *model.Router:
		next, edited := e.Object.(*model.Router)
		changed := edited && next.MAC != old.MAC || !edited && slices.ContainsFunc(old.Internal, hasPorts)
		for _, mac := range []model.MAC{v.ActiveRouterMAC(old), cmp.Or(next, old).MAC} {
			if holder := v.RouterByMAC(mac); changed && holder != nil {
				d.reserve(mac.String(), holder, duration)
			}
		}
	case *model.Network:
		next, edited := e.Object.(*model.Network)
		moved := edited && (segmentOf(next) != segmentOf(old) || next.PhysicalNetwork != old.PhysicalNetwork || next.Name != old.Name)
		if !moved && (edited || !hasPorts(old.ID)) {
			return
		}
		for _, n := range []*model.Network{old, cmp.Or(next, old)} {
			holders := v.NetworksByVLAN(n.VLAN())
			if id, ok := n.Segment(); ok && n.Type.IsTunnel() {
				holders = list(v, typed(v.t).networks, tunnelBySegment, segmentKey(id))
			}
			for _, holder := range slices.SortedStableFunc(holders, func(a, b *model.Network) int { return cmp.Compare(a.Created, b.Created) }) {
				d.reserve(segmentOf(n), holder, duration)
			}
		}
	}
}

// reserve adds a holder to the hold-down of an identifier, and restarts its timer.
func (d *DB) reserve(id string, holder model.Object, duration time.Duration) {
	h := &holdDown{id: id, holders: dedup.By(append(slices.Clone(d.Snapshot().reservedFor(id)), holder), model.Object.Key)}
	d.observe([]model.Kind{kindHoldDown}, func(txn statedb.WriteTxn, ch *[]model.Change) error {
		return d.apply(txn, Event{kindHoldDown, id, h}, ch)
	})
	time.AfterFunc(duration, func() {
		d.observe([]model.Kind{kindHoldDown}, func(txn statedb.WriteTxn, ch *[]model.Change) error {
			if d.Snapshot().Get(kindHoldDown, id) != h {
				return nil
			}
			return d.apply(txn, Event{Kind: kindHoldDown, Key: id}, ch)
		})
	})
}

func (v View) reservedFor(id string) []model.Object {
	if h, ok := v.In(model.IPv4).Get(kindHoldDown, id).(*holdDown); ok {
		return h.holders
	}
	return nil
}

// SegmentHeldDown reports whether the segment id or VLAN id of n is reserved for another network on the same wire.
func (v View) SegmentHeldDown(n *model.Network, sameWire func(*model.Network) bool) bool {
	holders := v.reservedFor(segmentOf(n))
	first := slices.IndexFunc(holders, func(o model.Object) bool { return sameWire(o.(*model.Network)) })
	return first >= 0 && holders[first].Key() != n.ID
}

func segmentOf(n *model.Network) string {
	id, _ := n.Segment()
	return fmt.Sprintf("segment %d, tunnel %t", id, n.Type.IsTunnel())
}
