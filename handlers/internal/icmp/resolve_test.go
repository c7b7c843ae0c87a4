package icmp

import (
	"log/slog"
	"testing"
	"time"

	"kvnet/handlers"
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
			if got := len(s.waiting.release(db, r, start.Add(c.after))); got != want {
				t.Errorf("%s: a reply releases %d packets, want %d", name, got, want)
			}
		}
	}
}
