package routerarp

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/packet"
)

// lan runs a Prober in fake time against simulated gateways and an upstream router.
type lan struct {
	t      *testing.T
	db     *state.DB
	prober *Prober
	stop   func()

	mu       sync.Mutex
	revision int64
	wire
	probes, requests []packet.ARP
	broadcasts       int
	seen             []string // every different observation
}

// wire is how the simulated network behaves.
type wire struct {
	hosts         []model.MAC // that reply for the upstream router's address, in this order
	ignoresProbes bool
	cut           map[model.DPID]bool          // uplinks that pass nothing
	noRules       map[model.DPID]bool          // switches that send nothing to the controller
	delay         map[model.DPID]time.Duration // of all that a switch sends there
}

func gatewayName(i int) string       { return fmt.Sprint("gw", i) }
func gatewaySwitch(i int) model.DPID { return model.DPID(0xa0 + i) }
func gatewayMAC(i int) model.MAC     { return model.MAC{0xfe, 0, 0, 0, 0, byte(1 + i)} }

// inLAN runs a test with gateways and with routers on the first of them, which know the upstream router's MAC.
func inLAN(t *testing.T, gateways, routers int, test func(*lan)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lan{t: t, db: state.New(), revision: 1, wire: wire{
			hosts: []model.MAC{peerMAC}, cut: map[model.DPID]bool{}, noRules: map[model.DPID]bool{}, delay: map[model.DPID]time.Duration{},
		}}
		bridge := "ext"
		objects := []model.Object{&model.Network{ID: "ext", Type: model.NetworkFLAT}}
		for i := 1; i <= gateways; i++ {
			objects = append(objects,
				&model.Node{Hostname: gatewayName(i), Type: model.NodeGateway, IntegrationBridge: model.DeviceID(gatewaySwitch(i).String()), GatewayBridgeName: &bridge},
				&model.NodeStatus{Hostname: gatewayName(i), State: model.NodeComplete, ExternalMAC: gatewayMAC(i)})
		}
		for i := 1; i <= routers; i++ {
			name, snat := fmt.Sprint("r", i), netip.AddrFrom4([4]byte{172, 16, 1, byte(i)})
			objects = append(objects,
				&model.Router{Name: name, External: &model.External{IPText: snat.String(), NetworkID: "ext"}, Peer: &model.PeerRouter{IP: peerIP}},
				&model.RouterStatus{Name: name, Gateway: "gw1", PeerIP: peerIP, PeerMAC: peerMAC})
		}
		if err := l.db.Replace(1, objects); err != nil {
			t.Fatal(err)
		}
		for i := 1; i <= gateways; i++ {
			l.connect(i)
		}
		l.prober = NewProber(ProberConfig{DB: l.db, Sender: l, Tables: l, Learner: l, Logger: slog.New(slog.DiscardHandler)})
		l.lead()
		l.pass(10 * time.Second)
		test(l)
		l.stop()
		if got := l.observed(); got != "" {
			t.Errorf("%s is left after the term", got)
		}
		time.Sleep(time.Minute) // for delayed frames
	})
}

func (l *lan) lead() {
	ctx, cancel := context.WithCancel(l.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = l.prober.Run(ctx) })
	l.stop = func() { cancel(); wg.Wait() }
}

func (l *lan) connect(i int) {
	sw := gatewaySwitch(i)
	l.db.SwitchConnected(model.Switch{DPID: sw, Connected: true, Since: time.Now()}, []model.SwitchPort{{DPID: sw, Number: patchNo, Name: "int-to-ext"}})
}

func (l *lan) change(f func(*wire)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.wire)
	l.probes, l.requests, l.broadcasts, l.seen = nil, nil, 0, nil
}

func (l *lan) deliver(sw model.DPID, port uint32, frames ...[]byte) {
	if !l.noRules[sw] {
		time.AfterFunc(time.Millisecond+l.delay[sw], func() {
			for _, f := range frames {
				l.prober.HandlePacketIn(sw, port, f)
			}
		})
	}
}

func (l *lan) PacketIntoTables(_ context.Context, sw model.DPID, frame []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deliver(sw, 0, frame)
	return nil
}

