package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// peeringStep says what a step on br-tun does for a peering; empty: it is another step.
func (f *fabric) peeringStep(s trace.Step, after trace.Packet) string {
	r := f.DB.RouterByMAC(s.Packet.EthDst)
	next := f.DB.RouterByMAC(after.EthDst)
	switch {
	case r == nil:
	case s.Table == flow.TableRouteDestination && next != nil && next.Name != r.Name:
		return fmt.Sprintf("router %s passes it to router %s by their peering", r.Name, next.Name)
	case s.Table == flow.TableRoutePeer && s.Rule.Goto == flow.TableRoute:
		return fmt.Sprintf("router %s accepts the source %s from its peer", r.Name, s.Packet.Src)
	}
	return ""
}

// peersOn returns the routers of the peering that a path enters, or nil.
func (f *fabric) peersOn(path trace.Path) (from, to *model.Router) {
	i := slices.IndexFunc(path.Steps, func(s trace.Step) bool {
		return s.Hop == nil && s.Bridge.Name == model.BridgeTunnel && s.Table == flow.TableRoutePeer
	})
	if i < 1 {
		return nil, nil
	}
	return f.DB.RouterByMAC(path.Steps[i-1].Packet.EthDst), f.DB.RouterByMAC(path.Steps[i].Packet.EthDst)
}

// whyNotPeered says why a peering drops a packet; empty: something else has dropped it.
func (f *fabric) whyNotPeered(l leg) string {
	last, p := l.path.Last(), l.path.Packet
	from, to := f.peersOn(l.path)
	switch {
	case from != nil && to != nil && last.Table == flow.TableRoutePeer:
		return f.whySourceRefused(l, from, to)
	case to != nil && p.EthDst == f.DB.ActiveRouterMAC(to):
		return f.whyNoPeerPort(to, p.Dst)
	case last.Bridge.Name == model.BridgeTunnel && last.Table == flow.TableArrival:
		return f.whyNotFromPeer(p)
	}
	r, route := f.lastRoute(l.path)
	if route.Peer == "" {
		return ""
	}
	if why := f.whyNotOffered(r, route.Peer, p.Dst); why != "" {
		return why
	}
	return fmt.Sprintf("the peering of router %s with %s does not carry it: %s", r.Name, route.Peer, f.whyNotOwnSource(l, r))
}

// lastRoute returns the route that decides the end of a path, with its router. The route is zero if none does.
func (f *fabric) lastRoute(path trace.Path) (*model.Router, handlers.Route) {
	last := path.Last()
	if f.routes(last.Bridge) {
		r := f.DB.RouterByMAC(last.Packet.EthSrc)
		route, _ := f.staticRoute(r, last)
		return r, route
	}
	// Without a gateway, the packet ends on the worker that has looked up its destination.
	r := f.DB.RouterByMAC(last.Packet.EthDst)
	for _, s := range path.Steps {
		if s.Bridge == last.Bridge && s.Table == flow.TableRouteDestination {
			route, _ := f.staticRoute(r, s)
			return r, route
		}
	}
	return r, handlers.Route{}
}

// whyNotOffered says why a router does not reach an address by its peering with another; empty: it does.
func (f *fabric) whyNotOffered(r *model.Router, peer string, dst netip.Addr) string {
	db := viewOf(f.DB, dst)
	stored := f.DB.Router(r.Name)
	if own, ok := handlers.RoutingTableOf(db, r.Name).SubnetWith(dst); ok {
		return fmt.Sprintf("no peering can lead to %s behind router %s, because network %s of router %s overlaps it", dst, peer, own.ID, r.Name)
	}
	if stored.PeeringWith(peer) == nil {
		return fmt.Sprintf("router %s has %s, but router %s has no entry for it in its peerings", peer, dst, r.Name)
	}
	peering := fmt.Sprintf("the peering of router %s with %s", r.Name, peer)
	if why := diagnosis.WhyPeeringWaits(f.DB.View, stored, peer); why != "" {
		return fmt.Sprintf("%s is Waiting: %s", peering, why)
	}
	if entry := stored.PeeringFor(dst); entry == nil || entry.Router != peer {
		return fmt.Sprintf("%s does not list %s in its cidrs", peering, dst)
	}
	if why := whyNotInPrefixes(db, r.Name, peer, dst); why != "" {
		return fmt.Sprintf("%s does not lead to %s: %s", peering, dst, why)
	}
	return ""
}

// whyNotInPrefixes says why an address that an active peering lists is in none of its prefixes; empty: it is in one.
func whyNotInPrefixes(db state.View, router, peer string, ip netip.Addr) string {
	known := handlers.PeerOf(db, router, peer)
	if slices.ContainsFunc(known.Subnets, func(s handlers.Subnet) bool { return s.Prefix.Contains(ip) }) {
		return ""
	}
	if i := slices.IndexFunc(known.Overlapping, func(p netip.Prefix) bool { return p.Contains(ip) }); i >= 0 {
		return fmt.Sprintf("%s overlaps a network or a static route of router %s", known.Overlapping[i], router)
	}
	if why := whyNotShared(db, peer, ip); why != "" {
		return why
	}
	return fmt.Sprintf("router %s has no usable MAC", peer)
}

