package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// anyNeighbour stands for what a gateway learns about the hosts of its external networks: the trace assumes
// that each answers ARP. It writes the registers as a rule of flow.LearnNeighbour does.
var anyNeighbour = trace.Rule{Owner: learned, Rule: flow.Rule{
	Table:   flow.TableGwLearned,
	Actions: []flow.Action{flow.SetMAC{Field: flow.FieldEthDst, MAC: strangerMAC}, flow.Load{Field: flow.FieldReg3, Value: 1}},
}}

// routeStep says what a step does if it is one of a router's own decisions; empty: it is not.
func (f *fabric) routeStep(s trace.Step, after trace.Packet) string {
	switch {
	case s.Rule.Owner == foreign:
		return ""
	case f.routes(s.Bridge):
		return f.gatewayStep(s, after)
	case s.Bridge.Name == model.BridgeTunnel:
		return cmp.Or(f.peeringStep(s, after), f.balanceStep(s, after), f.workerStep(s, after))
	}
	return f.memberStep(s, after)
}

// workerStep is routeStep for a worker's br-tun.
func (f *fabric) workerStep(s trace.Step, after trace.Packet) string {
	r := f.DB.RouterByMAC(s.Packet.EthDst)
	switch {
	case s.Table == flow.TableTunnelDefault && f.fromRouters(s) && f.DB.Node(s.Bridge.Node).IsCombined() && len(s.Rule.Actions) > 0:
		if after.EthSrc != s.Packet.EthSrc {
			return "marks it as sent by a gateway"
		}
		return "the destination runs on this node"
	case s.Table == flow.TableArrival && !s.Rule.Match.EthSrc.IsZero() && s.Rule.Match.EthSrc == handlers.GatewayMarker(after.EthSrc):
		return "it comes from a gateway, restores the router's MAC as the source"
	case s.Table == flow.TableArrival && slices.Contains(s.Rule.Actions, flow.Action(flow.Resubmit{Table: flow.TableRunning})):
		return "checks whether the migrating VM runs on this node yet"
	case s.Table == flow.TableArrival && slices.Contains(s.Rule.Actions, flow.Action(flow.Resubmit{Table: flow.TableArrivalSource})):
		return ""
	case s.Table == flow.TableArrivalSource, s.Table == flow.TableArrival && len(s.Rule.Actions) > 0:
		return "records whether this connection to a load balancer member came through a gateway"
	case r == nil:
		return ""
	case s.Table == flow.TableForward && s.Rule.Goto == flow.TableOutput:
		return fmt.Sprintf("router %s runs on this node", r.Name)
	case slices.Equal(s.Rule.Actions, handlers.ToGateway) && s.Table == flow.TableRouteTracked:
		return "the connection did not arrive directly, so the reply returns through the gateway of router " + r.Name
	case slices.Equal(s.Rule.Actions, handlers.ToGateway):
		return "passes it to the gateway of router " + r.Name
	case s.Table == flow.TableRoute && strings.HasPrefix(string(s.Rule.Owner), "virtualip/"):
		return fmt.Sprintf("router %s knows no holder of %s, so kvnet asks for one", r.Name, s.Packet.Dst)
	case s.Table == flow.TableRouteTracked:
		return "the connection arrived directly, so the reply needs no gateway"
	case s.Table != flow.TableRoute, slices.Contains(s.Rule.Actions, flow.Action(flow.Resubmit{Table: flow.TableRoutePeer})):
		return ""
	}
	text := fmt.Sprintf("routes it for router %s to %s", r.Name, after.EthDst)
	if vm := f.DB.Port(after.EthDst); vm != nil {
		text = fmt.Sprintf("routes it for router %s to %s", r.Name, vmName(vm))
	}
	if route, ok := f.staticRoute(r, s); ok {
		text += " by " + routeName(route)
	}
	return text + ", decrements the " + ttlName(after)
}

// gatewayStep is routeStep for the bridge that runs routers.
func (f *fabric) gatewayStep(s trace.Step, after trace.Packet) string {
	switch s.Table {
	case flow.TableGwTTL:
		if after.TTL < s.Packet.TTL {
			return "decrements the " + ttlName(after)
		}
	case flow.TableGwRoutes:
		if route, ok := f.staticRoute(f.DB.RouterByMAC(s.Packet.EthDst), s); ok {
			return "follows " + routeName(route)
		}
	case flow.TableGwEntry:
		if f.routerWithoutRoute(after) != nil {
			return `finds no route, so the sender gets "destination unreachable"`
		}
		switch s.Rule.Priority {
		case flow.PriorityRoutedOutbound:
			return fmt.Sprintf("routes %s to the external network without NAT", s.Rule.Match.IPSrc)
		case flow.PriorityRoutedInbound:
			return fmt.Sprintf("accepts it for the routed prefix %s, without NAT", s.Rule.Match.IPDst)
		case flow.PriorityRoutedHairpin:
			return "it is for a floating IP of the same router or across a peering, so SNAT applies"
		case flow.PriorityWithinNetwork:
			return "routes it back into the network that it came from"
		}
	case flow.TableGwSenderLabel:
		return "finds the sender's label for the connection"
	case flow.TableGwCheckLabel:
		if s.Rule.Priority == flow.PrioritySpecific {
			return "the VM that opened the connection still has its address"
		}
	case flow.TableGwSNATPort:
		if s.Rule.Priority == flow.PriorityException {
			return "checks whether SNAT has kept the source port"
		}
	case flow.TableGwBlocked:
		if s.Rule.Goto == flow.TableGwNextHop {
			return "the destination is not blocked"
		}
	case flow.TableGwNextHop:
		switch {
		case s.Rule.Goto == flow.TableGwExternal, after.Dst.Is6() && s.Rule.Priority == flow.PriorityFallback:
			return "the next hop is the upstream router"
		case s.Rule.Match.IPDst.IsValid():
			return fmt.Sprintf("%s is in the external network, so it is reached directly", s.Packet.Dst)
		case s.Rule.Goto == flow.TableGwNeighbour:
			return "the next hop is that of the static route"
		}
	case flow.TableGwNeighbour:
		switch {
		case s.Rule.Priority != flow.PrioritySpecific:
		case s.Rule.Goto == 0:
			return "the next hop is an external address on this gateway"
		default:
			return "the next hop is an external address on another gateway"
		}
	case flow.TableGwLearned:
		if after.EthDst == strangerMAC {
			f.note("The trace assumes that the next hop in the external network responds to %s. Until it has, packets go to the upstream router.", resolution(after.Dst))
			return "addresses it to the MAC that the gateway learns from the next hop"
		}
		return fmt.Sprintf("addresses it to %s, which the gateway has learned from the next hop", after.EthDst)
	case flow.TableGwResolved:
		if s.Rule.Goto == flow.TableGwMetered {
			return "the next hop's MAC is not known yet: kvnet resolves it, and this packet goes to the upstream router"
		}
	case flow.TableGwReenter:
		return "loops it back as if it came from the external network"
	}
	return ""
}

