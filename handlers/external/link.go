package external

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/icmp"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// arrivals lead packets from the external network to the TTL check. Frames for a router's own MAC are classified
// with a higher priority.
func (w *writer) arrivals() {
	w.fromUplink.In(flow.TableClassify, flow.PriorityFallback).IP().After(w.network.Load()).Goto(flow.TableGwTTL)
}

// neighbours writes the rules that choose an IPv4 next hop, and learn its MAC.
func (w *writer) neighbours(db state.View, table handlers.RoutingTable) {
	prefix := table.External.Prefix
	if prefix.IsValid() {
		w.learning(prefix)
	}
	w.nextHops(prefix)
	w.ownRequests(db.Node(w.Hostname), prefix)
}

// ownRequests keep the gateway from learning from the ARP requests of its own host. The userspace datapath sends one
// while it translates a packet-out into a tunnel. If tunnels and the uplink share a bridge, it arrives here with
// the lock held that learning needs, and ovs-vswitchd aborts.
func (w *writer) ownRequests(host *model.Node, prefix netip.Prefix) {
	request := w.fromUplink.In(flow.TableClassify, flow.PriorityFallback+2).ARP(flow.ARPRequest)
	for _, ip := range slices.Compact([]netip.Addr{host.DataIP, host.ManagementIP}) {
		if ip.Is4() && prefix.Contains(ip) {
			request.ARPFrom(flow.Host(ip)).After(w.network.Load()).Goto(flow.TableGwTTL)
		}
	}
}

// length sends packets that exceed the MTU of the external network to the controller.
func (w *writer) length(table handlers.RoutingTable) {
	w.gateway.In(flow.TableGwLeave, 0).Goto(flow.TableGwNextHop)
	if !table.Narrows(table.External) {
		return
	}
	unchecked := w.outgoing.In(flow.TableGwLeave, flow.PrioritySpecific).If(reg.LengthChecked.Unset())
	w.checkDestination(unchecked.After(table.External.CheckLength(int(reg.RouterFlags))))
	punt := icmp.KeepSourceMAC(handlers.PuntMTU(w.MAC, handlers.PuntTooLargeOutside, table.External.MTU, 0).Actions())
	w.outgoing.In(flow.TableGwNextHop, flow.PriorityException).If(reg.TooLarge.Set()).After(punt...).Goto(flow.TableGwMetered)
}

// notForwarded are the IPv4 destinations that stay on their link, even in a frame for the router's MAC.
var notForwarded = []netip.Prefix{netip.MustParsePrefix("255.255.255.255/32"), netip.MustParsePrefix("224.0.0.0/4")}

func (w *writer) keepOnLink() {
	for _, to := range notForwarded {
		w.gateway.In(flow.TableGwLeave, flow.PriorityException).To(to).Drop()
	}
}

// resolution finds the MAC of the next hop. If that is stale or unknown, the agent or the leader asks for it. Meanwhile the
// packet goes to the stale MAC, or else to the upstream router, which may forward it.
func (w *writer) resolution(f model.Family) {
	lookUp := act.Resubmit(flow.TableGwLearned)
	w.gateway.In(flow.TableGwNeighbour, 0).After(reg.Unresolved.Load(), lookUp).Goto(flow.TableGwResolved)
	w.gateway.In(flow.TableGwResolved, flow.PrioritySpecific).If(reg.Resolved).Goto(flow.TableGwExternal)

	argument := flow.Move{From: reg.Resolved.Field(), To: flow.FieldEthDst, Bits: 1}
	punt := append(handlers.Punt{Router: w.MAC, Reason: handlers.PuntUnresolved}.Actions(), argument)
	if f == model.IPv4 { // an IPv6 next hop is in the address register already
		punt = append(icmp.KeepSourceMAC(punt), act.Move(reg.Neighbour.Field(), flow.FieldReg11))
	}
	unresolved := w.outgoing.In(flow.TableGwResolved, flow.PriorityGeneral)
	unresolved.After(w.stale.Load(), lookUp, act.Clone(act.Resubmit(flow.TableGwExternal))).After(punt...).Goto(flow.TableGwMetered)
}

// nextHops choose the IPv4 next hop: a host of the network itself, that of a static route, or else the upstream router.
func (w *writer) nextHops(prefix netip.Prefix) {
	leaving := w.limitEgress(w.outgoing)
	if prefix.IsValid() {
		w.onLink(prefix)
	}
	leaving.In(flow.TableGwNextHop, flow.PriorityGeneral).If(reg.NextHop.Is(0)).Goto(flow.TableGwExternal)
	leaving.In(flow.TableGwNextHop, flow.PriorityFallback).
		After(w.network.Load(), act.Move(reg.NextHop.Field(), reg.Neighbour.Field())).Goto(flow.TableGwNeighbour)
	if w.PeerIP.IsValid() { // its MAC is the packet's already, and is not learned from just any frame
		isUpstream := reg.Neighbour.Is(handlers.AddressBits(w.PeerIP))
		w.outgoing.In(flow.TableGwNeighbour, flow.PriorityException).If(isUpstream).Goto(flow.TableGwExternal)
	}
}

// onLink makes each address of a prefix its own next hop.
func (w *writer) onLink(prefix netip.Prefix) {
	w.limitEgress(w.outgoing).In(flow.TableGwNextHop, flow.PrioritySpecific).To(prefix).
		After(w.network.Load(), act.Move(flow.FieldIPDst, reg.Neighbour.Field())).Goto(flow.TableGwNeighbour)
}

// clearRegisters zeroes those below reg.External.
var clearRegisters = func() (actions []flow.Action) {
	for r := range reg.External {
		actions = append(actions, r.Is(0).Load())
	}
	return actions
}()

// outputs send a packet to the uplink, or back into the gateway as if it had come from there.
func (w *writer) outputs() {
	patch, tag := flow.NamedPort(w.Patch), handlers.PushTag(w.ExternalTag)
	w.toUplink(w.gateway.In(flow.TableGwExternal, flow.PrioritySpecific).About(w.MAC))
	w.gateway.In(flow.TableGwReenter, flow.PrioritySpecific).If(w.network).
		After(clearRegisters...).After(tag...).Do(flow.ResubmitFrom{Port: patch, Table: flow.TableGwEntry})
}

// toUplink finishes a rule for the frames that leave the node.
func (w *writer) toUplink(d rule.Draft) {
	d.After(handlers.PushTag(w.ExternalTag)...).Do(flow.FromNowhere, act.Output(flow.NamedPort(w.Patch))) // one uplink may carry both sides
}
