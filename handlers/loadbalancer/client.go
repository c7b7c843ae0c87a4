package loadbalancer

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The client's worker looks up each packet for a VIP in the choice zone, whose mark is the connection's member. It
// chooses one for a new connection, as a gateway does, and sends the packet to the member's worker.

// Priorities in flow.TableForward of br-tun, above that of routing.
const (
	priorityVIP        = flow.PriorityException + 1
	priorityOwnNetwork = flow.PriorityException + 2
)

// recalled reads the member that a connection has.
var recalled = flow.Move{From: flow.FieldCTMark, To: memberRegister}

// clientStages are the rules of a client's worker that all load balancers of a router share.
func (w worker) clientStages() []flow.Rule {
	record := flow.CT{Commit: true, Zone: w.zones.choice, MarkFrom: memberRegister}
	rules := []flow.Rule{
		{Table: flow.TableBalanceClient, Actions: handlers.ToGateway},
		{Table: flow.TableBalance, Actions: []flow.Action{recalled}, Goto: flow.TableBalanceForward},
		{Table: flow.TableGwMember, Goto: flow.TableBalanceCommit},
		then(w.rule(flow.TableBalanceCommit, flow.PrioritySpecific, flow.Match{EthDst: w.mac}, record), flow.TableBalanceForward),
		{Table: flow.TableBalanceForward, Actions: handlers.ToGateway},
		{Table: flow.TableArrival, Priority: priorityTranslatedReply, Match: flow.Match{Registers: flow.Register(handlers.RegTranslated, 1)}, Goto: flow.TableBalanceReply},
		{Table: flow.TableBalanceReply, Goto: flow.TableOutput},
	}
	for _, m := range handlers.Expired(flow.Match{}) {
		rules = append(rules, w.rule(flow.TableBalanceClient, flow.PriorityException, m, handlers.ToGateway...))
	}
	return rules
}

// clientNetwork admits the clients in one network, and shows conntrack the replies to them: without those, it
// would find their connections invalid.
func (w worker) clientNetwork(db state.View, s handlers.Subnet) []flow.Rule {
	segment := handlers.TunnelSegment(handlers.TunnelOf(db, s.ID).Segment).Exactly()
	request := flow.Match{Registers: segment.And(handlers.RegMemberMTU, uint32(s.MTU), allBits), VLAN: flow.NoVLAN, EthDst: w.mac, IPSrc: s.Prefix}
	return []flow.Rule{
		w.rule(flow.TableBalanceClient, flow.PrioritySpecific, request, flow.CT{Zone: w.zones.choice, Table: flow.TableBalance}),
		then(w.rule(flow.TableBalanceReply, flow.PrioritySpecific, flow.Match{Registers: segment, EthSrc: w.mac}, flow.CT{Zone: w.zones.choice}), flow.TableOutput),
	}
}

// choosing are the rules of a client's worker for one load balancer.
func (w worker) choosing(db state.View, c choice) []flow.Rule {
	served, _ := w.atVIP(db) // the owner on the gateway reports what is lost
	request := flow.Match{Registers: flow.Registers{}.And(handlers.RegCentral, 0, 1), EthDst: w.mac, IPDst: flow.Host(w.vip)}
	rules := slices.Concat(c.begin(w.vip, served), c.slots(), w.clientChecks(served), []flow.Rule{
		w.rule(flow.TableForward, priorityVIP, request, handlers.Load(handlers.RegMemberMTU, uint32(w.mtu)), flow.Resubmit{Table: flow.TableBalanceClient}),
		then(w.rule(flow.TableArrival, priorityReply, flow.Match{EthSrc: w.mac, IPSrc: flow.Host(w.vip)}), flow.TableBalanceReply),
		w.refused(),
	})
	if w.preserves {
		return rules
	}
	// Clients in the members' network appear as the gateway address, which only the gateway can do for them.
	request.Registers = request.Registers.And(handlers.RegSegment, uint32(w.segment), allBits)
	return append(rules, w.rule(flow.TableForward, priorityOwnNetwork, request, handlers.ToGateway...))
}

// toMemberOf matches the packets for the VIP whose connection has a member.
func (w worker) toMemberOf(ip netip.Addr) flow.Match {
	return flow.Match{Registers: flow.Register(handlers.RegMember, handlers.AddressBits(ip)), EthDst: w.mac, IPDst: flow.Host(w.vip)}
}

// availability are the rules of a client's worker that only a present member has. They remember its clients,
// or refuse them if it is DOWN or its VM is gone.
func (w worker) availability(db state.View, ip netip.Addr) (rules []flow.Rule) {
	switch {
	case !w.balanced, AwaitsCheck(db, w.name, ip):
	case w.leavesOut(db, ip), portOf(db, w.network, ip) == nil:
		served, _ := w.atVIP(db)
		actions, next := w.refuse()
		for _, x := range served {
			if x.protocol == flow.ProtoTCP {
				m := w.toMemberOf(ip)
				m.IPProto, m.TPDst, m.TCPFlags = flow.ProtoTCP, x.ports, flow.Masked16{Mask: flow.TCPRst}
				rules = append(rules, then(w.rule(flow.TableBalanceForward, flow.PriorityException, m, actions...), next))
			}
		}
	case w.affinity != 0 && w.reaches(db, ip):
		chosen := flow.Match{Registers: w.speaksFor().And(handlers.RegMember, handlers.AddressBits(ip), allBits)}
		rules = append(rules, then(w.rule(flow.TableGwMember, flow.PriorityLB, chosen, w.remember(ip)...), flow.TableBalanceCommit))
	}
	return rules
}

// forwarding are the rules by which the workers of clients send a member's packets to its worker.
func (w worker) forwarding(db state.View, p *model.Port) []flow.Rule {
	to, places := *p, handlers.PlacesOf(db, p)
	to.MAC = memberMAC(db, p)
	to.AllowedMACs = nil
	r := w.rule(flow.TableBalanceForward, flow.PrioritySpecific, w.toMemberOf(p.IP))
	return choosingTunnels.AppendToPort(nil, db, w.choosers(), r, places, func(worker string) []flow.Action {
		return handlers.RouteToPort(db, w.mac, &to, places, worker)
	})
}

// memberMAC is the destination MAC that tells a member's worker which member was chosen. A port may hold several
// virtual addresses, so each of those has a MAC of its own, from its number.
func memberMAC(db state.View, p *model.Port) model.MAC {
	if holder := db.HolderOfAddress(p.NetworkID, p.IP); holder != nil && holder.IP != p.IP {
		return model.MAC(binary.BigEndian.AppendUint32([]byte{0xfe, 0x6c}, handlers.AddressBits(p.IP)))
	}
	return p.MAC
}
