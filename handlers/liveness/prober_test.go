package liveness

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/packet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	old, asking = model.DPID(0xa1), model.DPID(0xa2)
	outer       = "int-to-ext"
	inner       = "int-to-flt"
)

var (
	oldMAC    = model.MAC{0xfe, 0, 0, 0, 0, 2}
	askingMAC = model.MAC{0xfe, 0, 0, 0, 0, 3}
	routerMAC = model.MAC{0xfa, 0, 0, 0, 0, 10}
	snatIP    = netip.MustParseAddr("172.16.0.100")
	gatewayIP = netip.MustParseAddr("192.168.10.1")
)

// lab has a router r1 on gw1, and gw2 beside it. Each question is answered as answers
// says, by the port that it leaves by.
type lab struct {
	t      *testing.T
	db     *state.DB
	prober *Prober

	mu      sync.Mutex
	began   time.Time
	sent    []time.Duration // questions, not those of gw2 to itself
	answers func(port string, asked packet.ARP) []packet.ARP
	deaf    bool // answers don't come from gw2 to the server
	fail    int  // packets that can't be sent
	others  bool // another server hears gw1
	// noWitness says that the upstream router's response does not reach gw2.
	noWitness bool
}

func (l *lab) PacketOut(_ context.Context, sw model.DPID, port string, frame []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fail > 0 {
		l.fail--
		return errors.New("the queue is full")
	}
	a, err := packet.ParseARP(frame)
	if err != nil || sw != asking || a.Op != packet.ARPRequest || a.SenderMAC != askingMAC || a.SenderIP != netip.IPv4Unspecified() {
		l.t.Errorf("asked %+v by switch %s, %v", a, sw, err)
	}
	if a.TargetIP == upstreamIP {
		if port == outer && model.MAC(frame[:6]) == upstreamMAC && !l.noWitness {
			go l.arrive(packet.ReplyFrame(packet.ARP{SenderMAC: upstreamMAC, SenderIP: upstreamIP, TargetMAC: a.SenderMAC, TargetIP: a.SenderIP}))
		}
		return nil
	}
	if want := map[string]model.MAC{outer: oldMAC, inner: routerMAC}[port]; model.MAC(frame[:6]) != want {
		l.t.Errorf("the question by %s goes to %x, not %s", port, frame[:6], want)
	}
	l.sent = append(l.sent, time.Since(l.began))
	for _, answer := range l.answers(port, a) {
		go l.arrive(packet.ReplyFrame(answer))
	}
	return nil
}

func (l *lab) PacketIntoTables(_ context.Context, _ model.DPID, frame []byte) error {
	go l.arrive(frame)
	return nil
}

// set changes what the test says, while the prober runs.
func (l *lab) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// asked are the times of the questions so far.
func (l *lab) asked() []time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.sent)
}

func (l *lab) arrive(frame []byte) {
	time.Sleep(time.Millisecond)
	l.mu.Lock()
	deaf := l.deaf
	l.mu.Unlock()
	if !deaf {
		l.prober.HandlePacketIn(asking, 0, frame)
	}
}

// served is the answer of the old gateway to what arrives by port.
func served(port string, a packet.ARP) []packet.ARP {
	mac := oldMAC
	if port == inner {
		mac = routerMAC
	}
	return []packet.ARP{{SenderMAC: mac, SenderIP: a.TargetIP, TargetMAC: a.SenderMAC, TargetIP: a.SenderIP}}
}

func silence(string, packet.ARP) []packet.ARP { return nil }

// only answers on one side.
func only(side string) func(string, packet.ARP) []packet.ARP {
	return func(port string, a packet.ARP) []packet.ARP {
		if port != side {
			return nil
		}
		return served(port, a)
	}
}

func networkOf(id string, t model.NetworkType) *model.Network {
	return &model.Network{ID: id, Name: id, Type: t, GatewayIP: gatewayIP}
}

