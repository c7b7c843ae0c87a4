package leader

import (
	"fmt"

	"kvnet/cluster/store"
	"kvnet/model"
)

// withHoldDowns puts a hold-down before each decision that takes a conntrack zone from its holder.
func (d *Decider) withHoldDowns(decisions []store.Decision) []store.Decision {
	if !d.c.HoldDownZones {
		return decisions
	}
	db := d.c.DB.Snapshot()
	out := make([]store.Decision, 0, len(decisions))
	for _, x := range decisions {
		h := zonesOf(x.Old)
		if zone := h.NetworkZone | h.RouterZone; zone != 0 && h != zonesOf(x.New) {
			h.Identifier = fmt.Sprint("zone ", zone)
			out = append(out, store.Decision{Old: db.Get(model.KindHoldDown, h.Key()), New: new(h)})
		}
		out = append(out, x)
	}
	return out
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

// followHoldDown counts the zones of a hold-down as used, like those of the status that it comes from.
func (d *Decider) followHoldDown(c model.Change) {
	follow(d.zones, c, func(h *model.HoldDown) uint32 { return uint32(model.ZoneNumber(h.RouterZone)) }, false)
	follow(d.combinedZones, c, func(h *model.HoldDown) uint32 { return uint32(h.CombinedZone) }, false)
	follow(d.tracks, c, func(h *model.HoldDown) uint32 { return uint32(h.NetworkZone | h.RouterZone) }, false)
}
