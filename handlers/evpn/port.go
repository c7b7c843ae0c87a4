package evpn

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// port keeps hosts outside the cluster from using the MACs and addresses of a port, unless its machine is one of them.
func port(db state.View, p *model.Port, out *rule.Output) {
	if handlers.VNIOf(db, p.NetworkID) == 0 {
		return
	}
	set := out.Owner(db, name, "port", p.Key())
	set.OmitIfEmpty = true
	defer set.Distinct()
	protectAddresses(set, p)
	places := handlers.PlacesOf(db, p)
	if places[0] == (handlers.Place{}) || handlers.CheckMAC(db, p) != nil {
		return
	}
	if r := handlers.RouteToMAC(db, p.NetworkID, p.MAC); r.IsLocal() && r.Arrived {
		announceGateway(set, p)
	}
	if db.Family() == model.IPv6 {
		return
	}
	for _, mac := range handlers.HeldMACs(db, p) {
		remoteSources(set, p.NetworkID).FromMAC(mac).Drop()
		followMigration(set, p.NetworkID, mac, places)
	}
}

// protectAddresses covers single allowed addresses too, because security groups trust them before the guest has announced them.
func protectAddresses(set *rule.Set, p *model.Port) {
	db := set.View()
	addresses := shared.HeldAddresses(db, p)
	for _, allowed := range handlers.AllowedPrefixesIn(db.Family(), p) {
		if allowed.IsSingleIP() {
			addresses = append(addresses, allowed.Addr())
		}
	}
	if db.Family() == model.IPv6 {
		addresses = append(addresses, p.LinkLocalAddress())
	}
	for _, ip := range addresses {
		if !handlers.IsElsewhere(db, p.NetworkID, handlers.LinkAddress(db, handlers.WithAddress(p, ip))) {
			protectAddress(remoteSources(set, p.NetworkID), ip)
		}
	}
}

// followMigration makes each worker of a migrating VM pass remote frames on to the other. The VTEPs know only one of them.
func followMigration(set *rule.Set, id string, mac model.MAC, places []handlers.Place) {
	db := set.View()
	if len(places) < 2 {
		return
	}
	for worker, bridge := range shared.NetworkTunnels.ToPort(set, id, places) {
		if others := handlers.TunnelOf(db, id).ToPlaces(db, worker, places); worker != "" && others != nil {
			toPort := bridge.In(flow.TableRemoteForward, flow.PrioritySpecific).Registers(segmentOf(db, id).Exactly()).Subject(0).ToMAC(mac)
			toPort.After(flow.FromNowhere).After(others...).After(arrivesDirectly).Goto(flow.TableArrival)
		}
	}
}

// announceGateway corrects the neighbour cache of a VM that has come from another router. No packet meets the rules, which
// only carry the announcements.
func announceGateway(set *rule.Set, p *model.Port) {
	db := set.View()
	bridges := set.On(handlers.BridgesOf(db, p)...).In(flow.TableRemoteForward, flow.PrioritySpecific).About(p.MAC)
	for r := range db.RoutersByInternal(p.NetworkID) {
		for _, ip := range handlers.GatewayAddressesOf(db, handlers.NetworkOf(db, p.NetworkID)) {
			bridges.ToIP(ip).Announce(&flow.Announcement{
				Scope:   "gateway " + ip.String() + " for " + p.Key(),
				Frame:   string(packet.AnnouncementFrame(db.ActiveRouterMAC(r), ip)),
				Actions: []flow.Action{segmentOf(db, p.NetworkID).Load(), act.Resubmit(flow.TableForward)},
			}).Drop()
		}
	}
}
