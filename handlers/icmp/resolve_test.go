package icmp

import (
	"log/slog"
	"testing"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/packet"
)

func TestPacketsWaitForTheReplyOfTheirNextHop(t *testing.T) {
	t.Parallel()
	const nextHop, uplink = "172.16.0.7", 3
	l := newLab(t)
	db := l.DB.Snapshot().View
	site := handlers.SiteOf(db, "r1")
	for name, c := range map[string]struct {
		sent, want int
		stale      byte
		after      time.Duration
		change     func(*reply)
	}{
		"two packets":        {sent: 2, want: 2},
		"a flood":            {sent: 500, want: maxUnresolved},
		"a stale MAC has it": {sent: 1, stale: 1},
		"a late reply":       {sent: 1, after: unresolvedTimeout + 1},
		"proxy ARP":          {sent: 1, change: func(r *reply) { r.link.Src = site.PeerMAC }},
		"another host":       {sent: 1, change: func(r *reply) { r.ip = r.ip.Next() }},
		"for another MAC":    {sent: 1, change: func(r *reply) { r.link.Dst[5]++ }},
		"another VLAN":       {sent: 1, change: func(r *reply) { r.link.VLAN++ }},
		"another uplink":     {sent: 1, change: func(r *reply) { r.inPort++ }},
		"another gateway":    {sent: 1, change: func(r *reply) { r.sw = gw2 }},
	} {
		s := NewService(l.DB, nil, slog.New(slog.DiscardHandler))
		for range c.sent {
			p := frameOf(withAddress(handlers.PuntUnresolved, nextHop), datagram(floating, nextHop, 60, 0))
			p.Frame[5] = c.stale
			s.HandlePacket(p)
			s.handle(db, <-s.queue, start)
		}
		arp := packet.ARP{SenderMAC: model.MAC{2, 7}, SenderIP: addr(nextHop), TargetMAC: site.ExternalMAC, TargetIP: site.SNATIP}
		s.HandlePacket(desired.Packet{Switch: gw1, InPort: uplink, Frame: packet.ReplyFrame(arp)})
		r := <-s.replies
		if c.change != nil {
			c.change(&r)
		}
		for _, want := range []int{c.want, 0} {
			if got := len(s.handleReply(db, r, start.Add(c.after))); got != want {
				t.Errorf("%s: a reply releases %d packets, want %d", name, got, want)
			}
		}
	}
}

func unresolvedFor(nextHop string) punted {
	return punted{Punt: punt(handlers.PuntUnresolved), record: sampleRecord, ip: ipPacket(datagram(floating, nextHop, 60, 0)), nextHop: addr(nextHop)}
}

func TestADeadNextHopCostsOneRequestASecondAndFewPunts(t *testing.T) {
	t.Parallel()
	const flood = time.Minute
	var f forwarder
	var suppressedUntil time.Duration
	var requests, punts int
	for at := time.Duration(0); at < 2*flood; at += 2 * time.Millisecond {
		var r offload.Reaction
		if at < flood && at >= suppressedUntil {
			r, _ = f.forward(unresolvedFor("172.16.0.7"), start.Add(at))
			punts++
		}
		for _, rule := range r.Rules {
			suppressedUntil = at + time.Duration(rule.Timeout)*time.Second
		}
		requests += len(r.Outputs)
		if at%tickInterval == 0 {
			requests += len(f.tick(start.Add(at)))
		}
	}
	if requests < 60 || requests > 62 || punts != 6*suppressAfter || !f.idle() {
		t.Errorf("a minute's flood has caused %d requests and %d punts; forgotten: %t", requests, punts, f.idle())
	}
}

func TestARequestIsRepeatedWhileItsOnlyPacketWaits(t *testing.T) {
	t.Parallel()
	var r resolver
	requests := len(r.resolve(unresolvedFor("172.16.0.7"), start).Outputs)
	for at := tickInterval; at < time.Minute; at += tickInterval {
		requests += len(r.tick(start.Add(at)))
	}
	if requests != 3 || len(r.hops) > 0 {
		t.Errorf("got %d requests, want 3; %d next hops are left", requests, len(r.hops))
	}
}

func TestPacketsThatFollowAReplyAreSentAtOnce(t *testing.T) {
	t.Parallel()
	var r resolver
	p := unresolvedFor("172.16.0.7")
	host := model.MAC{2, 7}
	r.resolve(p, start)
	r.learn(p.Network, reply{link: packet.Ethernet{Src: host, Dst: p.ExternalMAC}, ip: p.nextHop}, start)
	expect := func(after time.Duration, to model.MAC) {
		t.Helper()
		if out := r.resolve(p, start.Add(after)).Outputs; len(out) != 1 || model.MAC(out[0].Frame) != to {
			t.Errorf("%s after the reply it sends %v, want one frame to %s", after, out, to)
		}
	}
	expect(cacheLag-1, host)
	expect(cacheLag, packet.Broadcast)
}
