package reach

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/bridges"
	"kvnet/southbound/flow"
)

// lab simulates the switches of some nodes.
type lab struct {
	t      *testing.T
	db     *state.DB
	prober *Prober
	nodes  map[string]*model.Node

	mu      sync.Mutex
	sent    int
	broken  map[string]bool      // the node's links pass nothing
	stalled map[string]time.Time // until when the node's switch stands still
	mute    string               // the node sends no probes, but returns and punts them
}

// newLab has some dedicated gateways and the worker w1.
func newLab(t *testing.T, gateways ...string) *lab { return newLabOf(t, append(gateways, "w1")...) }

// newLabOf has the workers w1 and so on, the combined nodes c1 and so on, and dedicated gateways.
func newLabOf(t *testing.T, names ...string) *lab {
	l := &lab{t: t, db: state.New(), nodes: map[string]*model.Node{}, broken: map[string]bool{}, stalled: map[string]time.Time{}}
	objects := []model.Object{
		&model.Network{ID: "overlay", Type: model.NetworkVXLAN, SegmentID: "1"}, &model.Network{ID: "lan", Type: model.NetworkVLAN, SegmentID: "7"},
		&model.Router{Name: "r1", Internal: []string{"lan", "overlay"}},
	}
	for i, name := range names {
		n := &model.Node{
			Hostname: name, Type: model.NodeGateway, DataIP: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), PhysIntfs: []model.PhysicalIntf{{Network: "lan", Intf: "eth1"}},
			IntegrationBridge: model.DeviceID(model.DPID(0xa0 + i).String()), TunnelBridge: model.DeviceID(model.DPID(0xb0 + i).String()),
		}
		if name[0] != 'g' {
			n.Type, n.EnableGateway = model.NodeWorker, name[0] == 'c'
		}
		l.nodes[name], objects = n, append(objects, n)
		for d, port := range map[model.DPID]string{n.IntegrationDPID(): "int-to-lan", n.GatewayDPID(): n.GatewayPatchPort("lan"), n.TunnelDPID(): "vxlan"} {
			l.db.SwitchConnected(model.Switch{DPID: d, Role: model.RoleMaster}, []model.SwitchPort{{DPID: d, Name: port, Number: 1}})
		}
	}
	if err := l.db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	for _, g := range names {
		l.bfd(g, true)
	}
	l.prober = NewProber(l.db, l, slog.New(slog.DiscardHandler))
	var running sync.WaitGroup
	running.Go(func() { _ = l.prober.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		time.Sleep(time.Hour) // for frames that are under way
	})
	synctest.Wait()
	return l
}

// bfd sets both ends of a node's sessions. Those with a broken peer stay down.
func (l *lab) bfd(node string, up bool) {
	n := l.nodes[node]
	for _, peer := range decide.TunnelPeersOf(l.db.Snapshot().View).ByNode()[node] {
		l.mu.Lock()
		live := up && !l.broken[peer.Hostname]
		l.mu.Unlock()
		l.db.SwitchPortChanged(model.SwitchPort{DPID: n.TunnelDPID(), Name: bridges.BFDPort(peer.DataIP), Number: uint32(peer.TunnelDPID()), Live: live})
		l.db.SwitchPortChanged(model.SwitchPort{DPID: peer.TunnelDPID(), Name: bridges.BFDPort(n.DataIP), Number: uint32(n.TunnelDPID()), Live: live})
	}
}

func (l *lab) setBroken(gateway string, broken bool) {
	l.mu.Lock()
	l.broken[gateway] = broken
	l.mu.Unlock()
	l.bfd(gateway, !broken)
}

func (l *lab) stall(node string, d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stalled[node] = time.Now().Add(d)
}

func (l *lab) PacketThrough(_ context.Context, sw model.DPID, actions []flow.Action, frame []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent++
	from := l.db.Snapshot().NodeByBridge(sw).Hostname
	deliver := func(at model.DPID, through string) {
		delay := max(time.Until(l.stalled[from]), time.Until(l.stalled[through]), 0) + time.Millisecond
		time.AfterFunc(delay, func() { l.prober.HandlePacketIn(at, 0, frame) })
	}
	if actions[0] == (flow.Output{Port: flow.Table}) {
		deliver(sw, from)
		return nil
	}
	if from == l.mute {
		return nil
	}
	for name, g := range l.nodes {
		switch to, tunnel := actions[0].(flow.SetIP); {
		case !g.IsGateway() || name != from && (l.broken[name] || l.broken[from]):
		case !tunnel:
			deliver(g.GatewayDPID(), name)
		case to.IP == g.DataIP:
			deliver(sw, name)
		}
	}
	return nil
}

