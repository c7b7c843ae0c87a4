package asker

import (
	"cmp"
	"context"
	"encoding/binary"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"pgregory.net/rapid"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/snat"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

var (
	// outside is the MAC that what comes from outside is sent to.
	outside = model.MAC{0xfe, 0, 0, 0, 0, 2}
	server  = netip.MustParseAddrPort("203.0.113.5:443")
	vms     = []string{"192.168.10.31", "10.10.0.11", "10.10.0.12"}
)

// gateway is the gateway of the router r1 and its VMs.
type gateway struct {
	t     testing.TB
	asker *Asker
	owner string     // the VM that answers; empty: none
	known bool       // conntrack knows the connection
	asked [][]string // VMs, by question
	seqs  []uint32   // of the questions
	port  uint16     // of the owner, if it isn't the one that the far side sees
	reset []netip.AddrPort

	lookups [][]byte // ICMP errors that have not returned yet

	mu     sync.Mutex
	stored []model.OtherPort
	writes int
}

// ports are those that are stored, after so many writes.
func (g *gateway) ports() ([]model.OtherPort, int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stored, g.writes
}

func newGateway(t testing.TB, l *handlertest.Lab) *gateway {
	g := &gateway{t: t}
	g.asker = New(Config{DB: l.DB, Sender: g, Learner: g, Logger: slog.New(slog.DiscardHandler), Metrics: NewMetrics(nil)})
	return g
}

func (g *gateway) PacketThrough(_ context.Context, sw model.DPID, actions []flow.Action, frame []byte) error {
	s, err := parse(frame)
	if s.quoted {
		g.lookups = append(g.lookups, frame)
		return err
	}
	if s.ends && s.next == handlertest.RouterMAC {
		g.reset = append(g.reset, s.to)
		return err
	}
	if err != nil || !s.ours() || sw != 0xa1 {
		g.t.Errorf("sent %x to %s: %v", frame, sw, err)
	}
	if _, ok := actions[0].(flow.CT); ok {
		if g.known {
			s.to = netip.AddrPortFrom(netip.MustParseAddr(g.owner), cmp.Or(g.port, s.to.Port()))
		}
		g.comes(s)
		return nil
	}
	var asked []string
	for _, a := range actions {
		vm := a.(flow.Clone).Actions()[2].(flow.SetIP).IP.String()
		asked = append(asked, vm)
		g.known = g.known || vm == g.owner && (g.port == 0 || g.port == s.to.Port())
	}
	g.asked, g.seqs = append(g.asked, asked), append(g.seqs, s.seq)
	return nil
}

func (g *gateway) OtherPortsChanged(_ context.Context, router string, change func([]model.OtherPort) []model.OtherPort) error {
	if router != "r1" {
		g.t.Errorf("ports of %s are stored", router)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stored, g.writes = change(g.stored), g.writes+1
	return nil
}

// tells brings what the gateway says when a connection with another port begins or ends.
func (g *gateway) tells(o model.OtherPort, ends bool) {
	if ends {
		g.comes(segment{origin: o.VM, next: handlertest.RouterMAC, far: netip.AddrPortFrom(handlertest.SNATIP, o.Port), to: o.Far, ends: true})
		return
	}
	g.returnLookup(o, g.reportSYN(o))
}

// originOf is the address register in which the gateway reports the address and port of a VM.
func originOf(vm netip.AddrPort) (register [16]byte) {
	if vm.IsValid() {
		binary.BigEndian.PutUint16(register[10:], vm.Port())
		copy(register[12:], vm.Addr().AsSlice())
	}
	return register
}

// reportSYN reports the beginning of a remapped connection, and returns the leader's lookup.
func (g *gateway) reportSYN(o model.OtherPort) []byte {
	g.t.Helper()
	g.comes(segment{next: handlertest.RouterMAC, far: netip.AddrPortFrom(o.VM.Addr(), o.Port), to: o.Far})
	synctest.Wait()
	if len(g.lookups) != 1 {
		g.t.Fatalf("%d lookups for %v, want 1", len(g.lookups), o)
	}
	lookup := g.lookups[0]
	g.lookups = nil
	if s, _ := parse(lookup); s.far != netip.AddrPortFrom(handlertest.SNATIP, o.Port) || s.to != o.Far {
		g.t.Errorf("the lookup for %v quotes %s > %s", o, s.far, s.to)
	}
	return lookup
}

func (g *gateway) returnLookup(o model.OtherPort, lookup []byte) {
	g.asker.HandlePacket(desired.Packet{Switch: 0xa1, InPort: 1, Frame: lookup, Register: originOf(o.VM)})
}

// comes brings a segment to the controller.
func (g *gateway) comes(s segment) {
	frame, err := segment{router: s.router, far: s.far, to: s.to, seq: s.seq + 1}.keepalive()
	if err != nil {
		g.t.Fatal(err)
	}
	copy(frame, s.next[:])
	if s.ends {
		frame[14+20+13] |= 4 // RST
	}
	g.asker.HandlePacket(desired.Packet{Switch: 0xa1, InPort: 1, Frame: frame, Register: originOf(s.origin)})
}

// fromFar brings a segment of the far side to the SNAT address.
func (g *gateway) fromFar(port uint16, seq uint32) {
	g.comes(segment{router: handlertest.RouterMAC, next: outside, far: server, to: netip.AddrPortFrom(handlertest.SNATIP, port), seq: seq})
}

func (g *gateway) expect(what string, asked ...[]string) {
	g.t.Helper()
	synctest.Wait()
	if !slices.EqualFunc(g.asked, asked, slices.Equal) {
		g.t.Errorf("%s: asked %v, want %v", what, g.asked, asked)
	}
	g.asked = nil
}

func (g *gateway) count(result string) int {
	return int(testutil.ToFloat64(g.asker.config.Metrics.WithLabelValues(result)))
}

// during runs an Asker, with a clock that only waits move.
func during(t *testing.T, f func(g *gateway)) {
	t.Helper()
	duringIn(t, handlertest.NewCloud(t, snat.New()), f)
}

func duringIn(t *testing.T, l *handlertest.Lab, f func(g *gateway)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		g := newGateway(t, l)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- g.asker.Run(ctx) }()
		synctest.Wait()
		f(g)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestAllVMsAreAskedAndLaterTheOwnerOfBeforeFirst(t *testing.T) {
	during(t, func(g *gateway) {
		g.owner = "10.10.0.12"
		g.fromFar(5000, 1)
		time.Sleep(time.Minute)
		g.expect("nobody is known", vms)
		g.known = false
		g.fromFar(5001, 1)
		time.Sleep(time.Minute)
		g.expect("the last one is known", []string{"10.10.0.12"})
		g.known, g.owner = false, "10.10.0.11"
		g.fromFar(5002, 1)
		time.Sleep(time.Minute)
		g.expect("it is another one", []string{"10.10.0.12"}, vms)
		if n := g.count(found); n != 3 {
			g.t.Errorf("%d found, want 3", n)
		}
	})
}

// A member goes on with the connection of a client in its own network, which it sees with the
// gateway address. All there are asked in the name of the VIP, each time.
func TestClientsInTheMembersNetworkAreAsked(t *testing.T) {
	during(t, func(g *gateway) {
		vip := netip.MustParseAddrPort("10.10.0.200:80")
		for range 2 {
			g.comes(segment{router: handlertest.RouterMAC, next: outside, far: vip, to: netip.MustParseAddrPort("10.10.0.1:5000"), seq: 1})
		}
		time.Sleep(time.Minute)
		g.expect("two segments", vms[1:], vms[1:])
	})
}

// What is for a balancer without members comes here, and so does what is for a member that is gone.
func TestConnectionWithoutMemberIsReset(t *testing.T) {
	during(t, func(g *gateway) {
		g.comes(segment{router: handlertest.RouterMAC, next: outside, far: server, to: netip.MustParseAddrPort("10.10.0.200:80")})
		g.expect("nobody is asked")
		if !slices.Equal(g.reset, []netip.AddrPort{server}) || g.count(refused) != 1 {
			g.t.Errorf("%v are reset, %d counted", g.reset, g.count(refused))
		}
	})
}

func TestResetIsTakenByItsClient(t *testing.T) {
	first := segment{router: handlertest.RouterMAC, far: server, to: netip.MustParseAddrPort("10.10.0.200:80"), seq: 100, length: 1, tag: 7}
	later := first
	later.ack, later.acks, later.tag = 50, true, 0
	for _, c := range []struct {
		segment
		seq, ack uint32
	}{{first, 0, 101}, {later, 50, 0}} {
		frame, err := c.refusal()
		if err != nil {
			t.Fatal(err)
		}
		got, err := parse(frame)
		if err != nil || got.far != c.to || got.to != c.far || got.seq != c.seq || got.ack != c.ack || got.acks != (c.ack != 0) || got.tag != c.tag || !got.ends {
			t.Errorf("%+v is answered with %+v, %v", c.segment, got, err)
		}
	}
}

func TestUnansweredQuestionIsRepeatedAndEnds(t *testing.T) {
	during(t, func(g *gateway) {
		for range 10 {
			g.fromFar(5000, 1) // the far side tries again
		}
		time.Sleep(time.Minute)
		g.expect("nobody answers", vms, vms, vms, vms, vms, vms)
		if n := g.count(unanswered); n != 1 {
			g.t.Errorf("%d unanswered, want 1", n)
		}
		g.fromFar(5000, 1)
		g.expect("the far side tries later", vms)
	})
}

func TestEarlierSegmentIsAskedForAtOnce(t *testing.T) {
	during(t, func(g *gateway) {
		g.fromFar(5000, 10)
		g.fromFar(5000, 20)
		g.fromFar(5000, 1<<32-5) // before 0
		g.expect("two questions", vms, vms)
		if want := []uint32{9, 1<<32 - 6}; !slices.Equal(g.seqs, want) {
			g.t.Errorf("asked with the numbers %d, want %d", g.seqs, want)
		}
	})
}

// otherPort5000 is a connection of a VM from port 5000 that the far side sees with another one.
func otherPort5000(vm string, port uint16) model.OtherPort {
	return model.OtherPort{VM: netip.AddrPortFrom(netip.MustParseAddr(vm), 5000), Far: server, Port: port, Moves: 3}
}

func TestConnectionsWithAnotherPortAreStoredUntilTheyEnd(t *testing.T) {
	l := handlertest.NewCloud(t, snat.New())
	l.Decide("r1", func(s *model.RouterStatus) { s.Moves = 3 })
	duringIn(t, l, func(g *gateway) {
		expect := func(what string, writes int, want ...model.OtherPort) {
			g.t.Helper()
			time.Sleep(time.Minute)
			synctest.Wait()
			if got, n := g.ports(); !slices.Equal(got, want) || n != writes {
				g.t.Errorf("%s: %v is stored after %d writes, want %v after %d", what, got, n, want, writes)
			}
		}
		a, b, c := otherPort5000(vms[0], 40001), otherPort5000(vms[1], 40002), otherPort5000(vms[2], 40003)
		for _, o := range []model.OtherPort{a, b, c} {
			g.tells(o, false)
		}
		g.tells(b, true)
		synctest.Wait()
		_, writes := g.ports()
		if got := g.asker.OtherPorts("r1", nil); !slices.Equal(got, []model.OtherPort{a, c}) || writes != 0 {
			t.Errorf("before anything is stored, %v is known", got)
		}
		expect("one ends soon", 1, a, c)
		again := a
		again.Port = 40004
		g.tells(again, false)
		expect("a VM uses its port again", 2, c, again)
		g.tells(c, true)
		g.tells(again, true)
		expect("all have ended", 3)
		g.expect("nobody is asked")
	})
}

func TestOnlyOpenRemappedConnectionsAreStored(t *testing.T) {
	l := handlertest.NewCloud(t, snat.New())
	l.Decide("r1", func(s *model.RouterStatus) { s.Moves = 3 })
	l.Put(&model.Router{Name: "without-mac"})
	duringIn(t, l, func(g *gateway) {
		short, kept, slow := otherPort5000(vms[0], 40001), otherPort5000(vms[1], 5000), otherPort5000(vms[2], 40003)
		slowLookup := g.reportSYN(slow)
		time.Sleep(pendingTimeout + time.Second)
		lookup := g.reportSYN(short)
		g.tells(short, true)
		g.returnLookup(short, lookup)
		g.tells(kept, false)
		g.returnLookup(slow, slowLookup)
		synctest.Wait()
		stored, _ := g.ports()
		if got := g.asker.OtherPorts("r1", stored); !slices.Equal(got, []model.OtherPort{slow}) {
			t.Errorf("%v is known, want only %v", got, slow)
		}
	})
}

func TestPortLookupsAreBoundedAndExpire(t *testing.T) {
	var lookups pending[connection, struct{}]
	now, first, other := time.Unix(1e9, 0), connection{router: "r1"}, connection{router: "r2"}
	for port := range maxPending {
		lookups.add(connection{router: "r1", port: uint16(port)}, struct{}{}, now)
	}
	if lookups.add(other, struct{}{}, now) {
		t.Errorf("more than %d lookups begin at once", maxPending)
	}
	for range 2 {
		if now = now.Add(pendingTimeout + 1); !lookups.add(other, struct{}{}, now) {
			t.Error("there is no room after the timeout")
		}
	}
	if lookups.remove(first) {
		t.Error("a lookup that never returned is still pending")
	}
}

func TestOnlyTheLatestConnectionsWithAnotherPortAreKept(t *testing.T) {
	var list []news
	for i := range portsOfARouter + 10 {
		list = append(list, news{OtherPort: otherPort5000(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}).String(), 1)})
	}
	got := after([]model.OtherPort{otherPort5000(vms[0], 1)}, list)
	if len(got) != portsOfARouter || got[len(got)-1] != list[len(list)-1].OtherPort {
		t.Errorf("%d are kept, the last one is %v", len(got), got[len(got)-1])
	}
}

