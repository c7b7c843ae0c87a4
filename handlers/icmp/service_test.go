package icmp

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const gw1, gw2 model.DPID = 0xa1, 0xa2

// newLab has a router on gw1 with two tunnel networks, a route through vm, and a floating IP for it.
func newLab(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, New())
	port := handlertest.Port(0x11, "net1", vm, "c1")
	port.VMName = "vm"
	l.Put(port, &model.FloatingIP{ID: "f", RouterName: "r1", FloatingIP: addr(floating), FixedIP: port.IP, VMName: &port.VMName})
	l.Edit("r1", func(r *model.Router) {
		r.Internal, r.Routes = []string{"net1", "net2"}, []model.Route{{Destination: netip.MustParsePrefix("10.8.0.0/16"), Nexthop: port.IP}}
	})
	l.DB.SwitchConnected(model.Switch{DPID: gw1}, []model.SwitchPort{{DPID: gw1, Name: "int-to-external", Number: 3}})
	return l
}

func punt(reason handlers.PuntReason) handlers.Punt {
	return handlers.Punt{Router: handlertest.RouterMAC, Reason: reason}
}

func withAddress(reason handlers.PuntReason, ip string) handlers.Punt {
	return handlers.PuntAddress(handlertest.RouterMAC, reason, addr(ip))
}

func withMTU(reason handlers.PuntReason) handlers.Punt {
	return handlers.PuntMTU(handlertest.RouterMAC, reason, 1400, 0)
}

// frameOf returns what the switch sends after the actions of a Punt.
func frameOf(p handlers.Punt, ip []byte) (out desired.Packet) {
	if p.Reason == handlers.PuntUnresolved {
		copy(out.Register[12:], p.Argument[:])
		p.Argument = [4]byte{}
	}
	macs := map[flow.Field]model.MAC{}
	for _, a := range p.Actions() {
		if set, ok := a.(flow.SetMAC); ok {
			macs[set.Field] = set.MAC
		}
	}
	dst, src := macs[flow.FieldEthDst], macs[flow.FieldEthSrc]
	out.Switch, out.Frame = gw1, slices.Concat(dst[:], src[:], []byte{8, 0}, ip)
	return out
}

// responses passes frames through a service, as Run does.
func responses(db *state.DB, sw model.DPID, frames ...desired.Packet) (out []output) {
	s := NewService(db, nil, slog.New(slog.DiscardHandler))
	for _, frame := range frames {
		frame.Switch = sw
		s.HandlePacket(frame)
	}
	for len(s.queue) > 0 {
		out = append(out, s.handle(db.Snapshot().View, <-s.queue, start).Outputs...)
	}
	return out
}