// report returns the reachable and the unreachable gateways of a network, or of the tunnels.
func (l *lab) report(network string) string {
	synctest.Wait()
	if h := l.db.Snapshot().NextHop(network, netip.Addr{}); h != nil {
		return fmt.Sprint(h.Reachable, h.Unreachable)
	}
	return ""
}

func (l *lab) expect(after time.Duration, network, want string) {
	l.t.Helper()
	time.Sleep(after)
	if got := l.report(network); got != want {
		l.t.Errorf("after %s, network %q: %q, want %q", after, network, got, want)
	}
}

// expectNoDifference checks that no router would move during some time.
func (l *lab) expectNoDifference(d time.Duration) {
	l.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		for _, network := range []string{"", "lan"} {
			if h := l.db.Snapshot().NextHop(network, netip.Addr{}); h != nil && len(h.Reachable) > 0 && len(h.Unreachable) > 0 {
				l.t.Fatalf("network %q: %v are reachable and %v are not", network, h.Reachable, h.Unreachable)
			}
		}
	}
}

func TestABrokenLinkIsReportedUntilItWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "gw1", "gw2")
		l.setBroken("gw1", true)
		l.expect(100*time.Millisecond, "", "[gw2] [gw1]")
		l.expect(2400*time.Millisecond, "lan", "[gw2] [gw1]")
		l.setBroken("gw1", false)
		l.expect(0, "", "")
		l.expect(3*time.Second, "lan", "[gw2] []")
		l.expect(holdDown, "lan", "[gw1 gw2] []")
	})
}

func TestTheOnlyResponsiveGatewayIsStillProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "gw1", "gw2")
		l.db.SwitchDisconnected(l.nodes["gw1"].GatewayDPID(), "cut off")
		l.expect(3*time.Second, "lan", "[gw2] []")
	})
}

func TestAStalledSwitchIsNotUnreachable(t *testing.T) {
	for _, node := range []string{"gw1", "w1"} {
		for stall := 50 * time.Millisecond; stall < 6*time.Second; stall += 370 * time.Millisecond {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, "gw1", "gw2")
				l.stall(node, stall)
				l.bfd("gw1", false)
				l.expectNoDifference(10 * time.Second)
			})
		}
	}
}

func TestGatewaysMayRecoverFromASharedFaultOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "gw1", "gw2")
		l.setBroken("gw2", true)
		l.setBroken("gw1", true)
		l.expectNoDifference(10 * time.Second)
		l.setBroken("gw2", false)
		l.expectNoDifference(2 * time.Second)
		l.expect(6*time.Second, "", "[gw2] [gw1]")
	})
}

// A gateway that the leader has never seen with BFD may lack the rule that returns probes.
func TestAnUnresponsiveGatewayWhoseBFDWasNeverUpGetsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "gw1", "gw2")
		g := *l.nodes["gw1"]
		l.stall("gw1", time.Minute)
		l.stall("gw3", time.Minute)
		l.db.SwitchChanged(g.IntegrationDPID(), func(sw *model.Switch) { sw.Silent = true })
		l.setBroken("gw1", true)
		l.expect(200*time.Millisecond, "", "[gw2] [gw1]")

		g.Hostname, g.DataIP = "gw3", netip.MustParseAddr("10.0.0.99")
		if err := l.db.Apply(2, []state.Event{{Kind: model.KindNode, Key: "gw1"}, {Kind: model.KindNode, Key: "gw3", Object: &g}}); err != nil {
			t.Fatal(err)
		}
		w := l.nodes["w1"].TunnelDPID()
		l.db.SwitchPortChanged(model.SwitchPort{DPID: w, Name: bridges.BFDPort(g.DataIP), Number: 99})
		l.expect(configureWithin-time.Second, "", "")
		l.expect(3*time.Second, "", "[gw2] [gw3]")
	})
}

func TestNothingIsSentWithOneGateway(t *testing.T) {
	for _, nodes := range [][]string{{"gw1", "w1"}, {"c1"}, {"c1", "w1"}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLabOf(t, nodes...)
			l.setBroken(nodes[0], true)
			l.expect(time.Minute, "", "")
			if l.sent > 0 {
				t.Errorf("%s: %d frames", nodes, l.sent)
			}
		})
	}
}