func (l *lan) PacketOut(_ context.Context, sw model.DPID, _ string, frame []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, _ := packet.ParseARP(frame)
	to, isProbe := model.MAC(frame[:6]), a.SenderIP.IsUnspecified()
	if own := gatewayMAC(int(sw - 0xa0)); a.SenderMAC != own || model.MAC(frame[6:12]) != own {
		l.t.Errorf("switch %s sends from another MAC than its own: %x", sw, frame)
	}
	if isProbe {
		l.probes = append(l.probes, a)
	} else {
		l.requests = append(l.requests, a)
	}
	if to == packet.Broadcast {
		l.broadcasts++
	}
	var replies [][]byte
	for _, mac := range l.hosts {
		if !l.cut[sw] && (!isProbe || !l.ignoresProbes) && (to == mac || to == packet.Broadcast) {
			replies = append(replies, packet.ReplyFrame(packet.ARP{SenderMAC: mac, SenderIP: peerIP, TargetMAC: a.SenderMAC, TargetIP: a.SenderIP}))
		}
	}
	l.deliver(sw, patchNo, replies...)
	return nil
}

func (l *lan) write(o model.Object) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.revision++
	if err := l.db.Apply(l.revision, []state.Event{{Kind: o.Kind(), Key: o.Key(), Object: o}}); err != nil {
		l.t.Error(err)
	}
}

func (l *lan) editStatus(router string, f func(*model.RouterStatus)) {
	st := *l.db.Snapshot().RouterStatus(router)
	f(&st)
	l.write(&st)
}

func (l *lan) Learned(_ context.Context, router string, _ netip.Addr, mac model.MAC) error {
	l.editStatus(router, func(st *model.RouterStatus) { st.PeerMAC = mac })
	return nil
}

// observed is "reachable unreachable", such as "[gw1] [gw2]"; empty: nothing is known.
func (l *lan) observed() string {
	if h := l.db.Snapshot().NextHop("ext", peerIP); h != nil {
		return fmt.Sprint(h.Reachable, h.Unreachable)
	}
	return ""
}

func (l *lan) pass(d time.Duration) {
	const step = 50 * time.Millisecond
	for range d / step {
		time.Sleep(step)
		synctest.Wait()
		if now := l.observed(); !slices.Contains(l.seen, now) {
			l.seen = append(l.seen, now)
		}
	}
}

func (l *lan) wantAfter(d time.Duration, want string) {
	l.t.Helper()
	l.pass(d)
	if got := l.observed(); got != want {
		l.t.Errorf("after %s: observed %q, want %q", d, got, want)
	}
}

func (l *lan) wantOnly(allowed ...string) {
	l.t.Helper()
	for _, s := range l.seen {
		if !slices.Contains(allowed, s) {
			l.t.Errorf("observed %q meanwhile", s)
		}
	}
}

func (l *lan) wantMACAfter(d time.Duration, want model.MAC) {
	l.t.Helper()
	l.pass(d)
	for st := range l.db.Snapshot().RouterStatuses() {
		if st.PeerMAC != want {
			l.t.Fatalf("after %s: router %s has %s, want %s", d, st.Name, st.PeerMAC, want)
		}
	}
}

const (
	bothReach   = "[gw1 gw2] []"
	noneReaches = "[] [gw1 gw2]"
)

func TestAnUplinkThatPassesNothingIsReportedIn2500ms(t *testing.T) {
	for phase := time.Duration(0); phase < time.Second; phase += 150 * time.Millisecond {
		inLAN(t, 2, 1, func(l *lan) {
			l.wantAfter(phase, bothReach)
			l.change(func(w *wire) { w.cut[gatewaySwitch(1)] = true })
			l.wantAfter(2500*time.Millisecond, "[gw2] [gw1]")
			l.change(func(w *wire) { clear(w.cut) })
			l.wantAfter(2500*time.Millisecond, bothReach)
		})
	}
}

func TestASharedOutageNeverFavoursAGateway(t *testing.T) {
	inLAN(t, 2, 1, func(l *lan) {
		l.change(func(w *wire) { w.hosts, w.delay[gatewaySwitch(2)] = nil, 200*time.Millisecond })
		l.wantAfter(10*time.Second, noneReaches)
		l.wantOnly(bothReach, "", noneReaches)
		l.change(func(*wire) {})
		if l.pass(5 * time.Minute); len(l.probes) > 20 {
			t.Errorf("%d probes in five minutes of an outage", len(l.probes))
		}
		l.change(func(w *wire) { w.hosts = []model.MAC{peerMAC} })
		l.wantAfter(7*time.Second, bothReach)
		l.wantOnly(bothReach, "", noneReaches)
	})
}

