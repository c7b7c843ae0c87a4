package state

import (
	"net/netip"
	"slices"

	"kvnet/model"
)

var nextHopKinds = []model.Kind{model.KindNextHop}

// NextHopObserved replaces what is known of a next hop. With both lists empty it is forgotten.
// Repeating an observation is cheap and wakes nobody. The DB keeps the lists.
func (d *DB) NextHopObserved(h model.NextHop) {
	var old model.NextHop
	if known := d.Snapshot().NextHop(h.NetworkID, h.IP); known != nil {
		old = *known
	}
	if slices.Equal(old.Reachable, h.Reachable) && slices.Equal(old.Unreachable, h.Unreachable) {
		return
	}
	e := Event{Kind: model.KindNextHop, Key: h.Key()}
	if len(h.Reachable)+len(h.Unreachable) > 0 {
		e.Object = &h
	}
	d.observe(nextHopKinds, func(txn opaqueTxn, ch *[]model.Change) error { return d.apply(txn, e, ch) })
}

// NextHop returns what is known of a next hop, or nil.
func (v View) NextHop(networkID string, ip netip.Addr) *model.NextHop {
	return get(v, typed(v.t).nextHops, (&model.NextHop{NetworkID: networkID, IP: ip}).Key())
}
