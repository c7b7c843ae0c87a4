package liveness

import (
	"context"
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/packet"
)

const (
	// A host on the LAN responds within milliseconds, and the write that allocates the address waits.
	addressProbes  = 2
	addressTimeout = 50 * time.Millisecond
)

// AddressHolder probes an IPv4 address of an external network (RFC 5227), and returns the MAC of the host that has it.
// That is zero if none responds, or if no gateway can probe.
func (p *Prober) AddressHolder(ctx context.Context, network string, ip netip.Addr) model.MAC {
	db := p.config.DB.Snapshot()
	tag, missing := handlers.VLANTag(db.View, network)
	if missing != nil {
		return model.MAC{}
	}
	for _, from := range askers(db, "") {
		q, ok := questionFor(db, from, voice{external: network, ip: ip, mac: packet.Broadcast, tag: tag})
		if !ok || db.Switch(from.GatewayDPID()).Foreign {
			continue
		}
		return p.probeAddress(ctx, db, from, q)
	}
	return model.MAC{}
}

func (p *Prober) probeAddress(ctx context.Context, db state.Snapshot, from *model.Node, q question) model.MAC {
	q.sign.mac = anyMAC
	// Under ONOS's rules, which may still forward, the gateway's MAC must not appear on the wire.
	if !p.loopback(ctx, db, from) {
		return model.MAC{}
	}
	i := newInquiry()
	i.open[q.sign] = q
	p.begin(i)
	defer p.end(i)
	for range addressProbes {
		if !p.send(ctx, func() error { return p.config.Sender.PacketOut(ctx, q.sign.sw, q.ports[0], q.frame) }) || wait(ctx, i.ended, addressTimeout) {
			break
		}
	}
	if len(p.unanswered(i)) > 0 {
		p.loopback(ctx, db, from) // a busy switch delivers the response before that
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for g := range db.Gateways() {
		if handlers.ExternalMAC(db.View, g) == i.responder { // the rule of a deleted object is about to go
			return model.MAC{}
		}
	}
	return i.responder
}

// loopback reports whether a frame that looks like a response comes back from a gateway's rules.
func (p *Prober) loopback(ctx context.Context, db state.Snapshot, gateway *model.Node) bool {
	i, e := newInquiry(), echo(db.View, gateway, p.echoes.Add(1))
	i.echo[e.sign] = struct{}{}
	p.begin(i)
	defer p.end(i)
	return p.send(ctx, func() error { return p.config.Sender.PacketIntoTables(ctx, e.sign.sw, e.frame) }) && wait(ctx, i.works, echoTimeout)
}
