package loadbalancer

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The answers of members. What a member sends to the router first passes the table of members:
// there an answer to a client of the balancer gets back the address that the client has asked,
// and all else stays as it is. Then the router handles it like any other packet.

// tracked is the state of packets that have passed the table of members.
var tracked = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk}

// question is Lb-V: what a member sends to the VIP is not an answer.
func (f front) question() flow.Rule {
	r := f.rule(flow.TableGwMembers, flow.PriorityLBInside, flow.Match{EthDst: f.mac, IPDst: flow.Host(f.vip)})
	r.Goto = flow.TableGwEntry
	return r
}

// answerInside is Lb-A: an answer with the VIP goes to its client behind the router.
func (f front) answerInside() flow.Rule {
	r := f.untagged(flow.PriorityLBAnswer, flow.Match{CTState: tracked, EthDst: f.mac, IPSrc: flow.Host(f.vip)}, f.tag,
		f.fromRouter(handlers.PastHairpin)...)
	r.Goto = flow.TableGwDrop
	return r
}

// returning are Lb-H1 and Lb-H2, for clients in the members' own network. A member would answer
// them directly, past the router, with an address that they have not asked. So they appear to it as
// the gateway address, and its answers come back here.
func (f front) returning() []flow.Rule {
	if !f.family.Has(f.prefix.Addr()) || f.prefix.Bits() == 0 || !f.family.Has(f.gateIP) {
		return nil
	}
	out, _ := flow.CloneOf([]flow.Action{
		handlers.PastHairpin,
		flow.CT{Commit: true, Zone: f.hairpin, Table: flow.TableGwResponse, NAT: flow.NAT{Kind: flow.NATSource, IPMin: f.gateIP, IPMax: f.gateIP}},
	})
	return []flow.Rule{
		f.rule(flow.TableGwDrop, flow.PriorityLBHairpin, flow.Match{Registers: handlers.BeforeHairpin, EthSrc: f.mac, IPSrc: f.prefix, IPDst: f.prefix}, out),
		f.rule(flow.TableGwHairpin, flow.PriorityLB, flow.Match{EthDst: f.mac, IPSrc: f.prefix, IPDst: flow.Host(f.gateIP)},
			flow.CT{Zone: f.hairpin, Table: flow.TableGwMembers, NAT: flow.NAT{Kind: flow.NATKnown}}),
	}
}

// Register 1 holds the group of a balancer once a packet has met Lb-D, Lb-Q or Lb-R1.
var notResumed = flow.Register(handlers.RegBalancer, 0)

// Values of register 1 that are the number of no group.
const (
	toNobody  = 1 // no member can take the packet
	committed = 2 // the packet is an error that has met Lb-E, or may not leave from a forwarded port
)

func (f config) speaks() flow.Action {
	return flow.Load{Field: balancerRegister, Value: uint64(f.group)}
}

func (f config) speaksFor() flow.Registers { return flow.Register(handlers.RegBalancer, f.group) }

// resumed are Lb-R2 to Lb-R4: a member speaks from a port that the balancer serves, in a
// connection that nobody here knows. It is one of its own, or one that the balancer had on another
// gateway. Then it becomes known from the member's side (row L-20 of docs/develop/deviations.md).
func (f front) resumed(db state.View) []flow.Rule {
	rules := []flow.Rule{f.rule(flow.TableGwResumed, flow.PriorityLB, flow.Match{Registers: f.speaksFor(), IPProto: flow.ProtoTCP, TCPFlags: opening},
		flow.CT{Commit: true, Zone: f.zone}, flow.Resubmit{Table: flow.TableGwEntry})}
	for _, s := range f.sources() {
		if f.family.Has(f.gateIP) {
			// The client is in the members' network, and only it knows who it is. The asker (package
			// asker) asks the VMs there in the name of the VIP.
			ask := s.rule(flow.PriorityLBAnswer, flow.Host(f.gateIP), flow.SetMAC{Field: flow.FieldEthSrc, MAC: f.mac}, flow.SetIP{Field: flow.FieldIPSrc, IP: f.vip})
			if s.port != 0 {
				ask.Actions = append(ask.Actions, flow.SetUint{Field: flow.FieldTCPSrc, Value: uint64(s.port)})
			}
			ask.Goto = flow.TableGwMetered
			rules = append(rules, ask)
		}
		for _, p := range insides.Of(db, f.router).prefixes {
			rules = append(rules, s.rule(flow.PriorityLB, p, s.as(f.vip)))
		}
	}
	if f.family.Has(f.gateIP) {
		rules = append(rules, f.rule(flow.TableGwMetered, flow.PriorityLBAnswer, flow.Match{EthSrc: f.mac, IPDst: flow.Host(f.gateIP)},
			flow.Meter{ID: f.meter}, handlers.HeadersToController))
	}
	return rules
}

// source is how a member's packets get the port that clients know.
type source struct {
	front
	from, port uint16 // the ports of the member and of the balancer; 0: all that are the same
}

// sources are those for TCP.
func (f front) sources() []source {
	all := []source{{front: f}}
	for _, x := range f.served {
		s := source{f, x.target, x.ports.Value}
		// If two ports lead to one of the members, Lb-R1 drops what comes from there.
		if x.protocol == flow.ProtoTCP && x.target != 0 {
			all = append(all, s)
		}
	}
	return dedup.By(all, func(s source) uint16 { return s.from })
}

// rule is a rule for what a member sends in the middle of a connection that it goes on with.
func (s source) rule(priority uint16, to netip.Prefix, actions ...flow.Action) flow.Rule {
	m := flow.Match{Registers: s.speaksFor(), IPProto: flow.ProtoTCP, TCPFlags: midway, IPDst: to}
	if s.from != 0 {
		m.TPSrc = flow.ExactPort(s.from)
		priority++
	}
	return s.front.rule(flow.TableGwResumed, priority, m, actions...)
}

// as makes the connection known with an address of the balancer.
func (s source) as(ip netip.Addr) flow.Action {
	return flow.CT{Commit: true, Zone: s.zone, Table: flow.TableGwEntry, NAT: flow.NAT{Kind: flow.NATSource, IPMin: ip, IPMax: ip, PortMin: s.port, PortMax: s.port}}
}
