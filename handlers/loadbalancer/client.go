package loadbalancer

import (
	"encoding/binary"
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The client's worker looks up each packet for a VIP in the choice zone, whose mark is the connection's member. It
// chooses one for a new connection, as a gateway does, and sends the packet to the member's worker.

// Priorities in flow.TableForward of br-tun, above that of routing.
const (
	priorityVIP = flow.PriorityException + 1 + iota
	priorityOwnNetwork
	priorityOncePreserved
)

// recallMember reads the member that a connection has.
var recallMember = act.Move(flow.FieldCTMark, reg.Member.Field())

// commitChoice stores it.
func (w worker) commitChoice() flow.CT {
	return flow.CT{Commit: true, Zone: w.zones.choice, MarkFrom: reg.Member.Field()}
}

// clientStages writes the rules of a client's worker that all load balancers of a router share.
func (w worker) clientStages(d rule.Draft) {
	d.In(flow.TableBalanceClient, 0).Do(handlers.ToGateway...)
	d.In(flow.TableBalanceClient, flow.PriorityException).TTL(0).Do(handlers.ToGateway...)
	d.In(flow.TableBalanceClient, flow.PriorityException).TTL(1).Do(handlers.ToGateway...)
	d.In(flow.TableBalance, 0).After(recallMember).Goto(flow.TableBalanceForward)
	d.In(flow.TableGwMember, 0).Goto(flow.TableBalanceCommit)
	d.In(flow.TableBalanceCommit, flow.PrioritySpecific).IP().ToMAC(w.mac).
		After(w.commitChoice()).Goto(flow.TableBalanceForward)
	d.In(flow.TableBalanceForward, 0).Do(handlers.ToGateway...)
	d.In(flow.TableArrival, priorityTranslatedReply).If(reg.Translated).Goto(flow.TableBalanceReply)
	d.In(flow.TableBalanceReply, 0).Goto(flow.TableOutput)
}

// clientNetwork admits the clients in one network, and shows conntrack the replies to them: without those, it
// would find their connections invalid.
func (w worker) clientNetwork(db state.View, d rule.Draft, s handlers.Subnet) {
	d = d.IP().If(tunnelSegment(handlers.TunnelOf(db, s.ID)))
	d.In(flow.TableBalanceClient, flow.PrioritySpecific).If(reg.MemberMTU.Is(uint32(s.MTU))).Tagged(0).ToMAC(w.mac).From(s.Prefix).
		Do(flow.CT{Zone: w.zones.choice, Table: flow.TableBalance})
	d.In(flow.TableBalanceReply, flow.PrioritySpecific).FromMAC(w.mac).After(flow.CT{Zone: w.zones.choice}).Goto(flow.TableOutput)
}

// choosing writes the rules of a client's worker for one load balancer.
func (w worker) choosing(db state.View, d rule.Draft, c choice) {
	served, _ := w.atVIP(db) // the owner on the gateway reports what is lost
	toVIP := d.ToMAC(w.mac).ToIP(w.vip)
	request := toVIP.If(reg.NotForGateway)
	lookUp := []flow.Action{reg.MemberMTU.Is(uint32(w.mtu)).Load(), act.Resubmit(flow.TableBalanceClient)}
	request.In(flow.TableForward, priorityVIP).Do(lookUp...)
	if !w.preservesNew {
		// Clients in the members' network appear as the gateway address, which only the gateway can do for them.
		request.In(flow.TableForward, priorityOwnNetwork).If(w.segment).Do(handlers.ToGateway...)
	}
	if !w.preservesNew && w.preserves {
		// The TCP connections that have a member here keep it.
		request.In(flow.TableForward, priorityOncePreserved).If(w.segment).TCP().Do(lookUp...)
		toVIP.In(flow.TableBalance, flow.PriorityLBInside).If(w.segment).Mark(0).Do(handlers.ToGateway...)
	}
	// A connection is new until its first reply, so only the mark says whether it has a member.
	c.downstream(toVIP.In(flow.TableBalance, flow.PriorityLB).Tracked(flow.CTNew).Mark(0), served)
	c.slots(d)
	w.clientChecks(d, served)
	w.connectionChecks(d, served)
	// A SYN that fails that check has found the entry of an earlier connection from the same port.
	c.choose(d.In(flow.TableFlowMember, priorityReusedPort).If(w.id()).ToMAC(w.mac).Opening(), flow.ProtoTCP)
	w.refused(d)
	d.In(flow.TableArrival, priorityReply).FromMAC(w.mac).FromIP(w.vip).Goto(flow.TableBalanceReply)
}

// toMember narrows d to the packets for the VIP whose connection has a member.
func (w worker) toMember(d rule.Draft, ip netip.Addr) rule.Draft {
	return d.If(memberID(ip)).ToMAC(w.mac).ToIP(w.vip)
}

// availability writes the rule of a client's worker that only a present member has. It remembers the member's clients.
func (w worker) availability(db state.View, d rule.Draft, ip netip.Addr) {
	if w.balanced && w.affinity != 0 && w.uses(db, ip) {
		d.In(flow.TableGwMember, flow.PriorityLB).If(w.id()).If(memberID(ip)).After(w.remember(ip)...).Goto(flow.TableBalanceCommit)
	}
}

// forwarding writes the rules of a table by which the workers of clients send a member's packets to its worker, for a MAC.
func (w worker) forwarding(db state.View, set *rule.Set, table uint8, p *model.Port, mac model.MAC) {
	places := handlers.PlacesOf(db, p)
	to := *p
	to.MAC = mac
	to.AllowedMACs = nil
	for worker, d := range choosingTunnels.ToPort(set, w.choosers(), places) {
		w.toMember(d, p.IP).In(table, flow.PrioritySpecific).
			Do(handlers.RouteToPort(db, w.mac, &to, places, worker)...)
	}
}

// memberMAC is the destination MAC that tells a member's worker which member was chosen. A port may hold several
// virtual addresses, so each of those has a MAC of its own, from its number.
func memberMAC(db state.View, p *model.Port) model.MAC {
	if holder := db.HolderOfAddress(p.NetworkID, p.IP); holder != nil && holder.IP != p.IP {
		return model.MAC(binary.BigEndian.AppendUint32([]byte{0xfe, 0x6c}, handlers.AddressBits(p.IP)))
	}
	return p.MAC
}