// whyNotShared says why a router offers an address to none of its peers; empty: it does.
func whyNotShared(db state.View, router string, ip netip.Addr) string {
	table := handlers.RoutingTableOf(db, router)
	switch s, found := table.SubnetWith(ip); {
	case !found:
		return fmt.Sprintf("no working internal network of router %s has %s, and a peering gives no transit to other peers, static routes or the outside", router, ip)
	case !s.Tunnel:
		return fmt.Sprintf("network %s of router %s is not a tunnel network", s.ID, router)
	case table.Overlaps(s):
		return fmt.Sprintf("network %s overlaps another network of router %s", s.ID, router)
	}
	return ""
}

// whyNotOwnSource says why no peering of a router carries the packets of a sender.
func (f *fabric) whyNotOwnSource(l leg, r *model.Router) string {
	src := l.path.Packet.Src
	if why := whyNotShared(viewOf(f.DB, src), r.Name, src); why != "" {
		return why
	}
	return fmt.Sprintf("the source %s is not in the network from which it comes", src)
}

// whySourceRefused says why a router does not accept a packet that its peer has passed to it.
func (f *fabric) whySourceRefused(l leg, from, to *model.Router) string {
	src := l.path.Packet.Src
	refusal := fmt.Sprintf("the peering of router %s with %s does not accept the source %s: ", to.Name, from.Name, src)
	if entry := to.PeeringFor(src); entry == nil || entry.Router != from.Name {
		return refusal + "its cidrs do not list it"
	}
	if why := whyNotInPrefixes(viewOf(f.DB, src), to.Name, from.Name, src); why != "" {
		return refusal + why
	}
	return refusal + "it comes from another network than the one with that address"
}

// whyNoPeerPort says why a router that has accepted a peer's packet has no port for it.
func (f *fabric) whyNoPeerPort(r *model.Router, dst netip.Addr) string {
	db := viewOf(f.DB, dst)
	s, _ := handlers.RoutingTableOf(db, r.Name).SubnetWith(dst)
	if dst == s.Gateway {
		return fmt.Sprintf("%s is the gateway address of network %s, which does not respond through a peering", dst, s.ID)
	}
	why := fmt.Sprintf("the peering leads to router %s, but ", r.Name)
	vm := db.HolderOfAddress(s.ID, dst)
	if vm == nil {
		return why + f.unowned(s.ID, dst)
	}
	why += "that cannot reach " + vmName(vm)
	if trouble := f.plugTrouble(vm.MAC); trouble != "" {
		why += ": " + trouble
	}
	return why
}

// whyNotFromPeer says that a packet from a gateway has the address of a peer; empty: it has not.
func (f *fabric) whyNotFromPeer(p trace.Packet) string {
	r := f.DB.RouterByMAC(p.EthSrc)
	if r == nil || r.PeeringFor(p.Src) == nil {
		return ""
	}
	return fmt.Sprintf("it comes through a gateway, but router %s accepts the source %s only by its peering with %s", r.Name, p.Src, r.PeeringFor(p.Src).Router)
}

// missedPeering says why a request for the network of a peer has taken another route; empty: it has not. named reports
// whether the query has named a VM or a load balancer there, and not only an address that others may have too.
func (f *fabric) missedPeering(name string, request leg) (why string, named bool) {
	if request.sender.network == nil {
		return "", false
	}
	dst := request.packet.Dst
	db := viewOf(f.DB, dst)
	r := routerOf(f.DB.View, request.sender.network.ID)
	if r == nil || f.meetsPeering(request) {
		return "", false
	}
	target := networkOfName(f.DB, name)
	if got := f.portWith(request.path.Packet.EthDst); got != nil && (target == "" || got.NetworkID == target) {
		return "", false
	}
	_, own := handlers.RoutingTableOf(db, r.Name).SubnetWith(dst)
	if target == "" && own && r.PeeringFor(dst) == nil || slices.Contains(r.Internal, target) {
		return "", false
	}
	for peer := range f.DB.Routers() {
		if r.PeeringWith(peer.Name) == nil && peer.PeeringWith(r.Name) == nil {
			continue
		}
		if s, found := handlers.RoutingTableOf(db, peer.Name).SubnetWith(dst); found && (target == "" || target == s.ID) {
			return f.whyNotOffered(r, peer.Name, dst), target != ""
		}
	}
	return "", false
}

// meetsPeering reports whether a peering has carried or dropped a packet.
func (f *fabric) meetsPeering(l leg) bool {
	if l.stuck != "" {
		return false
	}
	_, peer := f.peersOn(l.path)
	return peer != nil || l.path.End == trace.Dropped && f.whyNotPeered(l) != ""
}

// networkOfName returns the network of the VM or load balancer with a name, or "".
func networkOfName(db state.Snapshot, name string) string {
	if ports := vmname.Ports(db, name); len(ports) > 0 {
		return ports[0].NetworkID
	}
	if lb := loadBalancerNamed(db, name); lb != nil {
		return lb.NetworkID
	}
	return ""
}
