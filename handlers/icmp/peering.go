package icmp

import (
	"encoding/binary"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// A worker's br-tun punts what exceeds the MTU of a peer's network. The punt has all that the response needs.

// TooLargeForPeer returns the actions of that punt. They keep the sender's MAC and segment in the address register.
func TooLargeForPeer(router model.MAC, mtu uint16) []flow.Action {
	keepSegment := act.Move(reg.Segment.Field(), flow.FieldReg10)
	return KeepSourceMAC(append([]flow.Action{keepSegment}, handlers.PuntMTU(router, handlers.PuntTooLargeForPeer, mtu, 0).Actions()...))
}

// keptSegment reads the segment that TooLargeForPeer has kept.
func keptSegment(register [16]byte) reg.Value {
	return reg.Segment.Is(binary.BigEndian.Uint32(register[8:]))
}

// PeeringMeters send those punts of a router to the worker's agent or the leader, at the rates of a gateway.
func PeeringMeters(workers rule.Draft, router model.MAC, zone uint16) {
	toLeader := workers.In(flow.TableMetered, priorityMeters).IP().FromMAC(router).If(reg.PuntPeered.Only())
	toLeader.Do(routerMeter(flow.MeterIDFragments, zone), act.ToLeader)
	unread := record{ExternalMAC: router} // the agent needs a valid record, but none of its fields
	fragmentsToAgent(workers, offload.WhileLeased(toLeader), zone, unread)
}

// tooLargeForPeer fragments a packet, or tells its sender the MTU. The error comes from the receiver, so it needs no state.
func (f *forwarder) tooLargeForPeer(p punted, now time.Time) (out []output) {
	mtu, _ := p.MTU()
	sender := model.MAC(p.register[:])
	segment := keptSegment(p.register).Load()
	switch {
	case p.ip.mayFragment():
		pieces := fragment(f.partial.add(p.Router, header.IPv4(p.ip), mtu, now), mtu)
		resume := []flow.Action{segment, reg.FitsPeer.Load(), act.Resubmit(flow.TableRouteDestination)}
		out = frames(packet.Ethernet{Src: sender, Dst: p.Router}, resume, pieces...)
	case len(p.ip) > int(mtu):
		_, receiver := p.ip.ends()
		// The error skips flow.TableArrival, which would record that a balanced connection now arrives directly.
		deliver := []flow.Action{segment, act.Resubmit(flow.TableOutput)}
		out = frames(packet.Ethernet{Src: p.Router, Dst: sender}, deliver, p.ip.tooBig(receiver, mtu))
	}
	for i := range out {
		out[i].InPort = flow.Local.Number // see handlers.AsController
	}
	return out
}