func TestAStandbyThatRecoversFirstIsFound(t *testing.T) {
	inLAN(t, 2, 1, func(l *lan) {
		l.change(func(w *wire) { w.cut[gatewaySwitch(1)], w.cut[gatewaySwitch(2)] = true, true })
		l.wantAfter(10*time.Second, noneReaches)
		l.change(func(w *wire) { w.cut[gatewaySwitch(2)] = false })
		l.wantAfter(32*time.Second, "[gw2] [gw1]")
	})
}

func TestAGatewayThatCannotBeJudgedIsUnknown(t *testing.T) {
	gw1 := gatewaySwitch(1)
	for name, fault := range map[string]func(*lan){
		"its packets do not reach the server": func(l *lan) { l.change(func(w *wire) { w.noRules[gw1] = true }) },
		"it is slow":                          func(l *lan) { l.change(func(w *wire) { w.delay[gw1] = 700 * time.Millisecond }) },
		"it is very slow":                     func(l *lan) { l.change(func(w *wire) { w.delay[gw1] = 6 * time.Second }) },
		"it is disconnected": func(l *lan) {
			l.change(func(w *wire) { w.cut[gw1] = true })
			l.db.SwitchDisconnected(gw1, "test")
		},
		"the server drops packets": func(l *lan) {
			l.change(func(w *wire) { w.cut[gw1] = true })
			go func() {
				for range 700 {
					l.prober.dropped.Add(1)
					time.Sleep(100 * time.Millisecond)
				}
			}()
		},
		"its uplink loses a second now and then": func(l *lan) {
			l.change(func(*wire) {})
			cut := func(cut bool) { // unlike change, it keeps what was observed
				l.mu.Lock()
				defer l.mu.Unlock()
				l.cut[gw1] = cut
			}
			for range 20 {
				cut(true)
				l.pass(time.Second)
				cut(false)
				l.pass(1150 * time.Millisecond)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLAN(t, 2, 1, func(l *lan) {
				fault(l)
				l.pass(time.Minute)
				l.wantOnly(bothReach, "[gw2] []", "")
			})
		})
	}
}

func TestNothingIsSentWhileTheRoutersGatewayLacksItsRules(t *testing.T) {
	inLAN(t, 2, 1, func(l *lan) {
		l.stop()
		l.change(func(w *wire) { w.noRules[gatewaySwitch(1)] = true })
		l.lead()
		if l.wantAfter(time.Minute, ""); len(l.probes)+len(l.requests) > 0 {
			t.Errorf("sent %v and %v", l.probes, l.requests)
		}
		l.change(func(w *wire) { clear(w.noRules) })
		l.wantAfter(3*time.Second, bothReach)
	})
}

func TestAnUpstreamRouterThatIgnoresProbesIsNotReportedButFollowed(t *testing.T) {
	inLAN(t, 2, 3, func(l *lan) {
		l.change(func(w *wire) { w.ignoresProbes = true })
		l.wantAfter(time.Minute, "")
		l.wantOnly(bothReach, "")
		l.change(func(w *wire) { w.hosts = []model.MAC{newMAC} })
		l.wantMACAfter(6*time.Second, newMAC)
	})
}

func TestProbesGrowWithGatewaysAndNotWithRouters(t *testing.T) {
	for _, c := range []struct{ gateways, routers, probes int }{{1, 1, 12}, {1, 200, 12}, {2, 200, 120}, {3, 200, 180}} {
		inLAN(t, c.gateways, c.routers, func(l *lan) {
			l.pass(time.Minute)
			l.change(func(*wire) {})
			if l.pass(time.Minute); len(l.probes) != c.probes || len(l.requests) != 2 || l.broadcasts != 2 {
				t.Errorf("%+v: %d probes, %d requests, %d broadcasts in a minute", c, len(l.probes), len(l.requests), l.broadcasts)
			}
		})
	}
}

