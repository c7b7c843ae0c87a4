package routing

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/icmp"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// No gateway forwards for a peer, so the sender's worker checks the length. A packet passes flow.TableRouteDestination once to
// be measured, and again to be punted or sent. So it is checked before any translation, and its fragments need consent like
// any other packet.

// narrowerPeer checks the packets for those of a peer's prefixes that have a smaller MTU than their sender's network.
func narrowerPeer(set *rule.Set, router string, table handlers.RoutingTable, peer handlers.Peer) {
	db := set.View()
	narrow := table.Narrower(peer)
	if len(narrow) == 0 {
		return
	}
	workers := routerTunnels.On(set, router)
	icmp.PeeringMeters(workers, table.MAC, handlers.WorkerZoneOf(db, router))

	own := mtusOf(table)
	again := act.Resubmit(flow.TableRouteDestination)
	for _, s := range narrow {
		toPrefix := workers.In(flow.TableRouteDestination, priorityHost(db.Family())+1).ToMAC(table.MAC).To(s.Prefix)
		for _, higher := range own.above(s.MTU) {
			unmeasured := reg.MTURank.Bits(uint32(higher.Value), uint32(higher.Mask)|reg.LengthStages)
			toPrefix.If(unmeasured).Do(reg.Measured.Load(), s.CheckLength(int(reg.LengthCheck)), again)
		}
		punt := icmp.TooLargeForPeer(table.MAC, s.MTU)
		measured := toPrefix.If(reg.Measured)
		measured.If(reg.ExceedsMTU).After(punt...).Goto(flow.TableMetered)
		if db.Family() == model.IPv4 {
			// Cutting a datagram anew takes its last fragment too, which usually fits. The copy comes first, because conntrack
			// may keep the fragment, and that ends all later actions.
			copied := act.Clone(append(slices.Clip(punt), act.Resubmit(flow.TableMetered))...)
			measured.If(reg.FitsMTU).Fragment(flow.FragmentLater).Do(copied, reg.FitsPeer.Load(), again)
		}
	}
}