func TestTheVMOfAConnectionWithAnotherPortIsAskedByItsOwnPort(t *testing.T) {
	l := handlertest.NewCloud(t, snat.New())
	l.Decide("r1", func(s *model.RouterStatus) { s.OtherPorts = []model.OtherPort{otherPort5000(vms[1], 40001)} })
	duringIn(t, l, func(g *gateway) {
		g.owner, g.port = vms[1], 5000
		g.fromFar(40001, 1)
		time.Sleep(time.Minute)
		g.expect("it is known", vms[1:2])
		if n := g.count(found); n != 1 {
			g.t.Errorf("%d found, want 1", n)
		}
		g.known, g.owner, g.port = false, vms[0], 0
		g.fromFar(40001, 1)
		time.Sleep(time.Minute)
		g.expect("the port is another VM's by now", vms[1:2], vms[1:2], vms)
	})
}

func TestGarbageAsksNobody(t *testing.T) {
	during(t, func(g *gateway) {
		for _, frame := range [][]byte{nil, make([]byte, 14), make([]byte, 128), []byte("\x00\x00\x00\x00\x00\x00\xfa\x00\x00\x00\x00\x0a\x08\x00\x45")} {
			g.asker.HandlePacket(desired.Packet{Switch: 0xa1, InPort: 1, Frame: frame})
		}
		g.comes(segment{router: model.MAC{2}, next: outside, far: server, to: netip.AddrPortFrom(handlertest.SNATIP, 1)})
		g.expect("nothing")
	})
}

