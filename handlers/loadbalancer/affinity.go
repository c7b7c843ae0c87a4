package loadbalancer

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// Every worker gives a client the same slot, but the slot may have got another member since the client's worker
// learned its choice. So that worker tells a migration target what it has learned.

// AffinityTransfer returns the rules that copy a migrating client's session affinity to its target workers. The
// source gets a frame from the leader with each rule, writes the learned member into it, and sends it on.
func AffinityTransfer(db state.View, p *model.Port) (rules []flow.Rule) {
	places := handlers.PlacesOf(db, p)
	bridges := tunnelBridges(db, places)
	if len(bridges) < 2 || len(tunnelBridges(db, places[:1])) == 0 {
		return nil
	}
	t := handlers.TunnelOf(db, p.NetworkID)
	toTargets := t.ToPlaces(db, places[0].Worker, places)
	for _, w := range withAffinity(db, p.NetworkID) {
		for _, ip := range addressesOf(db, p) {
			m := flow.Match{EthSrc: w.mac, EthDst: w.transferMAC(), IPSrc: flow.Host(ip)}
			lookUp := []flow.Action{w.speaks(), flow.Resubmit{Table: flow.TableGwAffinity}, w.moveNumber(memberRegister, flow.FieldIPDst)}
			m.InPort = flow.Controller
			send := w.rule(flow.TableClassify, flow.PriorityException, m, slices.Concat(lookUp, toTargets)...)
			send.Switch, send.Announce = bridges[0], w.transferFrame(ip)

			m.InPort, m.Registers = flow.Port{}, handlers.TunnelSegment(t.Segment).Exactly()
			learn := w.rule(flow.TableArrival, flow.PriorityException, m,
				w.speaks(), w.moveNumber(flow.FieldIPDst, memberRegister), flow.Resubmit{Table: flow.TableGwMember})
			rules = append(rules, send)
			for _, target := range bridges[1:] {
				rules = append(rules, handlers.On(target, learn)...)
			}
		}
	}
	return rules
}

// moveNumber copies a member's number between a register and the last 32 bits of an address.
func (w worker) moveNumber(from, to flow.Field) flow.Move {
	if w.family == model.IPv6 {
		return flow.Move{From: from, To: to, Bits: 32}
	}
	return flow.Move{From: from, To: to}
}

// withAffinity returns the load balancers with session affinity that workers balance for the clients in a network.
func withAffinity(db state.View, network string) (out []worker) {
	for r := range db.RoutersByInternal(network) {
		s, distinct := distinctSubnets.Of(db, r.Name)[network]
		if !distinct {
			continue
		}
		for _, name := range onWorkers.Of(db, r.Name) {
			if w := workers.Of(db, name); w.balanced && w.affinity != 0 && w.mtu == s.MTU && (w.preserves || w.network != network) {
				out = append(out, w)
			}
		}
	}
	return out
}

// transferMAC is the destination of the frames that carry the load balancer's affinity. No VM gets them.
func (w worker) transferMAC() model.MAC {
	return model.MAC(binary.BigEndian.AppendUint32([]byte{0xfe, 0x6d}, w.group))
}

// transferFrame is repeated like a gratuitous ARP, so it also reaches a target that gets its rules later.
func (w worker) transferFrame(client netip.Addr) *flow.Announcement {
	const experimental = 253 // RFC 3692
	header := packet.IP{Link: packet.Ethernet{Src: w.mac, Dst: w.transferMAC()}, Src: client, Dst: w.vip, Protocol: experimental, TTL: 1}
	frame, _ := header.Frame(gopacket.Payload(nil), nil) // it fails only for invalid addresses
	return &flow.Announcement{
		Scope: fmt.Sprintf("affinity of %s to %s", client, w.name), Frame: string(frame), Roams: true,
		Actions: []flow.Action{flow.Resubmit{Table: flow.TableClassify}},
	}
}
