package tenant

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// port forwards frames for a port's MACs to its worker, from each worker where its network has a port.
// During a live migration they go to both of its workers. A plain network learns its MACs instead.
func port(db state.View, p *model.Port, out *rule.Output) {
	t := handlers.TunnelOf(db, p.NetworkID)
	if t == (handlers.Tunnel{}) || t.Problem != nil || p.MAC.IsMulticast() || handlers.CheckMAC(db, p) != nil {
		return // other owners say what is missing
	}
	set := out.Owner(db, Name, "port", p.Key())
	set.WaitFor(handlers.CheckWorker(db, p))
	places := handlers.PlacesOf(db, p)
	if places[0] == (handlers.Place{}) || handlers.IsPlain(db, p.NetworkID) {
		return
	}
	segment := handlers.TunnelSegment(t.Segment).Exactly()
	for _, mac := range handlers.HeldMACs(db, p) {
		for worker, bridge := range shared.NetworkTunnels.ToPort(set, p.NetworkID, places) {
			toPort := bridge.In(flow.TableForward, flow.PrioritySpecific).Registers(segment).ToMAC(mac)
			if worker != "" {
				toPort = toPort.After(toLocalBridges...)
			}
			toPort.Do(t.ToPlaces(db, worker, places)...)
		}
	}
}
