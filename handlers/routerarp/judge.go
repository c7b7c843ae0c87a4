package routerarp

import (
	"context"
	"time"

	"kvnet/model"
	"kvnet/southbound/packet"
)

// judge looks at an ARP packet. Only an answer that was asked for counts, so that
// nobody takes the upstream router's place by speaking unasked (row A-2 of
// docs/develop/onos-differences.md); what is said unasked makes the prober ask (row A-4).
func (w *work) judge(pk packetIn) {
	if pk.arp.Op == packet.ARPReply && pk.arp.TargetIP.IsUnspecified() {
		w.probeReply(pk)
		return
	}
	mac := pk.arp.SenderMAC
	if mac.IsZero() || mac[0]&1 != 0 {
		return
	}
	now := time.Now()
	for p := range w.byPeer[peerKey{pk.sw, pk.arp.SenderIP}] {
		if p.learning || !w.cameBy(pk, p.target.port, p.target.vlan) {
			continue
		}
		if pk.arp.Op == packet.ARPReply && pk.arp.TargetIP == p.target.snat {
			w.answer(p, mac, now)
		} else if pk.arp.Gratuitous() || pk.arp.Op == packet.ARPRequest {
			w.hint(p, mac, now)
		}
	}
}

// cameBy reports whether a packet has entered by a port and with a tag.
func (w *work) cameBy(pk packetIn, port string, vlan uint16) bool {
	p := w.snap.SwitchPort(pk.sw, port)
	return p != nil && p.Number == pk.inPort && pk.arp.VLAN == vlan
}

// answer takes in a reply to the router's address.
func (w *work) answer(p *probe, mac model.MAC, now time.Time) {
	checked := w.checkReply(p, mac, now)
	switch {
	case p.known.IsZero() && p.asked:
		w.learn(p, mac)
	case p.verifying(now):
		p.verifyUntil = time.Time{}
		if mac != p.known {
			w.learn(p, mac)
		}
	case !checked && !p.configured:
		w.hint(p, mac, now)
	}
}

// hint takes in what nobody asked for: the upstream router may have another MAC.
func (w *work) hint(p *probe, mac model.MAC, now time.Time) {
	switch {
	case mac == p.known || p.verifying(now):
	case !p.known.IsZero():
		w.verify(p)
	case p.asked:
		// The upstream router has just come up: don't wait for the next minute.
		w.askSoon(p, now)
	}
}

// learn stores the MAC beside the loop.
func (w *work) learn(p *probe, mac model.MAC) {
	p.learning = true
	router, ip := p.router, p.target.ip
	w.storing.Go(func() {
		select {
		case w.slots <- struct{}{}:
		case <-w.ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(w.ctx, learnTimeout)
		err := w.config.Learner.Learned(ctx, router, ip, mac)
		cancel()
		<-w.slots
		select {
		case w.results <- result{p, mac, err}:
		case <-w.ctx.Done():
		}
	})
}

// learned takes in how the storing went. If it went well, the state says so.
func (w *work) learned(r result) {
	p := r.probe
	p.learning = false
	if r.err == nil {
		w.log.Info("learned the MAC of an upstream router", "router", p.router, "peer", p.target.ip, "mac", r.mac)
		return
	}
	w.log.Warn("cannot store the MAC of an upstream router", "router", p.router, "peer", p.target.ip, "mac", r.mac, "error", r.err)
	if !p.ended && p.ready {
		w.plan(p, time.Now().Add(learnAgain))
	}
}
