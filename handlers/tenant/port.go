package tenant

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// port forwards frames for a port's MAC to its worker, from each worker where its network has a port.
// During a live migration they go to both of its workers.
func port(db state.View, p *model.Port, give handlers.Give) {
	t := handlers.TunnelOf(db, p.NetworkID)
	if t == (handlers.Tunnel{}) || t.Problem != nil || p.MAC.IsMulticast() || handlers.CheckMAC(db, p) != nil {
		return // other owners say what is missing
	}
	places := handlers.PlacesOf(db, p)
	var set flow.Set
	if places[0] != (handlers.Place{}) {
		m := flow.Match{Registers: handlers.TunnelSegment(t.Segment).Exactly(), EthDst: p.MAC}
		remote := t.ToPlaces(db, "", places)
		endpoints := handlers.EndpointsOf(db, p.NetworkID)
		set.Rules = make([]flow.Rule, 0, len(endpoints))
		for _, e := range endpoints {
			actions := remote
			if slices.ContainsFunc(places, func(x handlers.Place) bool { return x.Worker == e.Worker }) {
				actions = append([]flow.Action{toLocalBridges}, t.ToPlaces(db, e.Worker, places)...)
			}
			set.Rules = append(set.Rules, flow.Rule{Switch: e.DPID, Table: flow.TableForward, Priority: flow.PrioritySpecific, Match: m, Actions: actions})
		}
	}
	give.Emit(handlers.OwnerOf(Name, "port", p.Key()), set, handlers.CheckWorker(db, p))
}
