package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/northbound/effect"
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
	if stage := f.stageOf(l.path.Steps); stage != "" {
		at = fmt.Sprintf("on %s, table %d (%s): ", where, last.Table, stage)
	}
	switch l.path.End {
	case trace.Arrived:
		if l.astray {
			return fmt.Sprintf("%s as %s, but the sender waits for %s", last.Hop.Text, p, request.Answer())
		}
		return fmt.Sprintf("%s as %s", last.Hop.Text, p)
	case trace.Lost:
		return fmt.Sprintf("lost after %s: %s", bridgeName(last.Bridge), last.Hop.Text)
	case trace.Controller:
		if lb := f.balancer(p); lb != nil {
			return fmt.Sprintf("refused %sload balancer %s has no member that can be reached", at, lb.Name)
		}
		return "ends " + at + "kvnet itself gets the packet"
	case trace.NoPort:
		return fmt.Sprintf("dropped %s%s has no port %s", at, last.Bridge.Name, portName(l.path.Port))
	case trace.OtherVLAN:
		return fmt.Sprintf("dropped %sport %s has %s, and the packet has %s", at, portName(l.path.Port), tagName(l.path.Port.Tag), tagName(p.VLAN))
	case trace.Loop:
		return "dropped " + at + "the rules lead in a circle"
	}
	return "dropped " + at + cmp.Or(f.whyDropped(l), "no rule sends it on")
}

// whyDropped says what a drop means for who wrote the objects; empty: that is not known.
func (f *fabric) whyDropped(l leg) string {
	switch last := l.path.Last(); {
	case last.Rule != nil && last.Rule.Owner == foreign:
		return "a rule that kvnet doesn't want takes it: " + last.Rule.String()
	case last.Bridge.Name == model.BridgeTunnel:
		return f.whyNotTunneled(l)
	case !f.routes(last.Bridge):
		return f.whyNotSwitched(l)
	case last.Table == flow.TableClassify:
		return f.whyNotAdmitted(l)
	case last.Table == flow.TableForwarding:
		return fmt.Sprintf("no port of %s leads to MAC %s", last.Bridge.Name, l.path.Packet.EthDst)
	}
	return f.whyNotRouted(l)
}

// whyNotRouted says why a gateway has no way for a packet.
func (f *fabric) whyNotRouted(l leg) string {
	p := l.path.Packet
	asked := f.DB.RouterByMAC(p.EthDst)
	if r := l.path.Last().Rule; r != nil && r.Table == flow.TableGwDrop && r.Priority == flow.PrioritySpoofed {
		return fmt.Sprintf("it comes from the external network, but %s is in an internal network of the router", p.Src)
	}
	if lb := f.balancer(p); lb != nil {
		if r := l.path.Last().Rule; r != nil && r.Priority == flow.PriorityLB {
			return fmt.Sprintf("load balancer %s has no member that can be reached", lb.Name)
		}
		if len(lb.SourceRanges) > 0 && !slices.ContainsFunc(lb.SourceRanges, func(r netip.Prefix) bool { return r.Contains(p.Src) }) {
			return fmt.Sprintf("%s is in none of the sourceRanges of load balancer %s", p.Src, lb.Name)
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
		if asked == nil {
			return cmp.Or(effect.Unused(f.DB, fip), fmt.Sprintf("floating IP %s leads to nobody", fip.ID))
		}
	}
	if r := routerOutside(f.DB, p.Dst); r != nil && r.SNATIP() == p.Dst {
		return fmt.Sprintf("%s is the SNAT address of router %s, which lets only answers in", p.Dst, r.Name)
	}
	if r := cmp.Or(asked, f.DB.RouterByMAC(p.EthSrc)); r != nil {
		if route, ok := f.staticRoute(r, l.path.Last()); ok {
			return f.whyNoNextHop(r, route)
		}
		return f.whyNoRoute(r, p)
	}
	return ""
}

func (f *fabric) whyNoRoute(r *model.Router, p trace.Packet) string {
	for _, id := range r.Internal {
		n := f.DB.Network(id)
		if n == nil || !n.Prefix().Contains(p.Dst) {
			continue
		}
		if vm := f.DB.HolderOfAddress(id, p.Dst); vm != nil {
			why := f.plugTrouble(vm.MAC)
			if _, missing := handlers.SiteOf(f.DB.View, r.Name).DeliveryIn(f.DB.View, id); missing != nil {
				why = "it " + missing.Error()
			}
			return strings.TrimSuffix(fmt.Sprintf("router %s has no way to %s: %s", r.Name, vmName(vm), why), ": ")
		}
		if p.Dst == n.GatewayIP {
			return fmt.Sprintf("router %s answers nothing but pings", r.Name)
		}
		return f.unowned(id, p.Dst)
	}
	if _, routed := handlers.RoutingTableOf(f.DB.View, r.Name).RoutedWith(p.Src); r.RouteExternal && !r.EnableSNAT && !routed {
		return fmt.Sprintf("router %s does not route %s to the external network, and enableSnat is false", r.Name, p.Src)
	}
	if !r.EnableSNAT && !r.RouteExternal {
		return fmt.Sprintf("router %s has no way to the outside: enableSnat is false", r.Name)
	}
	site := handlers.SiteOf(f.DB.View, r.Name)
	if missing := site.Check(handlers.RequireSNATIP, handlers.RequireExternalTag, handlers.RequirePatch, handlers.RequirePeer); len(missing) > 0 {
		return fmt.Sprintf("router %s has no way to the outside: it waits for %s", r.Name, missing[0].Message)
	}
	return ""
}

// balancer returns the balancer that a packet on a gateway is for, or nil.
func (f *fabric) balancer(p trace.Packet) *model.LoadBalancer {
	vip, r := p.Dst, cmp.Or(f.DB.RouterByMAC(p.EthDst), f.DB.RouterByMAC(p.EthSrc))
	for fip := range f.DB.FloatingIPsByAddress(p.Dst) {
		if !fip.ShareAddress && handlers.CheckFloatingAddress(f.DB.View, fip) == nil {
			vip, r = fip.FixedIP, f.DB.Router(fip.RouterName)
		} else if lb := loadbalancer.ForwardedTo(f.DB.View, fip, p.Protocol, p.DstPort); lb != nil {
			return lb
		}
	}
	for name := range f.DB.LoadBalancersByVIP(vip) {
		if lb := f.DB.LoadBalancer(name); r != nil && slices.Contains(r.Internal, lb.NetworkID) {
			return lb
		}
	}
	return nil
}