// checksLength says which MTU a rule checks; empty: none.
func checksLength(r *trace.Rule) string {
	const ethernetHeader = 14
	for _, a := range r.Actions {
		if check, ok := a.(flow.CheckLength); ok {
			return fmt.Sprintf("checks that it fits the next network's MTU of %d", check.Max-ethernetHeader)
		}
	}
	return ""
}

// staticRoute returns the route of a router that the rule of a step was made from. r may be nil.
func (f *fabric) staticRoute(r *model.Router, s trace.Step) (handlers.Route, bool) {
	if r != nil && s.Rule != nil {
		for _, route := range handlers.RoutingTableOf(viewOf(f.DB, s.Packet.Dst), r.Name).Routes {
			if s.Rule.Priority == flow.PriorityRoute(route.Destination.Bits()) && s.Rule.Match.IPDst == handlers.MatchPrefix(route.Destination) {
				return route, true
			}
		}
	}
	return handlers.Route{}, false
}

func routeName(r handlers.Route) string {
	if r.Peer != "" {
		return fmt.Sprintf("the route to %s of the peering with %s", r.Destination, r.Peer)
	}
	if r.EVPN {
		return fmt.Sprintf("the route to %s of its VRF", r.Destination)
	}
	return fmt.Sprintf("the static route to %s via %s", r.Destination, r.Nexthop)
}

// whyNoNextHop says why a static route of a router drops a packet.
func (f *fabric) whyNoNextHop(r *model.Router, route handlers.Route) string {
	why := fmt.Sprintf("router %s has %s, but ", r.Name, routeName(route))
	switch vm := viewOf(f.DB, route.Nexthop).HolderOfAddress(route.Via, route.Nexthop); {
	case route.Via == "":
		return why + "none of its networks has that address"
	case route.External:
		return why + "that route applies only to packets from its internal networks"
	case vm == nil:
		return why + f.unowned(route.Via, route.Nexthop)
	default:
		return why + "cannot reach " + vmName(vm)
	}
}

// noteNextHop notes that a request ends at a VM that is only the next hop of a static route.
func (f *fabric) noteNextHop(request leg) {
	vm, dst := f.receiver(request.path).port, request.path.Packet.Dst
	if !request.arrives() || vm == nil || vm.IP == dst || isLinkLocal6(dst) {
		return
	}
	if n := viewOf(f.DB, dst).Network(vm.NetworkID); n != nil && !n.Prefix().Contains(dst) {
		f.note("%s is the next hop to %s. The trace assumes that it forwards the packet, and that the reply returns through it.", vmName(vm), dst)
	}
}

// forwarder returns the VM that forwards packets from src to dst, because a static route leads through it
// to src. It returns nil if there is none, or if routers disagree.
func forwarder(snapshot state.Snapshot, src, dst netip.Addr) *model.Port {
	db := viewOf(snapshot, dst)
	var others []*model.Port
	for r := range db.Routers() {
		table := handlers.RoutingTableOf(db, r.Name)
		var best *handlers.Route
		for i, route := range table.Routes {
			if route.Destination.Contains(src) && (best == nil || route.Destination.Bits() > best.Destination.Bits()) {
				best = &table.Routes[i]
			}
		}
		if best == nil || best.External || table.External.Prefix.Contains(src) {
			continue
		}
		vm := db.HolderOfAddress(best.Via, best.Nexthop)
		if _, inside := table.SubnetWith(dst); vm != nil && inside {
			return vm
		}
		if vm != nil && vm.Allows(src) && best.Destination.Bits() > 0 { // a default route would claim every sender outside
			others = append(others, vm)
		}
	}
	if len(others) != 1 || routerOutside(snapshot, dst) != nil {
		return nil
	}
	return others[0]
}

// isUpstream reports whether a packet is addressed to the upstream router of some router. Only the switches know the
// MAC of an IPv6 next hop, so there it is any packet that is neither for a gateway nor for an external network itself.
func (f *fabric) isUpstream(p trace.Packet) bool {
	db := viewOf(f.DB, p.Dst)
	for r := range db.Routers() {
		switch site := handlers.SiteOf(db, r.Name); {
		case p.Dst.Is4() && site.PeerMAC == p.EthDst:
			return true
		case p.Dst.Is6() && (site.ExternalMAC == p.EthDst || handlers.RoutingTableOf(db, r.Name).External.Prefix.Contains(p.Dst)):
			return false
		}
	}
	return p.Dst.Is6()
}
