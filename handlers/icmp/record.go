package icmp

import (
	"hash/crc32"
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// This file has what the rules and the agent must agree on, and the agent's side of it.

// record is what a forwarder needs to know of a router in one family. It is a released format; see package offload.
type record struct {
	ExternalMAC model.MAC `cbor:"1,keyasint"`
	UpstreamMAC model.MAC `cbor:"2,keyasint"`
	// Network is the NetworkKey of the external network.
	Network uint32 `cbor:"3,keyasint"`
	// ExternalIP is the router's external address, if it has one.
	ExternalIP netip.Addr `cbor:"4,keyasint,omitempty"`
}

// Valid implements offload.Record.
func (r record) Valid() bool { return !r.ExternalMAC.IsZero() }

func recordOf(site handlers.Site) record {
	return record{site.ExternalMAC, site.PeerMAC, NetworkKey(site.Patch, site.ExternalTag), site.SNATIP}
}

// NetworkKey identifies an external network in reg.External, by the gateway's port to its uplink and by its tag.
func NetworkKey(patch string, tag uint16) uint32 {
	return crc32.Update(uint32(tag), crc32.IEEETable, []byte(patch))
}

// StaleKey replaces a NetworkKey for the neighbours whose MAC is still used, but has to be confirmed.
func StaleKey(network uint32) uint32 { return ^network }

// NextHopIs matches the packets for a next hop in the external network with a key.
func NextHopIs(network uint32, ip netip.Addr) flow.Match {
	inNetwork := reg.External.Is(network).Match()
	if ip.Is6() {
		return flow.Match{EthType: flow.EthTypeIPv6, Registers: inNetwork, Address: ip}
	}
	return flow.Match{EthType: flow.EthTypeIPv4, Registers: reg.Neighbour.Is(handlers.AddressBits(ip)).And(inNetwork)}
}

// KeepSourceMAC returns the actions of a punt for an IPv4 packet that is about to leave. They tell the agent its source
// MAC, which may be that of a floating IP.
func KeepSourceMAC(punt []flow.Action) []flow.Action {
	return append([]flow.Action{
		flow.Move{From: flow.FieldEthSrc, FromBit: 16, Bits: 32, To: flow.FieldReg8},
		flow.Move{From: flow.FieldEthSrc, Bits: 16, To: flow.FieldReg9, ToBit: 16},
	}, punt...)
}

// FromAgent narrows d to the "fragmentation needed" that the agent sends as if a VM had. It does not know the VM's MAC,
// so rules that match one need a second one.
func FromAgent(d rule.Draft) rule.Draft {
	const unreachable = 3
	return d.InPort(flow.Controller).ICMPType(unreachable)
}

// NewAgentResponder makes what a node's agent runs in place of a Service.
func NewAgentResponder() offload.Responder { return &agentResponder{} }

type agentResponder struct{ forwarder }

func (a *agentResponder) Tick(now time.Time) offload.Reaction {
	return offload.Reaction{Outputs: a.tick(now)}
}

func (a *agentResponder) React(in offload.Packet, now time.Time) offload.Reaction {
	arrivedFrom := in.Registers[reg.External]
	if len(in.Record) == 0 {
		r, ok := replyIn(in.Packet)
		if !ok {
			return offload.Reaction{Result: offload.Ignored}
		}
		return offload.Reaction{Result: offload.Handled, Outputs: a.resolver.learn(arrivedFrom, r, now)}
	}
	router, ok := offload.Decode[record](in.Record)
	if !ok {
		return in.ForwardToLeader(0)
	}
	p, ok := puntedIn(in.Packet)
	if !ok {
		return offload.Reaction{Result: offload.Ignored}
	}
	// Between internal networks, only the state says which address the error must come from.
	if p.Reason == handlers.PuntTooLargeInside && p.needsMTUError() && arrivedFrom == 0 {
		return in.ForwardToLeader(0)
	}
	p.record = router
	p.receiverMAC = router.ExternalMAC // see FromAgent
	p.sourceMAC = router.ExternalMAC
	if p.ip.family() == model.IPv4 {
		p.sourceMAC = model.MAC(in.Register[:]) // see KeepSourceMAC
	}
	if r, ok := a.forward(p, now); ok {
		return r
	}
	return in.ForwardToLeader(0)
}
