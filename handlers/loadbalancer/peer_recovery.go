package loadbalancer

import (
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// After a migration, a worker may not know a peer's TCP connection. Workers then do what a gateway does for its own clients.
//
// The client's worker sends a segment without a member to all members, as a probe. Their workers translate it without
// a NAT entry, because only one of them is right. The others' resets keep their own addresses, so the client ignores
// them. The right one's reply names it in the source MAC, and the client's worker commits that.

// probing writes the rules by which the workers of clients copy an unknown connection's segments.
func (w worker) probing(db state.View, set *rule.Set) {
	group := flow.Group{ID: model.AskingGroup(w.group), Type: flow.GroupAll}
	for _, ip := range knownMembers(db, w.name) {
		if w.reaches(db, ip) {
			toMember := []flow.Action{memberID(ip).Load(), act.Resubmit(flow.TableBalanceProbe)}
			group.Buckets = append(group.Buckets, flow.Bucket{Actions: toMember})
		}
	}
	choosingTunnels.AddGroup(set, w.choosers(), group)

	request := choosingTunnels.On(set, w.choosers()).If(reg.ToPeersVIP).ToMAC(w.mac).ToIP(w.vip)
	request.In(flow.TableGwMetered, flow.PriorityLB).If(w.id()).Do(flow.Meter{ID: w.meter}, flow.ToGroup{ID: group.ID})
	unknown := request.In(flow.TableBalance, flow.PriorityLB).Mark(0).Midstream().After(w.id().Load())
	for _, x := range w.servedTCP(db) {
		for _, clients := range w.clients {
			unknown.ToPorts(x.ports).From(clients).Goto(flow.TableGwMetered)
		}
	}
}

// servedTCP leaves out the ports that a range of the same load balancer repeats, so that each port has one probeMark.
func (w worker) servedTCP(db state.View) (out []service) {
	served, _ := w.atVIP(db)
	index := indexOf(served)
	for _, x := range served {
		repeats := func(other service) bool { return other != x && other.contains(x) && other.target == x.target }
		if x.protocol == flow.ProtoTCP && !slices.ContainsFunc(index.overlapping(x, nil), repeats) {
			out = append(out, x)
		}
	}
	return out
}

// recovery writes the rules for one member's probes and their replies. own starts those of its workers.
func (w worker) recovery(db state.View, set *rule.Set, own rule.Draft, p *model.Port) {
	if w.allPorts {
		return
	}
	marker := w.recoveryMAC(p.IP)
	w.forwarding(db, set, flow.TableBalanceProbe, p, marker)
	choosingTunnels.On(set, w.choosers()).In(flow.TableArrival, priorityReply).FromMAC(marker).FromIP(w.vip).
		After(act.SetEthSrc(w.mac), memberID(p.IP).Load(), reg.RecoveredForPeer.Load()).Goto(flow.TableBalanceReply)

	own = own.If(w.segment)
	// An existing NAT entry must see these segments. With a gap, Linux may take its data for unacknowledged, and expire it early.
	keepEntry := flow.CT{Zone: w.zones.nat}
	probe := own.In(flow.TableArrival, priorityLookUp).FromMAC(w.mac).ToMAC(marker).ToIP(w.vip).TCP().
		After(keepEntry, act.SetEthDst(handlers.LinkAddress(db, p)), act.SetIPDst(p.IP))
	for _, x := range w.servedTCP(db) {
		mark := w.probeMark(x)
		probe.ToPorts(x.ports).After(setPort(flow.FieldTCPDst, x.target)...).
			After(reg.Arrival.Is(mark).Load(), w.recordArrival()).Goto(flow.TableOutput)

		own.In(flow.TableRouteTracked, flow.PrioritySpecific).If(reg.MemberToPeer).Mark(mark).FromIP(p.IP).Midstream().
			After(keepEntry).After(w.fromVIP(x.atMembers())...).Do(memberID(p.IP).Load(), reg.RecoveredForPeer.Load(), checkSource)
	}
	own.In(flow.TableRouteSource, flow.PrioritySpecific).If(reg.RecoveredForPeer).If(memberID(p.IP)).FromIP(w.vip).Do(act.SetEthSrc(marker))

	unambiguous, _ := w.atMember(db, p)
	for _, x := range unambiguous {
		own.In(flow.TableBalanceCopy, flow.PrioritySpecific).FromIP(p.IP).Midstream().FromPorts(x.ports).
			After(w.fromVIP(x)...).Do(reg.BalancedForPeer.Load(), checkSource)
	}
}

// secondCopiesToPeers is unknownPath for a member that sends to a peer. Its own worker makes the copy from the VIP.
func secondCopiesToPeers(d rule.Draft) {
	for _, s := range notEstablished {
		d.In(flow.TableRouteTracked, flow.PriorityGeneral+1).If(reg.MemberToPeer).Tracked(s).TCP().
			After(act.Clone(act.Resubmit(flow.TableBalanceCopy))).Goto(flow.TableRoute)
	}
}

// fromVIP returns the actions that translate a member's segment without conntrack. x has the member's ports.
func (w worker) fromVIP(x service) []flow.Action {
	return append(setPort(flow.FieldTCPSrc, x.target), act.SetIPSrc(w.vip))
}

// setPort returns the action that writes a port, unless that is 0.
func setPort(field flow.Field, port uint16) []flow.Action {
	if port == 0 {
		return nil
	}
	return []flow.Action{flow.SetUint{Field: field, Value: uint64(port)}}
}

// probeMark is the mark of a probed connection in the arrival zone. It has the end of the VIP and the service's first
// port, because several services may lead to one port of a member.
func (w worker) probeMark(x service) uint32 {
	return markPeerProbed | (handlers.AddressBits(w.vip)<<16|uint32(x.ports.Value))%markPeerProbed
}

// recoveryMAC names a member of the router's load balancers: as the destination of a probe, and as the source of its reply.
func (w worker) recoveryMAC(member netip.Addr) model.MAC {
	h := fnv.New32a()
	h.Write(w.mac[:])
	return model.MAC(binary.BigEndian.AppendUint32([]byte{0xfe, 0x6e}, h.Sum32()^handlers.AddressBits(member)))
}