// newLab starts the prober; both gateways are connected. change changes the objects.
func newLab(t *testing.T, change func(map[string]model.Object)) *lab {
	t.Helper()
	l := &lab{t: t, db: state.New(), began: time.Now(), answers: served}
	bridge := "ext"
	gateway := func(name string, d model.DPID) *model.Node {
		return &model.Node{Meta: model.Meta{Created: 1}, Hostname: name, Type: model.NodeGateway, IntegrationBridge: model.DeviceID(d.String()), GatewayBridgeName: &bridge}
	}
	objects := map[string]model.Object{
		"gw1": gateway("gw1", old), "gw2": gateway("gw2", asking),
		"gw1 status": &model.NodeStatus{Hostname: "gw1", Life: 1, State: model.NodeComplete, ExternalMAC: oldMAC},
		"gw2 status": &model.NodeStatus{Hostname: "gw2", Life: 1, State: model.NodeComplete, ExternalMAC: askingMAC},
		"inside":     networkOf("inside", model.NetworkFLAT), "outside": networkOf("outside", model.NetworkFLAT),
		"router": &model.Router{Meta: model.Meta{Created: 1}, Name: "r1", MAC: routerMAC, EnableSNAT: true, Internal: []string{"inside"},
			External: &model.External{IPText: snatIP.String(), NetworkID: "outside"},
			Peer:     &model.PeerRouter{IP: netip.MustParseAddr("172.16.0.1")}},
		"router status": &model.RouterStatus{Name: "r1", Life: 1, Gateway: "gw1", Zone: 1, PeerIP: netip.MustParseAddr("172.16.0.1"), PeerMAC: model.MAC{2, 0, 0, 0, 0, 1}},
	}
	if change != nil {
		change(objects)
	}
	var all []model.Object
	for _, o := range objects {
		all = append(all, o)
	}
	if err := l.db.Replace(1, all); err != nil {
		t.Fatal(err)
	}
	l.connect(asking)
	l.db.NextHopObserved(model.NextHop{NetworkID: "inside", Reachable: []string{"gw1", "gw2"}})
	l.prober = NewProber(Config{DB: l.db, Sender: l, HeardElsewhere: func(context.Context, model.DPID) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.others
	}, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	return l
}

func (l *lab) connect(d model.DPID) {
	l.db.SwitchConnected(model.Switch{DPID: d, Role: model.RoleMaster}, []model.SwitchPort{{DPID: d, Number: 1, Name: outer}, {DPID: d, Number: 2, Name: inner}})
}

func (l *lab) run() (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := l.prober.Run(ctx); err != nil {
			l.t.Error(err)
		}
	}()
	synctest.Wait()
	return func() {
		cancel()
		<-done
		time.Sleep(time.Second) // for answers that are under way
	}
}

// expect checks what is known of r1 on gw1 after a time.
func (l *lab) expect(after time.Duration, want decide.Answer) {
	l.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if a, _ := l.prober.Answers(); a["gw1"]["r1"] != want {
		l.t.Errorf("after %s: answer %d, want %d", after, a["gw1"]["r1"], want)
	}
}

func TestASilentGatewayIsAskedOnAllNetworks(t *testing.T) {
	for name, c := range map[string]struct {
		answers func(string, packet.ARP) []packet.ARP
		want    decide.Answer
	}{
		"it answers everywhere":   {served, decide.Serves},
		"it answers nowhere":      {silence, decide.Fails},
		"it answers only outside": {only(outer), decide.Fails},
		"it answers only inside":  {only(inner), decide.Fails},
		"another machine's answers": {func(p string, a packet.ARP) []packet.ARP {
			a.SenderMAC = askingMAC
			a.SenderIP = a.TargetIP
			return []packet.ARP{a}
		}, decide.Fails},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				l.connect(old)
				l.answers = c.answers
				defer l.run()()
				l.expect(time.Minute, decide.NotKnown)
				if n := len(l.asked()); n != 0 {
					t.Errorf("%d questions about a gateway that is heard", n)
				}
				l.db.SwitchChanged(old, func(sw *model.Switch) { sw.Silent = true })
				l.expect(350*time.Millisecond, c.want)
				// When it is heard again nothing is left of it.
				l.db.SwitchChanged(old, func(sw *model.Switch) { sw.Silent = false })
				l.expect(time.Second, decide.NotKnown)
			})
		})
	}
}

func TestAnswersAreAskedForThreeTimesAndThenAgainEachSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, func(o map[string]model.Object) { o["router"].(*model.Router).Internal = nil })
		l.connect(old)
		defer l.run()()
		l.set(func() { l.answers, l.began = silence, time.Now() })
		l.db.SwitchDisconnected(old, "cut off")
		l.expect(1250*time.Millisecond, decide.Fails)
		want := []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond, 1300 * time.Millisecond}
		l.set(func() { l.answers = served })
		l.expect(100*time.Millisecond, decide.Serves)
		asked := l.asked()
		if len(asked) != len(want) {
			t.Fatalf("asked at %s", asked)
		}
		for i := range want {
			if asked[i].Round(10*time.Millisecond) != want[i] {
				t.Errorf("asked at %s, want %s", asked, want)
			}
		}
	})
}

