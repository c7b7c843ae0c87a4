package floatingip

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/icmp"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// A floating IP is translated without state, so its connections survive a gateway's death whatever they are
// doing. Two kinds of packets need more.

// icmpErrors send ICMP errors to the agent or the leader, which translates the quoted packet too (RFC 5508).
func (b binding) icmpErrors() (rules []flow.Rule) {
	punt := func(r flow.Rule, actions []flow.Action) {
		r.Priority++
		r.Actions, r.Goto, r.Match.IPProto = actions, flow.TableGwMetered, flow.ProtoICMP
		for _, t := range handlers.ICMPErrorTypes {
			r.Match.ICMPType = flow.Uint8(t)
			rules = append(rules, r)
		}
	}
	outbound := append([]flow.Action{flow.SetMAC{Field: flow.FieldEthSrc, MAC: b.sourceMAC}},
		icmp.KeepSourceMAC(handlers.PuntAddress(b.MAC, handlers.PuntErrorOutbound, b.floating.FloatingIP).Actions())...)
	punt(b.upstream(), outbound)
	fromAgent := rules[0]
	fromAgent.Priority += 2 // above the rule for fragments too
	fromAgent.Match = icmp.FromAgent(fromAgent.Match)
	punt(b.downstream(), handlers.PuntAddress(b.MAC, handlers.PuntErrorInbound, b.port.IP).Actions())
	return append(rules, fromAgent)
}

// fragments are translated by conntrack first. The userspace datapath corrupts later fragments when a rule
// changes their address. The usual actions follow, and change only what conntrack has left. An entry that
// translates to another address is from an earlier floating IP, and is deleted.
func (b binding) fragments() (rules []flow.Rule) {
	_, zone := model.ZonesOfBalancers(b.Zone)
	id := handlers.AddressBits(b.floating.FloatingIP)
	add := func(r flow.Rule, tag uint16, after flow.Match, nat flow.NAT) {
		actions := r.Actions
		if tag != 0 {
			actions = actions[1:] // the tag is gone by then
		}
		if r.Goto != 0 {
			actions = append(actions[:len(actions):len(actions)], flow.Resubmit{Table: r.Goto})
		}
		after.EthType, after.Registers = flow.EthTypeIPv4, flow.Register(handlers.RegFloatingIP, id)
		r.Match.Fragment = flow.FragmentYes
		right, stale := after, after
		if nat.Kind == flow.NATSource {
			right.IPSrc, stale.CTState.Value = flow.Host(nat.IPMin), flow.CTTrk|flow.CTSNAT
		} else {
			right.IPDst, stale.CTState.Value = flow.Host(nat.IPMin), flow.CTTrk|flow.CTDNAT
		}
		stale.CTState.Mask = stale.CTState.Value | flow.CTInv
		next := func(priority uint16, m flow.Match, actions ...flow.Action) flow.Rule {
			return flow.Rule{Switch: b.Integration, Table: flow.TableGwFragments, Priority: priority, Match: m, Actions: actions}
		}
		// Force turns a response into a request.
		evict := next(flow.PrioritySpecific+1, stale, append([]flow.Action{flow.CT{Commit: true, Force: true, Zone: zone}}, icmp.Evict(b.MAC, zone)...)...)
		evict.Goto = flow.TableGwMetered
		rules = append(rules,
			b.entry(r.Priority+2, r.Match, tag, []flow.Action{
				handlers.Load(handlers.RegFloatingIP, id), flow.SetMAC{Field: flow.FieldEthSrc, MAC: after.EthSrc},
				flow.CT{Commit: true, Zone: zone, Table: flow.TableGwFragments, NAT: nat},
			}),
			next(flow.PriorityException, right, actions...), evict, next(flow.PrioritySpecific, after, actions...))
	}
	add(b.upstream(), b.tag, flow.Match{EthSrc: b.port.MAC}, flow.NAT{Kind: flow.NATSource, IPMin: b.floating.FloatingIP, IPMax: b.floating.FloatingIP})
	add(b.downstream(), b.ExternalTag, flow.Match{EthSrc: b.MAC}, flow.NAT{Kind: flow.NATDestination, IPMin: b.port.IP, IPMax: b.port.IP})
	return rules
}