func TestALoneGatewayReportsAnOutageAndStopsProbing(t *testing.T) {
	inLAN(t, 1, 1, func(l *lan) {
		l.change(func(w *wire) { w.hosts = nil })
		l.wantAfter(10*time.Second, "[] [gw1]")
		l.change(func(*wire) {})
		if l.pass(time.Minute); len(l.probes) > 0 {
			t.Errorf("%d probes", len(l.probes))
		}
		l.change(func(w *wire) { w.hosts = []model.MAC{newMAC} })
		l.wantAfter(7*time.Second, "[gw1] []")
		l.wantMACAfter(0, newMAC)
	})
}

func TestASilentChangeOfTheMACIsFollowed(t *testing.T) {
	for gateways, within := range map[int]time.Duration{1: 7 * time.Second, 2: 3 * time.Second} {
		inLAN(t, gateways, 200, func(l *lan) {
			l.change(func(w *wire) { w.hosts = []model.MAC{newMAC} })
			l.wantMACAfter(within, newMAC)
			if len(l.requests) > 2 {
				t.Errorf("%d requests", len(l.requests))
			}
		})
	}
}

func TestTheMACIsCheckedAfterATimeInWhichAChangeCouldBeMissed(t *testing.T) {
	carrier := func(l *lan, up bool) {
		l.db.SwitchConnected(model.Switch{DPID: 0xb1, Connected: true}, []model.SwitchPort{{DPID: 0xb1, Number: 1, Name: "eth1", Enabled: up}})
	}
	for name, event := range map[string]func(*lan){
		"new leader":         func(l *lan) { l.stop(); l.lead() },
		"reconnected switch": func(l *lan) { l.connect(1) },
		"router moved":       func(l *lan) { l.editStatus("r1", func(st *model.RouterStatus) { st.Gateway = "gw2" }) },
		"carrier back":       func(l *lan) { carrier(l, true) },
	} {
		t.Run(name, func(t *testing.T) {
			inLAN(t, 2, 1, func(l *lan) {
				n := *l.db.Snapshot().Node("gw1")
				n.PhysIntfs = []model.PhysicalIntf{{Network: "ext", Intf: "eth1", PhysBridge: "of:00000000000000b1"}}
				carrier(l, false)
				l.write(&n)
				l.pass(5 * time.Second)
				// Probes show nothing wrong, and the next regular check is far.
				l.editStatus("r1", func(st *model.RouterStatus) { st.PeerMAC = newMAC })
				l.wantMACAfter(2*time.Second, newMAC)
				event(l)
				l.wantMACAfter(1500*time.Millisecond, peerMAC)
			})
		})
	}
}

func TestAFasterHostDoesNotReplaceAMACThatStillReplies(t *testing.T) {
	inLAN(t, 2, 3, func(l *lan) {
		l.change(func(w *wire) { w.hosts = []model.MAC{newMAC, peerMAC} })
		for range 3 {
			l.connect(1)
			l.wantMACAfter(time.Minute, peerMAC)
		}
	})
}

func TestNoCheckReplacesAConfiguredMAC(t *testing.T) {
	inLAN(t, 2, 2, func(l *lan) {
		r := *l.db.Snapshot().Router("r1")
		r.Peer = &model.PeerRouter{IP: peerIP, MAC: peerMAC}
		l.write(&r)
		l.change(func(w *wire) { w.hosts = []model.MAC{newMAC} })
		l.pass(time.Minute)
		l.change(func(w *wire) { w.delay[gatewaySwitch(1)] = 2 * time.Second })
		l.pass(time.Minute)
		if db := l.db.Snapshot(); db.RouterStatus("r1").PeerMAC != peerMAC || db.RouterStatus("r2").PeerMAC != newMAC {
			t.Errorf("the configured MAC is %s, the learned one %s", db.RouterStatus("r1").PeerMAC, db.RouterStatus("r2").PeerMAC)
		}
	})
}

func TestAnUpstreamRouterWithoutRoutersIsForgotten(t *testing.T) {
	inLAN(t, 2, 1, func(l *lan) {
		l.write(&model.Router{Name: "r1"})
		l.wantAfter(time.Second, "")
		l.change(func(*wire) {})
		if l.pass(time.Minute); len(l.probes)+len(l.requests) > 0 {
			t.Errorf("sent %v and %v", l.probes, l.requests)
		}
	})
}