// summary tells the table where each frame enters the gateway, its source MAC, and what it is.
func summary(t *testing.T, outputs []output) string {
	t.Helper()
	var lines []string
	for _, o := range outputs {
		table := o.Actions[len(o.Actions)-1].(flow.Resubmit).Table
		line := fmt.Sprintf("table %d, %s: ", table, model.MAC(o.Frame[6:12]))
		p := gopacket.NewPacket(o.Frame, layers.LayerTypeEthernet, gopacket.Default)
		if arp, ok := p.Layer(layers.LayerTypeARP).(*layers.ARP); ok {
			lines = append(lines, line+fmt.Sprintf("%s asks for %s", address(arp.SourceProtAddress), address(arp.DstProtAddress)))
			continue
		}
		ip := decode(t, o.Frame[14:])
		line += fmt.Sprintf("%s > %s ", ip.SrcIP, ip.DstIP)
		if m, ok := p.Layer(layers.LayerTypeICMPv4).(*layers.ICMPv4); ok {
			line += fmt.Sprintf("ICMP %d/%d %d", m.TypeCode.Type(), m.TypeCode.Code(), m.Seq)
		} else {
			line += fmt.Sprintf("%d bytes at %d", ip.Length, 8*ip.FragOffset)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

type serviceCase struct {
	punt handlers.Punt
	ip   []byte
	want string
}

func serviceCases() map[string]serviceCase {
	const (
		df                = layers.IPv4DontFragment
		snat              = "172.16.0.100"
		inside            = "table 32, fa:00:00:00:00:0a: "
		asVM, asTheRouter = "table 88, fa:16:3e:00:00:11: ", "table 88, EXTERNAL: "
	)
	expired, toInside, toOutside := punt(handlers.PuntExpiredInside), withMTU(handlers.PuntTooLargeInside), withMTU(handlers.PuntTooLargeOutside)
	return map[string]serviceCase{
		"expired":                   {expired, datagram(otherVM, remote, 60, 0), inside + "10.20.0.1 > 10.20.0.21 ICMP 11/0 0"},
		"expired, behind a route":   {expired, datagram("10.8.0.5", remote, 60, 0), inside + "10.10.0.1 > 10.8.0.5 ICMP 11/0 0"},
		"expired, a foreign source": {expired, datagram("192.168.10.31", remote, 60, 0), ""},
		"expired, to SNAT":          {punt(handlers.PuntExpiredOutside), datagram(remote, snat, 60, 0), asTheRouter + "172.16.0.100 > 203.0.113.9 ICMP 11/0 0"},
		"expired, to a floating IP": {punt(handlers.PuntExpiredOutside), datagram(remote, floating, 60, 0), asVM + "172.16.0.150 > 203.0.113.9 ICMP 11/0 0"},
		"DF, between networks":      {toInside, datagram(otherVM, vm, 1401, df), inside + "10.20.0.1 > 10.20.0.21 ICMP 3/4 1400"},
		"DF, from outside":          {toInside, datagram(remote, vm, 1401, df), "table 6, fa:16:3e:00:00:11: 10.10.0.11 > 203.0.113.9 ICMP 3/4 1400"},
		"DF, to outside":            {toOutside, datagram(snat, remote, 1401, df), "table 93, 52:54:00:aa:bb:01: 203.0.113.9 > 172.16.0.100 ICMP 3/4 1400"},
		"DF, and it fits":           {toInside, datagram(remote, vm, 1400, df), ""},
		"fragmented inwards": {
			toInside, datagram(remote, vm, 1500, 0),
			inside + "203.0.113.9 > 10.10.0.11 1396 bytes at 0; " + inside + "203.0.113.9 > 10.10.0.11 124 bytes at 1376",
		},
		"fragmented outwards": {
			toOutside, datagram(floating, remote, 1500, 0),
			asVM + "172.16.0.150 > 203.0.113.9 1396 bytes at 0; " + asVM + "172.16.0.150 > 203.0.113.9 124 bytes at 1376",
		},
		"a fragment waits for the rest": {toInside, first(7), ""},
		"an error for a floating IP": {
			withAddress(handlers.PuntErrorInbound, vm), unreachable(remote, floating, datagram(floating, remote, 40, 0)), inside + "203.0.113.9 > 10.10.0.11 ICMP 3/3 0",
		},
		"an error from its VM": {
			withAddress(handlers.PuntErrorOutbound, floating), unreachable(vm, remote, datagram(remote, vm, 40, 0)), asVM + "172.16.0.150 > 203.0.113.9 ICMP 3/3 0",
		},
		"an unknown host":   {withAddress(handlers.PuntUnresolved, "172.16.0.7"), datagram(floating, remote, 60, 0), "table 94, EXTERNAL: 172.16.0.100 asks for 172.16.0.7"},
		"an unknown reason": {punt(99), datagram(vm, remote, 60, 0), ""},
		"an unknown router": {handlers.Punt{Router: routerB, Reason: handlers.PuntExpiredInside}, datagram(vm, remote, 60, 0), ""},
	}
}

func TestWhatARouterSendsBecauseOfAPacket(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	external := handlers.SiteOf(l.DB.Snapshot().View, "r1").ExternalMAC.String()
	for name, c := range serviceCases() {
		frame := frameOf(c.punt, c.ip)
		if got, want := summary(t, responses(l.DB, gw1, frame)), strings.ReplaceAll(c.want, "EXTERNAL", external); got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
		if got := responses(l.DB, gw2, frame); got != nil {
			t.Errorf("%s: a gateway without the router sends %s", name, summary(t, got))
		}
	}
}

// The client knows the packet by the VIP, and only the way back through the balancer restores that.
func TestAPacketToAMemberIsReportedAsIfByTheMember(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.Put(&model.LoadBalancer{Name: "lb", NetworkID: "net1", VIP: addr("10.10.0.200"), Members: []netip.Addr{addr(vm)}})
	got := summary(t, responses(l.DB, gw1, frameOf(withMTU(handlers.PuntTooLargeInside), datagram(otherVM, vm, 1401, layers.IPv4DontFragment))))
	if want := "table 6, fa:16:3e:00:00:11: 10.10.0.11 > 10.20.0.21 ICMP 3/4 1400"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

type channelSender chan []byte

func (c channelSender) PacketThrough(_ context.Context, _ model.DPID, _ []flow.Action, frame []byte) error {
	c <- frame
	return nil
}

func (c channelSender) PacketFrom(ctx context.Context, sw model.DPID, _ uint32, actions []flow.Action, frame []byte) error {
	return c.PacketThrough(ctx, sw, actions, frame)
}

func TestAFloodNeitherBlocksTheSwitchNorChangesWaitingPackets(t *testing.T) {
	t.Parallel()
	sent, about := make(channelSender, queueLen), datagram(vm, remote, 60, 0)
	s := NewService(newLab(t).DB, sent, slog.New(slog.DiscardHandler))
	for range 2 * queueLen {
		frame := frameOf(punt(handlers.PuntExpiredInside), about)
		s.HandlePacket(frame)
		clear(frame.Frame)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	for range queueLen {
		wantError(t, (<-sent)[14:], gateway, vm, 11, 0, 0, about)
	}
	cancel()
	if err := <-done; err != nil || len(sent) != 0 {
		t.Errorf("Run: %v, and %d more errors than the queue holds", err, len(sent))
	}
}

// Two frames, so that fragments can meet.
func FuzzAnyFramesCauseOnlyWellFormedPackets(f *testing.F) {
	for _, c := range serviceCases() {
		first := frameOf(c.punt, c.ip)
		f.Add(first.Frame, frameOf(c.punt, last(7, 1480, 100)).Frame, binary.BigEndian.Uint32(first.Register[12:]))
	}
	f.Fuzz(func(t *testing.T, a, b []byte, address uint32) {
		before := slices.Concat(a, b)
		var register [16]byte
		binary.BigEndian.PutUint32(register[12:], address)
		for _, o := range responses(newLab(t).DB, gw1,
			desired.Packet{Frame: a, Register: register}, desired.Packet{Frame: b, Register: register}) {
			if bytes.Equal(o.Frame[12:14], []byte{8, 6}) {
				continue
			}
			ip, ok := datagramIn(o.Frame)
			if !ok || !ip.IsChecksumValid() || len(ip) > len(before)+28 {
				t.Errorf("it sends %x", o.Frame)
			}
		}
		if !bytes.Equal(before, slices.Concat(a, b)) {
			t.Error("the service has changed a frame of the switch")
		}
	})
}