// Whatever comes from outside, VMs are asked no more often than is said, and no more questions
// are open.
func TestAStormOfSegmentsIsBounded(t *testing.T) {
	l := handlertest.NewCloud(t, snat.New())
	rapid.Check(t, func(r *rapid.T) {
		g := newGateway(t, l)
		w := newWork(t.Context(), g.asker)
		defer w.pulse.Stop()
		began := time.Unix(1e9, 0)
		now := began
		for range rapid.IntRange(1, 3).Draw(r, "bursts") {
			ports := rapid.Uint16Range(1, 9).Draw(r, "ports")
			for i := range rapid.SampledFrom([]int{1, 100, openOfRouter + 100}).Draw(r, "segments") {
				p := packet{0xa1, segment{router: handlertest.RouterMAC, next: outside, far: netip.AddrPortFrom(server.Addr(), uint16(i)),
					to: netip.AddrPortFrom(handlertest.SNATIP, uint16(i)%ports), seq: uint32(i)}}
				w.take(p, now)
			}
			if n := len(w.open); n > openOfRouter || n > 0 && n != w.routers["r1"].open {
				r.Fatalf("%d questions are open", n)
			}
			now = now.Add(time.Duration(rapid.IntRange(0, 5000).Draw(r, "pause")) * time.Millisecond)
			w.inquire(now)
		}
		asked := 0
		for _, x := range g.asked {
			asked += len(x)
		}
		if most := asksOfRouter * (1 + now.Sub(began).Seconds()); float64(asked) > most {
			r.Fatalf("%d VMs were asked in %s, want %.0f at most", asked, now.Sub(began), most)
		}
	})
}
