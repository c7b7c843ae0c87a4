package respond

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers/all"
	"kvnet/internal/test/testsample"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
	"kvnet/southbound/packet"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// sender is the MAC of the port, and of the router.
var sender = model.MAC{2, 0, 0, 0, 0, 9}

// packetIn returns the properties of an NXT_PACKET_IN2.
func packetIn(frame, record []byte) (b []byte) {
	// in_port, metadata, reg6 and reg11
	fields := must(hex.DecodeString("8000000400000007" + "800004080000020000000009" + "00010c0412345678" + "00011604ac100007"))
	for typ, value := range [][]byte{0: frame, 6: fields, 7: record} {
		if value != nil {
			b = append(binary.BigEndian.AppendUint32(b, uint32(typ<<16|(4+len(value)))), value...)
			b = append(b, make([]byte, -len(b)&7)...)
		}
	}
	return b
}

func decode(properties []byte) (openflow.PacketIn, error) {
	m := slices.Concat([]byte{wire.Version, wire.TypeExperimenter, 10: 0x23, 0x20, 15: 30}, properties)
	binary.BigEndian.PutUint16(m[2:], uint16(len(m)))
	return wire.DecodePacketIn2(m)
}

type sample struct {
	service  all.AgentService
	packetIn []byte
	actions  string // of the first packet-out
}

// samples have the numbers of tables, registers and reasons as literals, because servers of other releases rely on them.
func samples(t testing.TB) []sample {
	record := func(file string) []byte {
		return must(hex.DecodeString(strings.TrimSpace(string(testsample.Read(t, "../../../handlers/"+file)))))
	}
	udp := func(to model.MAC, address string, src, dst layers.UDPPort, payload []byte) []byte {
		ip := netip.MustParseAddr(address)
		header := packet.IP{Link: packet.Ethernet{Src: sender, Dst: to}, Src: ip, Dst: ip.Next(), Protocol: flow.ProtoUDP, TTL: 9}
		return must(header.Frame(&layers.UDP{SrcPort: src, DstPort: dst}, payload))
	}
	punt := func(reason, mtu byte, address string) []byte {
		frame := udp(model.MAC{6, reason, 0, mtu}, address, 1, 2, make([]byte, 100))
		if netip.MustParseAddr(address).Is4() {
			frame[20] = 0 // it may be fragmented
		}
		return packetIn(frame, record("icmp/testdata/format-1.hex"))
	}
	discover := udp(packet.Broadcast, "0.0.0.0", 68, 67, must(dhcpv4.NewDiscovery(sender[:])).ToBytes())
	inform := udp(packet.Broadcast, "fe80::1", 546, 547, []byte{11, 1, 2, 3})
	const subject = "set_field:0x20000000009->metadata "
	return []sample{
		{all.AgentDHCP, packetIn(discover, record("dhcp/testdata/format-1-ipv4.hex")), "IN_PORT"},
		{all.AgentDHCP, packetIn(inform, record("dhcp/testdata/format-1-ipv6.hex")), "IN_PORT"},
		{all.AgentDHCP, packetIn(discover, []byte{2}), subject + "load:0->NXM_NX_REG4[] set_field:0xac100007->xxreg2 resubmit(,250)"},
		{all.AgentFragments, punt(3, 100, "10.0.0.1"), "load:0x1->NXM_NX_REG0[] load:0x2->NXM_NX_REG4[] resubmit(,32)"},
		{all.AgentFragments, punt(4, 100, "10.0.0.1"), "load:0x2->NXM_NX_REG4[] " + subject + "resubmit(,88)"},
		{all.AgentFragments, punt(3, 100, "fd00::1"), "resubmit(,6)"},
		{all.AgentFragments, punt(4, 100, "fd00::1"), "load:0x12345678->NXM_NX_REG6[] resubmit(,93)"},
		{all.AgentRouting, punt(7, 0, "10.0.0.1"), subject + "resubmit(,94)"},
	}
}

func TestTheAgentFitsTheRulesOfFormat1(t *testing.T) {
	for i, s := range samples(t) {
		r := s.service.New().React(packetOf(must(decode(s.packetIn))), time.Now())
		if len(r.Outputs) == 0 || fmt.Sprint(r.Outputs[0].Actions) != "["+s.actions+"]" {
			t.Errorf("sample %d: got %v, want the actions %s", i, r, s.actions)
		}
	}
	got := fmt.Sprint(all.AgentDHCP.ID, all.AgentRouting.ID, all.AgentFragments.ID, all.AgentLease.Rule())
	if want := "9 10 11 table=21,priority=1,actions=load:0x8->NXM_NX_REG2[]"; got != want {
		t.Errorf("the ids and the lease are %s, want %s", got, want)
	}
}

// Two packets, so that fragments can meet, and a reply its request.
func FuzzNoPacketInEndsAConnection(f *testing.F) {
	ip := netip.MustParseAddr("172.16.0.7")
	reply := packet.ReplyFrame(packet.ARP{SenderMAC: sender, SenderIP: ip, TargetMAC: model.MAC{2, 5: 1}, TargetIP: ip})
	for _, s := range samples(f) {
		f.Add(s.packetIn, s.packetIn)
		f.Add(s.packetIn, packetIn(reply, nil))
	}
	packets := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "packets"}, []string{"result"})
	f.Fuzz(func(t *testing.T, first, second []byte) {
		for _, s := range []all.AgentService{all.AgentDHCP, all.AgentRouting} {
			c := connection{bridge: model.BridgeGateway, send: func(openflow.Message) error { return nil }, packets: packets, responder: s.New()}
			for _, properties := range [][]byte{first, second} {
				in, undecodable := decode(properties)
				if undecodable != nil {
					continue
				}
				if err := c.packet(in); err != nil {
					t.Errorf("%s: %v", s.Name, err)
				}
			}
		}
	})
}

func TestOnlyRecentDropsOfOversizedPacketsAreReported(t *testing.T) {
	d := &dropReport{total: prometheus.NewCounter(prometheus.CounterOpts{Name: "drops"}), last: map[uint32]time.Time{}}
	const quiet, busy = flow.MeterIDAgentFragments + 1, flow.MeterIDAgentFragments + 2
	read := d.reader()
	read([]wire.MeterDrops{{ID: quiet, Packets: 5}}, true)
	read([]wire.MeterDrops{{ID: quiet, Packets: 5}, {ID: busy, Packets: 1}, {ID: flow.MeterIDErrors, Packets: 9}}, true)
	if got := d.problems(time.Now()); len(got) != 1 || !strings.HasPrefix(got[0], fmt.Sprint("fragment meter ", busy)) {
		t.Errorf("the problems are %q", got)
	}
	if got := d.problems(time.Now().Add(2 * reportFor)); len(got) != 0 {
		t.Errorf("much later they are %q", got)
	}
}
