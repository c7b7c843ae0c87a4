package events

import (
	"iter"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
)

// peeringChanges returns the routers whose peeringStatus may have changed with other objects. It is derived and not stored,
// so no change names them.
func peeringChanges(prev, next state.Snapshot, changes []model.Change) (out []model.Change) {
	add := func(name string) { out = append(out, model.Change{Kind: model.KindRouter, Key: name}) }
	addWithPeers := func(r *model.Router) {
		if r == nil || len(r.Peerings) == 0 {
			return
		}
		add(r.Name)
		for _, entry := range r.Peerings {
			add(entry.Router)
		}
	}
	addAll := func(routers iter.Seq[*model.Router]) {
		for r := range routers {
			addWithPeers(r)
		}
	}
	for _, c := range changes {
		switch c.Kind {
		case model.KindRouter:
			addWithPeers(prev.Router(c.Key))
			addWithPeers(next.Router(c.Key))
		case model.KindNetwork:
			addAll(next.RoutersByInternal(c.Key))
			addAll(next.RoutersByExternal(c.Key))
		case model.KindHoldDown: // a network is offered to peers once its segment id is free
			if n := releasedNetwork(next, typed[model.HoldDown](prev.Get(c.Kind, c.Key))); n != nil {
				addAll(next.RoutersByInternal(n.ID))
			}
		}
	}
	return out
}

// releasedNetwork returns the tunnel network with the segment id of a hold-down, or nil. h may be nil.
func releasedNetwork(db state.Snapshot, h *model.HoldDown) *model.Network {
	if h == nil {
		return nil
	}
	if id := netid.Parse(h.Identifier); id.Kind == netid.KindSegment {
		return db.NetworkBySegment(id.Number)
	}
	return nil
}