func TestAThirdNodeTellsWhichEndHasFailed(t *testing.T) {
	for _, c := range []struct{ nodes, broken, want string }{
		{"c1 c2 c3", "c1", "[c2 c3] [c1]"},
		{"c1 c2 w1", "c1", "[c2] [c1]"},
		{"c1 c2 w1", "w1", ""},
		{"c1 c2 gw1", "c1", "[c2 gw1] [c1]"},
		{"c1 c2 gw1", "gw1", "[c1 c2] [gw1]"},
		{"c1 gw1 w1", "gw1", "[c1] [gw1]"},
		{"c1 c2 c3 c4 c5", "c1", "[c2 c3 c4 c5] [c1]"},
		{"c1 c2 c3 c4 c5", "c5", "[c1 c2 c3 c4] [c5]"},
	} {
		t.Run(c.nodes+" without "+c.broken, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLabOf(t, strings.Fields(c.nodes)...)
				l.setBroken(c.broken, true)
				l.expect(100*time.Millisecond, "", c.want)
				l.expect(2400*time.Millisecond, "lan", cmp.Or(c.want, "[c1 c2] []"))
				l.setBroken(c.broken, false)
				l.expect(0, "", "")
				time.Sleep(3 * time.Second)
				if got := l.report("lan"); !strings.HasSuffix(got, "] []") {
					t.Errorf("after the repair: %q", got)
				}
			})
		})
	}
}

func TestACombinedNodeIsNotItsOwnWitness(t *testing.T) {
	for _, c := range []struct{ nodes, broken string }{{"c1 c2", "c1"}, {"c1 gw1", "c1"}, {"c1 gw1", "gw1"}, {"c1 gw1 gw2", "c1"}, {"c1 c2 c3", "c1 c2"}} {
		t.Run(c.nodes+" without "+c.broken, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLabOf(t, strings.Fields(c.nodes)...)
				time.Sleep(time.Millisecond)
				for name := range strings.FieldsSeq(c.broken) {
					l.mu.Lock()
					l.broken[name] = true
					l.mu.Unlock()
				}
				for name := range strings.FieldsSeq(c.broken) {
					l.bfd(name, false)
				}
				l.expectNoDifference(10 * time.Second)
			})
		})
	}
}

func TestACombinedNodeIsNotBlamedForItsOnlyWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLabOf(t, "c1", "c2")
		l.mu.Lock()
		l.mute = "c2"
		l.mu.Unlock()
		l.bfd("c1", false)
		l.expectNoDifference(10 * time.Second)
	})
}

func FuzzTokenOf(f *testing.F) {
	f.Add(probeFrame(loopbackMAC, 7, token{1}))
	f.Fuzz(func(t *testing.T, frame []byte) {
		if got, ok := tokenOf(frame); ok && !slices.Equal(got[:], frame[14:30]) && !slices.Equal(got[:], frame[18:34]) {
			t.Errorf("token %x of %x", got, frame)
		}
	})
}

// spreadLab has the sessions of an earlier release, all with the same three workers. They are no longer the chosen ones.
func spreadLab(t *testing.T) *lab {
	names := []string{"gw1", "gw2"}
	for i := range 14 {
		names = append(names, fmt.Sprint("w", i))
	}
	l := newLabOf(t, names...)
	var events []state.Event
	for _, name := range names {
		events = append(events, state.Event{Kind: model.KindNodeStatus, Key: name, Object: &model.NodeStatus{Hostname: name, State: model.NodeComplete}})
	}
	if err := l.db.Apply(2, events); err != nil {
		t.Fatal(err)
	}
	peers := decide.TunnelPeersOf(l.db.Snapshot().View)
	if slices.ContainsFunc(peers.ByNode()["gw1"], func(w *model.Node) bool { return slices.Contains(peers.Workers, w) }) {
		t.Fatal("gw1 has kept a session")
	}
	return l
}

func TestNewBFDPeersMoveNoRouter(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := spreadLab(t)
			l.db.SwitchChanged(l.nodes["gw1"].IntegrationDPID(), func(sw *model.Switch) { sw.Silent = silent })
			l.expectNoDifference(5 * time.Second)
			l.bfd("gw2", true)
			l.bfd("gw1", false)
			l.expectNoDifference(2 * configureWithin)
		})
	}
}

func TestAGatewayIsBlamedForItsOwnTunnelsAndNotForItsBFDPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := spreadLab(t)
		l.bfd("gw1", true)
		l.bfd("gw2", true)
		for _, broken := range []bool{true, false} {
			for _, w := range decide.TunnelPeersOf(l.db.Snapshot().View).ByNode()["gw1"] {
				l.setBroken(w.Hostname, broken)
			}
			l.expectNoDifference(10 * time.Second)
		}
		l.stall("gw1", time.Minute)
		l.db.SwitchChanged(l.nodes["gw1"].IntegrationDPID(), func(sw *model.Switch) { sw.Silent = true })
		l.setBroken("gw1", true)
		l.expect(200*time.Millisecond, "", "[gw2] [gw1]")
	})
}
