package external

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/icmp"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// fromUplink matches frames of the external network.
func (l link) fromUplink(etherType uint16) flow.Match {
	m := flow.Match{InPort: flow.NamedPort(l.Patch), VLAN: flow.NoVLAN, EthType: etherType}
	if l.ExternalTag != 0 {
		m.VLAN = flow.VLANID(l.ExternalTag)
	}
	return m
}

// neighbours are the rules that choose an IPv4 next hop, and learn its MAC.
func (l link) neighbours(db state.View, table handlers.RoutingTable) []flow.Rule {
	prefix := table.External.Prefix
	return slices.Concat(l.arrivals(prefix), l.nextHops(prefix), l.ownRequests(db.Node(l.Hostname), prefix))
}

// arrivals lead packets from the external network to the TTL check, and learn the MACs of its hosts. Frames
// for a router's own MAC are classified with a higher priority.
func (l link) arrivals(prefix netip.Prefix) []flow.Rule {
	ip := l.fromUplink(flow.EthTypeIPv4)
	network := handlers.Load(handlers.RegExternal, l.key)
	rules := []flow.Rule{{Table: flow.TableClassify, Priority: flow.PriorityFallback, Match: ip, Actions: []flow.Action{network}, Goto: flow.TableGwTTL}}
	if !prefix.IsValid() {
		return rules
	}
	return append(rules, l.learning(prefix)...)
}

// ownRequests keep the gateway from learning from the ARP requests of its own host. The userspace datapath sends one
// while it translates a packet-out into a tunnel. If tunnels and the uplink share a bridge, it arrives here with
// the lock held that learning needs, and ovs-vswitchd aborts.
func (l link) ownRequests(host *model.Node, prefix netip.Prefix) (rules []flow.Rule) {
	for _, ip := range slices.Compact([]netip.Addr{host.DataIP, host.ManagementIP}) {
		if ip.Is4() && prefix.Contains(ip) {
			m := l.fromUplink(flow.EthTypeARP)
			m.ARPOp, m.ARPSPA = flow.ARPRequest, flow.Host(ip)
			rules = append(rules, flow.Rule{
				Table: flow.TableClassify, Priority: flow.PriorityFallback + 2, Match: m,
				Actions: []flow.Action{handlers.Load(handlers.RegExternal, l.key)}, Goto: flow.TableGwTTL,
			})
		}
	}
	return rules
}

// length sends packets that exceed the MTU of the external network to the controller.
func (l link) length(table handlers.RoutingTable) []flow.Rule {
	rules := []flow.Rule{{Table: flow.TableGwLeave, Goto: flow.TableGwNextHop}}
	if !table.Narrows(table.External) {
		return rules
	}
	return append(rules,
		l.checked(flow.Rule{
			Table: flow.TableGwLeave, Priority: flow.PrioritySpecific, Match: l.own(flow.Match{Registers: handlers.RouterFlag(handlers.FlagLengthChecked, false)}),
			Actions: []flow.Action{table.External.CheckLength(handlers.RegRouterFlags)}, Goto: flow.TableGwNextHop,
		}),
		flow.Rule{
			Table: flow.TableGwNextHop, Priority: flow.PriorityException, Match: l.own(flow.Match{Registers: handlers.RouterFlag(handlers.FlagTooLarge, true)}),
			Actions: icmp.KeepSourceMAC(handlers.PuntMTU(l.MAC, handlers.PuntTooLargeOutside, table.External.MTU, 0).Actions()), Goto: flow.TableGwMetered,
		})
}

// notForwarded are the IPv4 destinations that stay on their link, even in a frame for the router's MAC.
var notForwarded = []netip.Prefix{netip.MustParsePrefix("255.255.255.255/32"), netip.MustParsePrefix("224.0.0.0/4")}

func keepOnLink() (rules []flow.Rule) {
	for _, to := range notForwarded {
		rules = append(rules, flow.Rule{Table: flow.TableGwLeave, Priority: flow.PriorityException, Match: flow.Match{EthType: flow.EthTypeIPv4, IPDst: to}})
	}
	return rules
}

