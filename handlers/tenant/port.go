package tenant

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// port forwards frames for a port's MACs to its worker, from each worker where its network has a port.
// During a live migration they go to both of its workers. A plain network learns its MACs instead.
func port(db state.View, p *model.Port, give handlers.Give) {
	t := handlers.TunnelOf(db, p.NetworkID)
	if t == (handlers.Tunnel{}) || t.Problem != nil || p.MAC.IsMulticast() || handlers.CheckMAC(db, p) != nil {
		return // other owners say what is missing
	}
	places := handlers.PlacesOf(db, p)
	var set flow.Set
	for _, mac := range handlers.HeldMACs(db, p) {
		if places[0] == (handlers.Place{}) || handlers.IsPlain(db, p.NetworkID) {
			break
		}
		m := flow.Match{Registers: handlers.TunnelSegment(t.Segment).Exactly(), EthDst: mac}
		r := flow.Rule{Table: flow.TableForward, Priority: flow.PrioritySpecific, Match: m}
		set.Rules = shared.NetworkTunnels.AppendToPort(set.Rules, db, p.NetworkID, r, places, func(worker string) []flow.Action {
			if worker == "" {
				return t.ToPlaces(db, "", places)
			}
			return append([]flow.Action{toLocalBridges}, t.ToPlaces(db, worker, places)...)
		})
	}
	give.Emit(handlers.OwnerOf(Name, "port", p.Key()), set, handlers.CheckWorker(db, p))
}
