package icmp

import (
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

type output = offload.Output

// punted is a packet that a router has sent to the leader or the agent.
type punted struct {
	handlers.Punt
	sw model.DPID
	ip ipPacket
	// nextHop is set for handlers.PuntUnresolved.
	nextHop netip.Addr
	// register is desired.Packet.Register.
	register [16]byte

	// The leader takes the rest from the state, and the agent from the rules.
	record
	// sourceMAC is what the packet leaves with, and receiverMAC what an error from its internal receiver comes from.
	sourceMAC, receiverMAC model.MAC
}

// puntedIn reads a packet, and refers to its frame. Anybody may send anything, so ok may be false.
func puntedIn(in desired.Packet) (p punted, ok bool) {
	punt, ok := handlers.ParsePunt(in.Frame)
	if !ok {
		return p, false
	}
	ip, ok := packetIn(in.Frame)
	if !ok {
		return p, false
	}
	return punted{Punt: punt, sw: in.Switch, ip: ip, nextHop: in.Address(ip.family()), register: in.Register}, true
}

// needsMTUError reports whether the packet exceeds an MTU, and must not be fragmented.
func (p punted) needsMTUError() bool {
	mtu, _ := p.MTU()
	return (p.Reason == handlers.PuntTooLargeInside || p.Reason == handlers.PuntTooLargeOutside) && !p.ip.mayFragment() && len(p.ip) > int(mtu)
}

// forwarder does for one bridge what needs no state. The leader and the agent both use it. Its zero value is ready.
type forwarder struct {
	partial  reassembly
	resolver resolver
}

// forward returns what a router sends because of a packet. ok is false if its reason is not one of the forwarder's.
func (f *forwarder) forward(p punted, now time.Time) (r offload.Reaction, ok bool) {
	isIPv4 := p.ip.family() == model.IPv4
	switch {
	case p.Reason == handlers.PuntUnresolved:
		r = f.resolver.resolve(p, now)
	case p.Reason == handlers.PuntTooLargeInside, p.Reason == handlers.PuntTooLargeOutside:
		r.Outputs = f.tooLarge(p, now)
	case p.Reason == handlers.PuntTooLargeForPeer:
		r.Outputs = f.tooLargeForPeer(p, now)
	case p.Reason == handlers.PuntErrorInbound && isIPv4:
		r.Outputs = inward(p, translateInbound(header.IPv4(p.ip), p.Address()))
	case p.Reason == handlers.PuntErrorOutbound && isIPv4:
		r.Outputs = outward(p, p.sourceMAC, translateOutbound(header.IPv4(p.ip), p.Address()))
	default:
		return r, false
	}
	r.Result = offload.Handled
	return r, true
}

// tick forgets what has expired, and returns the requests that are due.
func (f *forwarder) tick(now time.Time) []output {
	f.partial.expire(now)
	return f.resolver.tick(now)
}

// idle reports whether f needs no more ticks.
func (f *forwarder) idle() bool { return len(f.partial.routers) == 0 && len(f.resolver.hops) == 0 }

// tooLarge fragments a packet, or tells its sender the MTU if it must not be.
func (f *forwarder) tooLarge(p punted, now time.Time) []output {
	mtu, _ := p.MTU()
	switch {
	case p.needsMTUError():
		return mtuErrorFromReceiver(p)
	case !p.ip.mayFragment():
		return nil
	case p.Reason == handlers.PuntTooLargeOutside:
		return outward(p, p.sourceMAC, fragment(header.IPv4(p.ip), mtu)...)
	}
	return inward(p, fragment(f.partial.add(p.Router, header.IPv4(p.ip), mtu, now), mtu)...)
}

// mtuErrorFromReceiver sends the error as if the packet's receiver had. The router has translated the packet
// already, and so translates the error back, whether that was SNAT, a floating IP or a balancer.
func mtuErrorFromReceiver(p punted) []output {
	mtu, tag := p.MTU()
	_, receiver := p.ip.ends()
	message := p.ip.tooBig(receiver, mtu)
	if p.Reason == handlers.PuntTooLargeOutside {
		actions := []flow.Action{reg.External.Is(p.Network).Load(), flow.Resubmit{Table: flow.TableGwReenter}}
		return frames(packet.Ethernet{Src: p.UpstreamMAC, Dst: p.ExternalMAC}, actions, message)
	}
	return frames(packet.Ethernet{Src: p.receiverMAC, Dst: p.Router, VLAN: tag}, []flow.Action{flow.Resubmit{Table: flow.TableGwRoutes}}, message)
}

// inward delivers datagrams into the internal networks of p's router.
func inward[D ~[]byte](p punted, datagrams ...D) []output {
	return frames(packet.Ethernet{Src: p.Router}, []flow.Action{handlers.PastHairpin, handlers.SkipLengthCheck, flow.Resubmit{Table: flow.TableGwDrop}}, datagrams...)
}

// outward sends datagrams into its external network.
func outward[D ~[]byte](p punted, from model.MAC, datagrams ...D) []output {
	actions := append([]flow.Action{handlers.SkipLengthCheck}, handlers.Site{MAC: p.Router}.Leave()...)
	return frames(packet.Ethernet{Src: from, Dst: p.UpstreamMAC}, actions, datagrams...)
}

// frames wraps the datagrams that aren't nil.
func frames[D ~[]byte](link packet.Ethernet, actions []flow.Action, datagrams ...D) (out []output) {
	for _, ip := range datagrams {
		if frame, err := link.WrapIP(ip); ip != nil && err == nil {
			out = append(out, output{Actions: actions, Frame: frame})
		}
	}
	return out
}
