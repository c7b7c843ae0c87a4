package routerarp

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/southbound/packet"
)

// In a round, all gateways send an upstream router an ARP probe (RFC 5227). It has no sender address and comes
// from the gateway's own MAC, so it diverts no traffic.
const (
	// roundsToDecide is how many rounds in a row must end alike to count. Until then they follow without a pause.
	roundsToDecide = 4
	replyWait      = 250 * time.Millisecond
	// longestRound bounds how long a round waits for a slow switch.
	longestRound = time.Second

	roundInterval = time.Second
	// loneInterval applies with one gateway, when no router can move.
	loneInterval = 5 * time.Second
	// outageInterval applies while no gateway gets a reply. A host that is starting may take a probe
	// for its address as an address conflict.
	outageInterval = 30 * time.Second
)

// outcome is the result of a round for one gateway.
type outcome uint8

const (
	unknown outcome = iota // no probe was sent, or its reply could have been lost on the way to this server
	replied
	missed
)

// reachability is what probes have shown of a path.
type reachability struct {
	// responder is the MAC that replied last, and gets the next probe. Zero: that is broadcast.
	responder model.MAC
	// probed and looped say what this round has sent: a probe, and a frame that the switch returns.
	probed, looped bool
	gotReply       bool // since the last round ended, however late
	hasMissed      bool // in any round

	last   outcome
	streak int // of rounds that ended like the last
}

func (r *reachability) is(o outcome) bool { return r.last == o && r.streak >= roundsToDecide }

// roundBy has a round start by a time, unless one is running.
func (w *work) roundBy(h *nextHop, at time.Time) {
	if h.began.IsZero() {
		w.due.planBy(&h.round, at)
	}
}

func (w *work) advanceRound(h *nextHop) {
	now := time.Now()
	awaited := func(p *path) bool { return p.probed && p.looped && w.outcome(p) == unknown }
	switch {
	case h.began.IsZero():
		w.startRound(h, now)
	case now.Sub(h.began) < longestRound && slices.ContainsFunc(h.paths, awaited):
	default:
		w.endRound(h)
		return
	}
	w.due.plan(&h.round, now.Add(replyWait))
}

// inUse reports whether kvnet's rules carry a router's traffic to the upstream router.
func (h *nextHop) inUse() bool {
	return slices.ContainsFunc(h.paths, func(p *path) bool { return p.live && len(h.routers[p.gateway]) > 0 })
}

func (w *work) startRound(h *nextHop, now time.Time) {
	ctx, cancel := context.WithTimeout(w.ctx, sendTimeout)
	defer cancel()
	h.began, h.dropped = now, w.dropped.Load()
	inUse := h.inUse()
	for _, p := range h.paths {
		// What cannot be sent leaves the outcome unknown.
		p.probed = inUse && p.live
		for _, frame := range p.probes() {
			p.probed = p.probed && w.config.Sender.PacketOut(ctx, p.sw, p.port, packet.Tagged(frame, p.vlan)) == nil
		}
		p.looped = p.last != replied && w.config.Tables.PacketIntoTables(ctx, p.sw, p.loopFrame()) == nil
	}
}

func (p *path) probes() [][]byte {
	if p.hop.ip.Is6() {
		return p.solicitations()
	}
	return [][]byte{packet.ProbeFrame(p.mac, cmp.Or(p.responder, packet.Broadcast), p.hop.ip)}
}

func (p *path) returnPath() returnPath { return returnPath{p.sw, model.FamilyOf(p.hop.ip)} }

// loopFrame looks like the reply to a gateway's probe. If it comes back, so would a real one.
func (p *path) loopFrame() []byte {
	if p.hop.ip.Is6() {
		return packet.AdvertisementFrame(packet.Ethernet{Dst: p.mac}, netip.IPv6Unspecified(), model.WithMAC(model.LinkLocal, p.mac))
	}
	return packet.ReplyFrame(packet.ARP{SenderIP: netip.IPv4Unspecified(), TargetMAC: p.mac, TargetIP: netip.IPv4Unspecified()})
}

// probeReply takes in a reply to any probe of a gateway, or its loopFrame.
func (w *work) probeReply(pk packetIn) {
	w.returned[returnPath{pk.sw, model.FamilyOf(pk.arp.TargetIP)}] = time.Now()
	mac := pk.arp.SenderMAC
	for _, p := range w.paths[peerKey{pk.sw, pk.arp.SenderIP}] {
		if mac.IsZero() || mac.IsMulticast() || !w.cameBy(pk, p.port, p.vlan) {
			continue
		}
		if p.gotReply = true; mac == p.responder {
			continue
		}
		p.responder = mac
		w.checkSoon(p)
		for m := range p.hop.routers[p.gateway] {
			if m.probe != nil && m.probe.known.IsZero() && m.probe.asked {
				w.askSoon(m.probe, time.Now())
			}
		}
	}
}

func (w *work) outcome(p *path) outcome {
	switch {
	case p.probed && p.gotReply:
		return replied
	case p.probed && p.looped && !w.returned[p.returnPath()].Before(p.hop.began) && w.dropped.Load() == p.hop.dropped:
		return missed
	}
	return unknown
}

func (w *work) endRound(h *nextHop) {
	wasOut, settled := h.outage(), true
	for _, p := range h.paths {
		o := w.outcome(p)
		if o != p.last {
			p.last, p.streak = o, 0
		}
		p.streak = min(p.streak+1, roundsToDecide)
		p.hasMissed = p.hasMissed || o == missed
		if o != replied {
			p.responder = model.MAC{}
		}
		if !p.live && !w.returned[p.returnPath()].Before(p.since) {
			p.live, p.streak = true, 0
			w.checkSoon(p)
		}
		p.probed, p.gotReply = false, false
		settled = settled && p.streak == roundsToDecide
	}
	began := h.began
	h.began = time.Time{}
	w.report(h)
	if h.outage() && !wasOut {
		for _, p := range h.paths {
			w.checkSoon(p)
		}
	}
	switch {
	case !settled:
		w.roundBy(h, time.Now())
	case h.outage() && len(h.paths) == 1 && h.paths[0].canAsk(): // the reply to a router ends the pause
	case h.outage() && h.ip.Is4():
		w.roundBy(h, began.Add(outageInterval))
	case len(h.paths) > 1:
		w.roundBy(h, began.Add(roundInterval))
	default:
		w.roundBy(h, began.Add(loneInterval))
	}
}

// canAsk reports whether a router on the path has an address to send requests from.
func (p *path) canAsk() bool {
	for m := range p.hop.routers[p.gateway] {
		if m.probe != nil {
			return true
		}
	}
	return false
}

// outage reports whether all gateways miss the upstream router.
func (h *nextHop) outage() bool {
	return len(h.paths) > 0 && !slices.ContainsFunc(h.paths, func(p *path) bool { return !p.is(missed) })
}

// report publishes which gateways reach the upstream router.
func (w *work) report(h *nextHop) {
	out := model.NextHop{NetworkID: h.network, IP: h.ip}
	answersRequests := false
	for _, p := range h.paths {
		switch {
		case p.is(replied):
			out.Reachable = append(out.Reachable, p.gateway)
		case p.is(missed):
			out.Unreachable = append(out.Unreachable, p.gateway)
		}
		answersRequests = answersRequests || len(h.routers[p.gateway]) > 0 && p.check.unanswered <= quickChecks
	}
	if len(out.Reachable) == 0 && answersRequests { // it may just ignore probes
		out.Unreachable = nil
	}
	w.config.DB.NextHopObserved(out)
}
