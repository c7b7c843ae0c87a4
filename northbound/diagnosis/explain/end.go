package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// end says where a leg ends, and why.
func (f *fabric) end(l leg, request trace.Packet) string {
	if l.stuck != "" {
		return "not sent: " + l.stuck
	}
	last, p := l.path.Last(), l.path.Packet
	where := last.Bridge.Node
	if last.Bridge.Name == model.BridgeGateway { // the node's other bridges have tables with the same numbers
		where = bridgeName(last.Bridge)
	}
	at := fmt.Sprintf("on %s, table %d: ", where, last.Table)
	if stage := f.stageLabel(l.path.Steps); stage != "" {
		at = fmt.Sprintf("on %s, table %d (%s): ", where, last.Table, stage)
	}
	switch l.path.End {
	case trace.Arrived:
		if l.astray {
			return fmt.Sprintf("%s as %s, but the sender expects %s", last.Hop.Text, p, request.Answer())
		}
		return fmt.Sprintf("%s as %s", last.Hop.Text, p)
	case trace.Lost:
		return fmt.Sprintf("lost after %s: %s", bridgeName(last.Bridge), last.Hop.Text)
	case trace.Controller:
		if r := f.routerWithoutRoute(p); r != nil {
			return "rejected " + at + cmp.Or(f.whyNoRoute(r, p), fmt.Sprintf("router %s has no route to %s", r.Name, p.Dst))
		}
		if lb := f.balancer(p); lb != nil {
			return fmt.Sprintf("rejected %sload balancer %s has no reachable member", at, lb.Name)
		}
		if last.Rule != nil && slices.ContainsFunc(last.Rule.Actions, sendsToAgent) {
			return "ends " + at + "the node's agent gets the packet"
		}
		return "ends " + at + "the kvnet server gets the packet"
	case trace.NoPort:
		return fmt.Sprintf("dropped %s%s has no port %s", at, last.Bridge.Name, portName(l.path.Port))
	case trace.OtherVLAN:
		return fmt.Sprintf("dropped %s%s has %s, but the packet has %s", at, f.interfaceName(last.Bridge, l.path.Port), tagName(l.path.Port.Tag), tagName(p.VLAN))
	case trace.Loop:
		return "dropped " + at + "the rules form a loop"
	}
	return "dropped " + at + cmp.Or(f.whyDropped(l), "no rule forwards it")
}

// whyDropped says what a drop means for who wrote the objects; empty: that is not known.
func (f *fabric) whyDropped(l leg) string {
	if why := f.whyNotAtTarget(l); why != "" {
		return why
	}
	last := l.path.Last()
	if last.Rule != nil && last.Rule.Owner == foreign {
		return "it matches a rule that kvnet did not install: " + last.Rule.String()
	}
	if lb := f.balancer(l.path.Packet); lb != nil && last.Rule != nil && loadbalancer.ExcludesClient(last.Rule.Table, last.Rule.Priority) {
		return fmt.Sprintf("%s is in none of the sourceRanges of load balancer %s", l.path.Packet.Src, lb.Name)
	}
	if why := cmp.Or(f.whyNotThroughEVPN(l), f.whyNotBalancedForPeer(l), f.whyNotPeered(l)); why != "" {
		return why
	}
	switch {
	case last.Bridge.Name == model.BridgeTunnel:
		return f.whyNotTunneled(l)
	case !f.routes(last.Bridge):
		return f.whyNotSwitched(l)
	case last.Table == flow.TableClassify:
		return f.whyNotAdmitted(l)
	case last.Table == flow.TableForwarding:
		return fmt.Sprintf("%s has no port for MAC %s", last.Bridge.Name, l.path.Packet.EthDst)
	}
	return f.whyNotRouted(l)
}

// whyNotRouted says why a gateway has no way for a packet.
func (f *fabric) whyNotRouted(l leg) string {
	p := l.path.Packet
	asked := f.DB.RouterByMAC(p.EthDst)
	if r := l.path.Last().Rule; r != nil && r.Table == flow.TableGwDrop && r.Priority >= flow.PrioritySpoofed {
		return fmt.Sprintf("it comes from the external network, but %s is in an internal network of the router, or in the cidrs of its peerings or its VRF", p.Src)
	}
	if l.path.Last().Table == flow.TableGwLeave && (p.Dst == limitedBroadcast || p.Dst.IsMulticast()) {
		return "a router forwards neither broadcast nor multicast"
	}
	if last := l.path.Last(); last.Table == flow.TableGwBlocked && last.Rule != nil {
		return f.whyBlocked(last, p.Dst)
	}
	if lb := f.balancer(p); lb != nil {
		if r := l.path.Last().Rule; r != nil && r.Priority == flow.PriorityLB {
			return fmt.Sprintf("load balancer %s has no reachable member", lb.Name)
		}
		if l.path.Last().Table == flow.TableGwDrop {
			return fmt.Sprintf("load balancer %s has no rule for %s", lb.Name, p.Service())
		}
	}
	for fip := range f.DB.FloatingIPsByAddress(p.Dst) {
		if fip.ShareAddress && handlers.CheckFloatingAddress(f.DB.View, fip) == nil && handlers.FloatingIPStands(f.DB.View, fip) {
			return fmt.Sprintf("no floating IP of router %s forwards %s of the shared address %s", fip.RouterName, p.Service(), p.Dst)
		}
	}
	for fip := range f.DB.FloatingIPsByAddress(p.Dst) {
		if asked == nil && len(f.DB.HoldDownsAgainst(fip)) > 0 {
			return fmt.Sprintf("floating IP %s waits until all gateways have removed the rules of its address's previous holder", fip.ID)
		}
		if asked == nil {
			return cmp.Or(diagnosis.Unused(f.DB, fip), fmt.Sprintf("floating IP %s is not associated with a VM or a load balancer", fip.ID))
		}
	}
	if r := routerOutside(f.DB, p.Dst); r != nil && r.SNATIP() == p.Dst {
		if p.Dst.Is6() {
			return fmt.Sprintf("router %s responds only to pings", r.Name)
		}
		return fmt.Sprintf("%s is the SNAT address of router %s, which accepts only replies", p.Dst, r.Name)
	}
	if r := cmp.Or(asked, f.DB.RouterByMAC(p.EthSrc)); r != nil {
		if route, ok := f.staticRoute(r, l.path.Last()); ok {
			return f.whyNoNextHop(r, route)
		}
		return f.whyNoRoute(r, p)
	}
	return ""
}