// resolution finds the MAC of the next hop. If that is stale or unknown, the agent or the leader asks for it. Meanwhile the
// packet goes to the stale MAC, or else to the upstream router, which may forward it.
func (l link) resolution(f model.Family) []flow.Rule {
	learned := flow.Resubmit{Table: flow.TableGwLearned}
	argument := flow.Move{From: handlers.Field(handlers.RegResolved), To: flow.FieldEthDst, Bits: 1}
	punt := append(handlers.Punt{Router: l.MAC, Reason: handlers.PuntUnresolved}.Actions(), argument)
	if f == model.IPv4 { // an IPv6 next hop is in the address register already
		punt = append(icmp.KeepSourceMAC(punt), flow.Move{From: handlers.Field(handlers.RegNeighbourKey), To: flow.FieldReg11})
	}
	unresolved := append([]flow.Action{l.staleKey(), learned, flow.Clone{flow.Resubmit{Table: flow.TableGwExternal}}}, punt...)
	return []flow.Rule{
		{Table: flow.TableGwNeighbour, Actions: []flow.Action{handlers.Load(handlers.RegResolved, 0), learned}, Goto: flow.TableGwResolved},
		{Table: flow.TableGwResolved, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: flow.Register(handlers.RegResolved, 1)}, Goto: flow.TableGwExternal},
		{Table: flow.TableGwResolved, Priority: flow.PriorityGeneral, Match: l.own(flow.Match{}), Actions: unresolved, Goto: flow.TableGwMetered},
	}
}

// nextHops choose the IPv4 next hop.
func (l link) nextHops(prefix netip.Prefix) []flow.Rule {
	network, unrouted := handlers.Load(handlers.RegExternal, l.key), flow.Register(handlers.RegNextHop, 0)
	rules := []flow.Rule{
		{Table: flow.TableGwNextHop, Priority: flow.PriorityGeneral, Match: l.own(flow.Match{Registers: unrouted}), Actions: l.leaving(), Goto: flow.TableGwExternal},
		{
			Table: flow.TableGwNextHop, Priority: flow.PriorityFallback, Match: l.own(flow.Match{}),
			Actions: l.leaving(network, flow.Move{From: handlers.Field(handlers.RegNextHop), To: handlers.Field(handlers.RegNeighbourKey)}), Goto: flow.TableGwNeighbour,
		},
	}
	if prefix.IsValid() {
		rules = append(rules, flow.Rule{
			Table: flow.TableGwNextHop, Priority: flow.PrioritySpecific, Match: l.own(flow.Match{IPDst: prefix}),
			Actions: l.leaving(network, flow.Move{From: flow.FieldIPDst, To: handlers.Field(handlers.RegNeighbourKey)}), Goto: flow.TableGwNeighbour,
		})
	}
	if l.PeerIP.IsValid() { // its MAC is the packet's already, and is not learned from just any frame
		rules = append(rules, flow.Rule{
			Table: flow.TableGwNeighbour, Priority: flow.PriorityException,
			Match: l.own(flow.Match{Registers: flow.Register(handlers.RegNeighbourKey, handlers.AddressBits(l.PeerIP))}), Goto: flow.TableGwExternal,
		})
	}
	return rules
}

// outputs send a packet to the uplink, or back into the gateway as if it had come from there.
func (l link) outputs() []flow.Rule {
	patch := flow.NamedPort(l.Patch)
	var again []flow.Action
	for register := range handlers.RegExternal {
		again = append(again, handlers.Load(register, 0))
	}
	return []flow.Rule{
		{
			Table: flow.TableGwExternal, Priority: flow.PrioritySpecific, Match: handlers.SubjectOf(l.MAC).Match(flow.Match{}),
			Actions: append(handlers.PushTag(l.ExternalTag), flow.FromNowhere, flow.Output{Port: patch}), // one uplink may carry both sides
		},
		{
			Table: flow.TableGwReenter, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: l.network()},
			Actions: append(append(again, handlers.PushTag(l.ExternalTag)...), flow.ResubmitFrom{Port: patch, Table: flow.TableGwEntry}),
		},
	}
}
