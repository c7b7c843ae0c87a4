package icmp

import (
	"log/slog"
	"reflect"
	"slices"
	"testing"

	"github.com/gopacket/gopacket/layers"
	"pgregory.net/rapid"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/packet"
)

var sampleRecord = record{ExternalMAC: model.MAC{2, 0, 0, 0, 0, 1}, UpstreamMAC: model.MAC{2, 0, 0, 0, 0, 2}, Network: 0x12345678, ExternalIP: addr("172.16.0.100")}

func TestARecordOfFormat1Opens(t *testing.T) {
	handlertest.WantStoredRecord(t, "testdata/format-1.hex", sampleRecord)
}

func TestAgentAndLeaderSendTheSameFrames(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	db := l.DB.Snapshot().View
	site := handlers.SiteOf(db, "r1")
	data := l.Record("icmp/r1", New())
	vmMAC := db.HolderOfAddress("net1", addr(vm)).MAC
	sourceMACs := map[string]model.MAC{floating: vmMAC, site.SNATIP.String(): site.ExternalMAC}
	rapid.Check(t, func(t *rapid.T) {
		leader := NewService(l.DB, nil, slog.New(slog.DiscardHandler))
		agent := NewAgentResponder()
		for range 20 {
			source := rapid.SampledFrom([]string{floating, site.SNATIP.String()}).Draw(t, "source")
			host := rapid.SampledFrom([]string{"172.16.0.7", "172.16.0.8"}).Draw(t, "host")
			length := rapid.IntRange(1390, 4000).Draw(t, "length")
			flags := rapid.SampledFrom([]layers.IPv4Flag{0, layers.IPv4DontFragment}).Draw(t, "flags")
			leaving := func(p desired.Packet, mac model.MAC) desired.Packet {
				copy(p.Register[:], mac[:])
				return p
			}
			arp := packet.ARP{SenderMAC: model.MAC{2, 7}, SenderIP: addr(host), TargetMAC: site.ExternalMAC, TargetIP: site.SNATIP}
			in := offload.Packet{Packet: rapid.SampledFrom([]desired.Packet{
				frameOf(withMTU(handlers.PuntTooLargeInside), datagram(remote, vm, length, flags)),
				frameOf(withMTU(handlers.PuntTooLargeInside), first(7)),
				frameOf(withMTU(handlers.PuntTooLargeInside), last(7, 1480, 100)),
				leaving(frameOf(withMTU(handlers.PuntTooLargeOutside), datagram(source, remote, length, flags)), sourceMACs[source]),
				frameOf(withAddress(handlers.PuntErrorInbound, vm), unreachable(remote, floating, datagram(source, remote, 40, 0))),
				leaving(frameOf(withAddress(handlers.PuntErrorOutbound, floating), unreachable(vm, remote, datagram(remote, vm, 40, 0))), vmMAC),
				leaving(frameOf(withAddress(handlers.PuntUnresolved, host), datagram(source, host, length, flags)), sourceMACs[source]),
				{Switch: gw1, InPort: 3, Frame: packet.ReplyFrame(arp)},
			}).Draw(t, "packet")}
			in.Registers[reg.External] = NetworkKey(site.Patch, 0)

			var want []output
			leader.HandlePacket(in.Packet)
			select {
			case p := <-leader.queue:
				in.Record = data
				want = leader.handle(db, p, start).Outputs
				if p.Reason == handlers.PuntTooLargeInside && p.needsMTUError() {
					copy(want[0].Frame[6:], site.ExternalMAC[:]) // see FromAgent; the router replaces it
				}
			case r := <-leader.replies:
				want = leader.handleReply(db, r, start)
			}
			if got := agent.React(in, start); got.Result != offload.Handled || !reflect.DeepEqual(got.Outputs, want) {
				t.Fatalf("the agent's reaction is %v, and the leader sends %v", got, want)
			}
		}
	})
}

func TestTheAgentForwardsToTheLeaderWhatItCannotDo(t *testing.T) {
	t.Parallel()
	data := newLab(t).Record("icmp/r1", New())
	large := frameOf(withMTU(handlers.PuntTooLargeInside), datagram(remote, vm, 1500, 0))
	for name, in := range map[string]offload.Packet{
		"a later version":     {Packet: large, Record: slices.Concat([]byte{2}, data[1:])},
		"a later field":       {Packet: large, Record: slices.Concat([]byte{1, data[1] + 1}, data[2:], []byte{23, 1})},
		"a later reason":      {Packet: frameOf(punt(99), datagram(remote, vm, 60, 0)), Record: data},
		"DF between networks": {Packet: frameOf(withMTU(handlers.PuntTooLargeInside), datagram(otherVM, vm, 1401, layers.IPv4DontFragment)), Record: data},
	} {
		if got := NewAgentResponder().React(in, start); !reflect.DeepEqual(got, in.ForwardToLeader(0)) {
			t.Errorf("%s: the packet is %s", name, got.Result)
		}
	}
}