// whyBlocked names the network whose rule has dropped a packet for a blocked destination.
func (f *fabric) whyBlocked(s trace.Step, to netip.Addr) string {
	for n := range f.DB.Networks() {
		switch {
		case !n.Blocks() || !all.OwnersOf(model.KindNetwork, n.ID)(s.Rule.Owner):
		case n.IsNodeEgress() && !slices.ContainsFunc(n.BlockedPrefixes, func(p netip.Prefix) bool { return p.Contains(to) }):
			return fmt.Sprintf("network %s blocks %s, as it does all nodes, pods and private addresses outside its allowedPrefixes", n.ID, to)
		default:
			return fmt.Sprintf("%s is in the blockedPrefixes of network %s", to, n.ID)
		}
	}
	return ""
}

// routerWithoutRoute returns the router that has handed a packet to the server because it has no route, or nil.
func (f *fabric) routerWithoutRoute(p trace.Packet) *model.Router {
	if punt, ok := handlers.ParsePunt(slices.Concat(p.EthDst[:], p.EthSrc[:])); ok && punt.Reason == handlers.PuntNoRoute {
		return f.DB.RouterByMAC(punt.Router)
	}
	return nil
}

func (f *fabric) whyNoRoute(r *model.Router, p trace.Packet) string {
	db := viewOf(f.DB, p.Dst)
	if isLinkLocal6(p.Dst) {
		return fmt.Sprintf("router %s responds only to pings", r.Name)
	} else if isLinkLocal6(p.Src) {
		return fmt.Sprintf("the source %s is link-local, so no router forwards the packet", p.Src)
	}
	for _, id := range r.Internal {
		n := db.Network(id)
		if n == nil || !n.Prefix().Contains(p.Dst) {
			continue
		}
		if p.Dst.Is6() && n.IPv6Mode == model.ModeExternal {
			return fmt.Sprintf("router %s does not route IPv6 to network %s, which has ipv6Mode %s", r.Name, id, n.IPv6Mode)
		}
		if vm := db.HolderOfAddress(id, p.Dst); vm != nil {
			why := f.plugTrouble(vm.MAC)
			if _, missing := handlers.SiteOf(db, r.Name).DeliveryIn(db, id); missing != nil {
				why = "it " + missing.Error()
			}
			return strings.TrimSuffix(fmt.Sprintf("router %s cannot reach %s: %s", r.Name, vmName(vm), why), ": ")
		}
		if p.Dst == n.GatewayIP {
			return fmt.Sprintf("router %s responds only to pings", r.Name)
		}
		return f.unowned(id, p.Dst)
	}
	switch _, routed := handlers.RoutingTableOf(db, r.Name).RoutedWith(p.Src); {
	case p.Dst.Is6():
		if why := f.whyNotRouted6(r, p.Src); why != "" {
			return why
		}
	case r.RouteExternal && !r.EnableSNAT && !routed:
		return fmt.Sprintf("router %s does not route %s to the external network, and enableSnat is false", r.Name, p.Src)
	case !r.EnableSNAT && !r.RouteExternal:
		return fmt.Sprintf("router %s cannot reach the external network: enableSnat is false", r.Name)
	}
	site := handlers.SiteOf(db, r.Name)
	if missing := site.Check(handlers.RequireSNATIP, handlers.RequireExternalTag, handlers.RequirePatch, handlers.RequirePeer); len(missing) > 0 {
		return fmt.Sprintf("router %s cannot reach the external network: it waits for %s", r.Name, missing[0].Message)
	}
	return ""
}

// balancer returns the balancer that a packet on a gateway is for, in the view of its family, or nil.
func (f *fabric) balancer(p trace.Packet) *model.LoadBalancer {
	vip, r := p.Dst, cmp.Or(f.DB.RouterByMAC(p.EthDst), f.DB.RouterByMAC(p.EthSrc))
	for fip := range f.DB.FloatingIPsByAddress(p.Dst) {
		if !fip.ShareAddress && handlers.CheckFloatingAddress(f.DB.View, fip) == nil {
			vip, r = fip.FixedIP, f.DB.Router(fip.RouterName)
		} else if lb := loadbalancer.ForwardedTo(f.DB.View, fip, p.Protocol, p.DstPort); lb != nil {
			return lb
		}
	}
	db := viewOf(f.DB, vip)
	var first *model.LoadBalancer
	for name := range db.LoadBalancersByVIP(vip) {
		lb := db.LoadBalancer(name)
		if r == nil || !slices.Contains(r.Internal, lb.NetworkID) {
			continue
		}
		if loadbalancer.Serves(db, name, p.Protocol, p.DstPort) {
			return lb
		}
		first = cmp.Or(first, lb)
	}
	return first
}

func sendsToAgent(a flow.Action) bool {
	_, ok := a.(flow.ToControllerWithData)
	return ok
}