// Silence says something only if an answer would have come.
func TestAGatewayIsNotCondemnedByOneThatCantHear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.connect(old)
		l.answers, l.deaf = silence, true
		defer l.run()()
		l.db.SwitchDisconnected(old, "cut off")
		l.expect(10*time.Second, decide.NotKnown)
		l.set(func() { l.deaf = false })
		l.expect(5*time.Second, decide.Fails)
	})
}

func TestAGatewayThatAnotherServerHearsServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.connect(old)
		l.answers, l.others = silence, true
		defer l.run()()
		l.db.SwitchDisconnected(old, "cut off")
		l.expect(time.Second, decide.Serves)
	})
}

func TestARouterWithoutSuchNetworksCantBeAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, func(o map[string]model.Object) {
			o["router"].(*model.Router).EnableSNAT = false
			o["inside"].(*model.Network).Type = model.NetworkVXLAN
		})
		l.connect(old)
		defer l.run()()
		l.db.SwitchDisconnected(old, "cut off")
		l.expect(time.Second, decide.Mute)
		if n := len(l.asked()); n != 0 {
			t.Errorf("%d questions", n)
		}
	})
}

// A change that the gateway can't have heard of is no reason to take its routers away.
func TestAGatewayIsAskedForWhatItHadWhenItFellSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.connect(old)
		l.answers = func(port string, a packet.ARP) []packet.ARP {
			if a.TargetIP != snatIP && a.TargetIP != gatewayIP {
				return nil
			}
			return served(port, a)
		}
		defer l.run()()
		l.db.SwitchDisconnected(old, "cut off")
		l.expect(time.Second, decide.Serves)
		r := *l.db.Snapshot().Router("r1")
		r.External = &model.External{IPText: "172.16.0.111", NetworkID: "outside"}
		if err := l.db.Apply(2, []state.Event{{Kind: model.KindRouter, Key: "r1", Object: &r}}); err != nil {
			t.Fatal(err)
		}
		l.expect(5*time.Second, decide.Serves)
	})
}

func TestAGatewayThatHasNotComeYetIsGivenTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.fail = 3
		defer l.run()()
		l.expect(1900*time.Millisecond, decide.NotKnown)
		if asked := l.asked(); len(asked) != 0 {
			t.Errorf("asked at %s", asked)
		}
		l.expect(200*time.Millisecond, decide.Serves)
	})
}

func TestNobodyAsksBeforeASwitchObeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.connect(old)
		l.answers = silence
		l.db.SwitchChanged(asking, func(sw *model.Switch) { sw.Role = model.RoleSlave })
		defer l.run()()
		l.db.SwitchDisconnected(old, "cut off")
		l.expect(500*time.Millisecond, decide.NotKnown)
		l.db.SwitchChanged(asking, func(sw *model.Switch) { sw.Role = model.RoleMaster })
		l.expect(time.Second, decide.Fails)
	})
}

func TestCompleteGatewaysAskFirstByHostname(t *testing.T) {
	l := newLab(t, func(objects map[string]model.Object) {
		for i, name := range []string{"z", "incomplete-b", "a", "incomplete-a", "slave", "disconnected"} {
			status := &model.NodeStatus{Hostname: name, State: model.NodeComplete}
			if strings.HasPrefix(name, "incomplete") {
				status.State = model.NodeIncomplete
			}
			objects[name] = &model.Node{Hostname: name, Type: model.NodeGateway, IntegrationBridge: model.DeviceID(model.DPID(0x100 + i).String())}
			objects[name+" status"] = status
		}
	})
	for _, d := range []model.DPID{old, 0x100, 0x101, 0x102, 0x103} {
		l.connect(d)
	}
	l.db.SwitchConnected(model.Switch{DPID: 0x104, Role: model.RoleSlave}, nil)
	var got []string
	for _, n := range askers(l.db.Snapshot(), "gw1") {
		got = append(got, n.Hostname)
	}
	if want := []string{"a", "gw2", "z", "incomplete-a", "incomplete-b"}; !slices.Equal(got, want) {
		t.Errorf("the order is %q, want %q", got, want)
	}
}
