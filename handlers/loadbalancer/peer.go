package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/handlers/routing"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The workers of a router's peers choose members like its own, in its zones. Both directions pass the peering's check
// of the source in flow.TableRoutePeer: a request before its member is chosen, and a reply after it has got the VIP.
// So a peer may list the VIP alone. No packet goes to a gateway, which has no path to a peer (peer_recovery.go).

// Priorities in flow.TableRoutePeer, above that of the check.
const (
	priorityFromMember = flow.PriorityException + iota
	priorityToVIP
)

// Bits of the mark in the arrival zone which say that the client is a peer. The lower ones name the VIP.
const (
	markPeerBalanced = 1 << 31
	markPeerProbed   = 1 << 30 // its worker does not know the member, and has sent the last segment to all
)

// priorityPeerRoute is above all routes in flow.TableRoute.
var priorityPeerRoute = flow.PriorityRoute(200)

var checkSource = act.Resubmit(flow.TableRoutePeer)

// peerWorkers are the br-tuns of the workers with a port in a network from which a router accepts peers' packets.
var peerWorkers = state.NewFamilyFact(func(db state.View, router string) (out []model.DPID) {
	r := db.Router(router)
	if r == nil {
		return nil
	}
	for _, p := range r.Peerings {
		for _, s := range handlers.PeerOf(db, router, p.Router).Subnets {
			out = append(out, shared.Bridges(handlers.EndpointsOf(db, s.ID))...)
		}
	}
	return out
})

// routerForPeers writes the rules for peers that all load balancers of a router share.
func routerForPeers(db state.View, r *model.Router, out *rule.Output) {
	w, ok := anyOnWorkers(db, r.Name)
	if !ok || !w.peered {
		return
	}
	set := out.Owner(db, RoutersName, r.Name, "peers")
	ofClients := routing.OnWorkersAndPeers(set, r.Name)
	w.evictions(ofClients)
	w.clientStages(ofClients)
	w.choiceChecks(ofClients)
	ofClients.In(flow.TableRoute, priorityPeerRoute).If(reg.ToPeersVIP).IP().ToMAC(w.mac).
		Do(flow.CT{Zone: w.zones.choice, Table: flow.TableBalance})

	ofMembers := balancingTunnels.On(set, balancingWorkers{router: r.Name, members: true})
	ofMembers.In(flow.TableRouteTracked, flow.PriorityFallback).If(reg.MemberToPeer).Goto(flow.TableRoute)
	ofMembers.In(flow.TableRoute, priorityPeerRoute).If(reg.MemberToPeer).Do(reg.DirectToPeer.Load(), checkSource)
	secondCopiesToPeers(ofMembers)

	for _, p := range r.Peerings {
		peer := handlers.PeerOf(db, r.Name, p.Router)
		for _, s := range peer.Subnets {
			w.peerNetwork(db, ofClients, peer.MAC, s)
			ofMembers.In(flow.TableBalanceRecord, flow.PrioritySpecific+1).FromMAC(w.mac).From(s.Prefix).
				After(flow.CT{Commit: true, Zone: w.zones.arrival, MarkFrom: reg.VIPMark.Field()}).Goto(flow.TableOutput)
		}
	}
	set.Distinct()
}

// peerNetwork shows conntrack the replies to the clients in a peer's network. They come with the MAC of the load
// balancer's router, which names the zone, and go on with that of the peer.
func (w worker) peerNetwork(db state.View, d rule.Draft, peer model.MAC, s handlers.Subnet) {
	reply := d.In(flow.TableBalanceReply, flow.PrioritySpecific).If(tunnelSegment(handlers.TunnelOf(db, s.ID))).FromMAC(w.mac).To(s.Prefix)
	reply.After(flow.CT{Zone: w.zones.choice}, act.SetEthSrc(peer)).Goto(flow.TableOutput)
	reply.Above().If(reg.RecoveredForPeer).After(w.commitChoice(), act.SetEthSrc(peer)).Goto(flow.TableOutput)
}

// vipMark is the mark of a peer's balanced connection in the arrival zone. It names the VIP, because rules do not see
// the result of NAT without a recirculation.
func (w worker) vipMark() uint32 { return markPeerBalanced | handlers.AddressBits(w.vip) }

// forPeers writes the rules of one load balancer, on the workers of clients and on those of its network.
func (w worker) forPeers(db state.View, set *rule.Set) {
	clients := choosingTunnels.On(set, w.choosers())
	clients.In(flow.TableRoutePeer, priorityToVIP).If(reg.EntersPeering).ToMAC(w.mac).ToIP(w.vip).Do(reg.ToPeersVIP.Load(), checkSource)
	w.probing(db, set)

	members := shared.NetworkTunnels.On(set, w.network).If(w.segment)
	for _, reply := range w.restoring(members.If(reg.MemberToPeer).Mark(w.vipMark()), w.zones.nat) {
		reply.Do(act.SetIPSrc(w.vip), reg.BalancedForPeer.Load(), checkSource)
	}
	members.In(flow.TableRouteSource, flow.PrioritySpecific).If(reg.BalancedForPeer).Do(act.SetEthSrc(w.mac))
}

// repliesToPeers looks up what a member sends to a peer, as arrivals does for the router's own networks.
func (w worker) repliesToPeers(d rule.Draft, ip netip.Addr) {
	from := d.If(w.segment).FromIP(ip)
	from.In(flow.TableRoutePeer, priorityFromMember).If(reg.EntersPeering).After(reg.MemberToPeer.Load()).Goto(flow.TableRouteMember)
	w.trackReplies(from.If(reg.MemberToPeer), reg.Arrival.Is(handlers.MarkDirect).Load(), w.recordArrival())
}

// ofPeers returns the load balancers that workers balance for the clients in a network, through its router's peerings.
func ofPeers(db state.View, r *model.Router, network string) (out []worker) {
	for _, p := range r.Peerings {
		if !slices.ContainsFunc(handlers.PeerOf(db, p.Router, r.Name).Subnets, func(s handlers.Subnet) bool { return s.ID == network }) {
			continue
		}
		for _, name := range onWorkers.Of(db, p.Router) {
			if w := workers.Of(db, name); w.balanced {
				out = append(out, w)
			}
		}
	}
	return out
}
