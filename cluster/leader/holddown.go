package leader

import (
	"kvnet/cluster/store"
	"kvnet/model"
)

// withHoldDowns puts hold-downs before each decision that takes a conntrack zone or a routed prefix from its holder.
func (d *Decider) withHoldDowns(decisions []store.Decision) []store.Decision {
	if !d.c.HoldDownZones {
		return decisions
	}
	db := d.c.DB.Snapshot()
	out := make([]store.Decision, 0, len(decisions))
	for _, x := range decisions {
		for _, h := range db.HoldDownsFor(x.Old, x.New) {
			out = append(out, store.Decision{Old: db.Get(model.KindHoldDown, h.Key()), New: h})
		}
		out = append(out, x)
	}
	return out
}

// followHoldDown counts the zones of a hold-down as used, like those of the status that it comes from.
func (d *Decider) followHoldDown(c model.Change) {
	follow(d.zones, c, func(h *model.HoldDown) uint32 { return uint32(model.ZoneNumber(h.RouterZone)) }, false)
	follow(d.combinedZones, c, func(h *model.HoldDown) uint32 { return uint32(h.CombinedZone) }, false)
	follow(d.tracks, c, func(h *model.HoldDown) uint32 { return uint32(h.NetworkZone | h.RouterZone) }, false)
}
