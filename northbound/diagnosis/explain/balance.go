package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers/loadbalancer"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// balanceStep says what a step of a worker does for a load balancer; empty: it is another step.
func (f *fabric) balanceStep(s trace.Step, after trace.Packet) string {
	lb := f.balancer(s.Packet)
	r := f.DB.RouterByMAC(s.Packet.EthDst)
	switch {
	case s.Rule.Priority == 0 && s.Table == flow.TableBalanceForward && r != nil && r.PeeringFor(s.Packet.Src) != nil:
		return "finds no member for it"
	case s.Rule.Priority == 0:
	case s.Table == flow.TableBalanceRecord && after.Src != s.Packet.Src:
		return "the member connects to itself, so the source changes to " + after.Source()
	case s.Table == flow.TableBalanceRecord:
		return "records that a worker has load-balanced the connection"
	case s.Table == flow.TableBalanceReply:
		return "updates the client's connection to the load balancer"
	case s.Table == flow.TableRouteTracked && after.Source() != s.Packet.Source():
		return "workers have load-balanced the connection, so the reply gets the source " + after.Source()
	case s.Table == flow.TableRouteSource:
		return "marks it as the reply of a peer's load balancer"
	case lb == nil:
	case s.Table == flow.TableBalanceClient && s.Rule.Priority == flow.PrioritySpecific,
		s.Table == flow.TableRoute && s.Rule.Match.IPDst == netip.Prefix{} && after.EthDst == s.Packet.EthDst:
		return fmt.Sprintf("checks whether load balancer %s has already chosen a member for the connection", lb.Name)
	case s.Table == flow.TableGwSlots:
		return "chooses a member by the client's address"
	case s.Table == flow.TableBalanceCommit:
		return "records the member for the connection"
	case s.Table == flow.TableBalanceForward && s.Rule.Goto == 0:
		member := "a member's virtual address"
		if vm := f.DB.Port(after.EthDst); vm != nil {
			member = "member " + vmName(vm)
		}
		return fmt.Sprintf("routes it to %s, still with the VIP, decrements the %s", member, ttlName(after))
	case s.Table == flow.TableArrival && s.Rule.Match.IPDst == flow.Host(lb.VIP) && after.Dst == lb.VIP:
		return fmt.Sprintf("looks up the connection to load balancer %s", lb.Name)
	case after.Dst != lb.VIP:
		return fmt.Sprintf("translates the VIP of load balancer %s to %s", lb.Name, after.Destination())
	}
	return ""
}

// memberStep is balanceStep for the bridge of a member whose load balancer preserves client addresses.
func (f *fabric) memberStep(s trace.Step, after trace.Packet) string {
	switch {
	case s.Rule.Priority == 0:
	case s.Table == flow.TableForward && s.Rule.Goto == flow.TableRouteMember:
		return "it is traffic between a load balancer member and its own network"
	case s.Table == flow.TableArrival:
		return "records that the connection goes to the member directly, not through its load balancer"
	case s.Table == flow.TableRouteTracked:
		return f.balanceStep(s, after)
	}
	return ""
}

// whyNotBalancedForPeer says why a load balancer does not take a packet that its router has accepted from a peer;
// empty: something else has dropped it.
func (f *fabric) whyNotBalancedForPeer(l leg) string {
	p := l.path.Packet
	lb := f.balancer(p)
	_, to := f.peersOn(l.path)
	if lb == nil || to == nil || p.EthDst != f.DB.ActiveRouterMAC(to) || l.path.Last().Table == flow.TableRoutePeer {
		return ""
	}
	chooses := func(s trace.Step) bool { return s.Table == flow.TableBalance }
	switch {
	case !loadbalancer.Serves(viewOf(f.DB, p.Dst), lb.Name, p.Protocol, p.DstPort):
		return fmt.Sprintf("load balancer %s has no rule for %s", lb.Name, p.Service())
	case !slices.ContainsFunc(l.path.Steps, chooses):
		return fmt.Sprintf("load balancer %s serves peers only while it is ready, and all its members are in the CIDR of network %s", lb.Name, lb.NetworkID)
	}
	return fmt.Sprintf("load balancer %s has no reachable member", lb.Name)
}
