package external

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// neighbours6 is neighbours for IPv6. There is no SNAT whose rules would answer for the router's address, and no
// stored MAC of the upstream router: the switch learns that like any other, but keeps it.
func (l link) neighbours6(_ state.View, table handlers.RoutingTable) []flow.Rule {
	fromOutside := l.Site
	fromOutside.MAC = l.ExternalMAC
	return dedup.By(slices.Concat(l.arrivals6(table.External.Prefix), l.nextHops6(table),
		[]flow.Rule{l.AnswerOutside(l.SNATIP, l.ExternalMAC)}, fromOutside.EchoRules(l.SNATIP), l.EchoRules(l.SNATIP)), flow.Rule.Key)
}

// arrivals6 learn from neighbour discovery.
func (l link) arrivals6(prefix netip.Prefix) []flow.Rule {
	network := handlers.Load(handlers.RegExternal, l.key)
	rules := []flow.Rule{{Table: flow.TableClassify, Priority: flow.PriorityFallback, Match: l.fromUplink(flow.EthTypeIPv6), Actions: []flow.Action{network}, Goto: flow.TableGwTTL}}
	learn := func(priority uint16, from netip.Prefix, stale uint16) {
		solicitation := l.fromUplink(flow.EthTypeIPv6)
		solicitation.IPProto, solicitation.IPTTL = flow.ProtoICMPv6, flow.Uint8(packet.NDHopLimit)
		solicitation.ICMPCode = flow.Uint8(0) // see handlers.ICMPv6
		advertisement := solicitation
		solicitation.ICMPType, solicitation.IPSrc = flow.Uint8(flow.NeighbourSolicitation), from
		advertisement.ICMPType, advertisement.NDTarget = flow.Uint8(flow.NeighbourAdvertisement), from
		add := func(m flow.Match, sender flow.Field) {
			rules = append(rules, flow.Rule{Table: flow.TableClassify, Priority: priority, Match: m, Goto: flow.TableGwTTL, Actions: []flow.Action{
				flow.Move{From: sender, To: flow.FieldAddress},
				l.staleKey(), flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: stale, Cookie: 4<<32 | uint64(l.key), IPv6: true},
				network, flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: reachableTimeout, Cookie: 3<<32 | uint64(l.key), IPv6: true},
			}})
		}
		add(solicitation, flow.FieldIPv6Src)
		add(advertisement, flow.FieldNDTarget)
	}
	learn(flow.PriorityFallback+1, prefix, staleTimeout)
	learn(flow.PriorityFallback+2, flow.Host(l.PeerIP), 0)
	return rules
}

// nextHops6 give a packet the upstream router's MAC, and then choose its next hop.
func (l link) nextHops6(table handlers.RoutingTable) []flow.Rule {
	rule := func(priority uint16, m flow.Match, nextHop ...flow.Action) flow.Rule {
		upstream := []flow.Action{
			flow.SetIP{Field: flow.FieldAddress, IP: l.PeerIP}, l.staleKey(), flow.Resubmit{Table: flow.TableGwLearned}, handlers.Load(handlers.RegExternal, l.key),
		}
		return flow.Rule{Table: flow.TableGwNextHop, Priority: priority, Match: l.own(m), Actions: l.leaving(append(upstream, nextHop...)...), Goto: flow.TableGwNeighbour}
	}
	byDefault := rule(flow.PriorityFallback, flow.Match{})
	byDefault.Announce = &flow.Announcement{ // so that a new gateway knows the MAC before the first packet
		Scope: fmt.Sprintf("next hop of router %s", l.Router), Ports: []flow.Port{flow.NamedPort(l.Patch)},
		Frame: string(packet.Tagged(packet.ResolveFrame(l.ExternalMAC, l.SNATIP, l.PeerIP), l.ExternalTag)),
	}
	rules := []flow.Rule{byDefault, rule(flow.PrioritySpecific, flow.Match{IPDst: table.External.Prefix}, flow.Move{From: flow.FieldIPv6Dst, To: flow.FieldAddress})}
	for _, r := range table.Routes {
		if r.External {
			via := flow.Match{Registers: flow.Register(handlers.RegNextHop, handlers.AddressBits(r.Nexthop))}
			rules = append(rules, rule(flow.PriorityGeneral, via, flow.SetIP{Field: flow.FieldAddress, IP: r.Nexthop}))
		}
	}
	return rules
}
