package leader_test

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

var (
	upstream = netip.MustParseAddr("172.16.0.1")
	physical = []string{"out", "lan", "unused"}
)

// uplinked has r1 on gw1 and gw2 beside it, each with three uplinks. The router uses "out", "lan" and tunnels.
type uplinked struct {
	*ledger
	t    *testing.T
	wire *wire
}

func uplinkBridge(gateway, uplink int) model.DPID { return model.DPID(0x100*gateway + uplink) }

func uplinkedGateway(i int) *model.Node {
	n := gateway(fmt.Sprint("gw", i), i)
	n.GatewayBridgeName = &physical[0]
	for j, name := range physical {
		n.PhysIntfs = append(n.PhysIntfs, model.PhysicalIntf{Network: name, Intf: name, PhysBridge: model.DeviceID(uplinkBridge(i, j).String())})
	}
	return n
}

// newUplinked has two gateways, each added by add, and a router on the first.
func newUplinked(t *testing.T, add func(uplinked, int), networks ...*model.Network) uplinked {
	w := newWire()
	l, _, _ := decider(t, func(c *leader.DeciderConfig) { c.Answers = w.answers })
	u := uplinked{l, t, w}
	l.client(&model.Network{ID: "out", Type: model.NetworkFLAT})
	l.client(&model.Network{ID: "lan", Type: model.NetworkFLAT})
	for _, n := range networks {
		l.client(n)
	}
	l.client(u.router())
	for i := 1; i <= 2; i++ {
		add(u, i)
		u.expect(time.Minute, "gw1")
	}
	return u
}

// addDedicated adds a dedicated gateway and connects its bridges.
func (u uplinked) addDedicated(i int) {
	u.client(uplinkedGateway(i))
	connect(u.db, model.DPID(0xa0+i), model.DPID(0xb0+i))
	for j, name := range physical {
		d := uplinkBridge(i, j)
		u.db.SwitchConnected(model.Switch{DPID: d}, []model.SwitchPort{{DPID: d, Name: name, Number: 1, Enabled: true}})
	}
}

func (uplinked) router() *model.Router {
	return &model.Router{Name: "r1", Internal: []string{"lan", "overlay"}, External: &model.External{NetworkID: "out"}, Peer: &model.PeerRouter{IP: upstream}}
}

func (u uplinked) carrier(gateway int, uplink string, up bool) {
	for j, name := range physical {
		if name == uplink {
			u.db.SwitchPortChanged(model.SwitchPort{DPID: uplinkBridge(gateway, j), Name: name, Number: 1, Enabled: up})
		}
	}
}

func (u uplinked) expect(after time.Duration, want string) {
	u.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if got := u.db.Snapshot().RouterStatus("r1").Gateway; got != want {
		u.t.Fatalf("after %s the router is on %q, want %q", after, got, want)
	}
}

// cutOff has gw1 stop responding, with a result of its probe.
func (u uplinked) cutOff(a decide.Answer) {
	for _, d := range state.NodeBridges(uplinkedGateway(1)) {
		u.db.SwitchDisconnected(d, "cut off")
	}
	u.wire.say(a)
}

func TestRouterMovesOnlyToAFitterGateway(t *testing.T) {
	gw1, gw2, both := []string{"gw1"}, []string{"gw2"}, []string{"gw1", "gw2"}
	cases := map[string]func(uplinked){
		"an unused uplink is down": func(u uplinked) {
			u.carrier(1, "unused", false)
			u.expect(time.Hour, "gw1")
		},
		"a carrier is lost for a moment": func(u uplinked) {
			u.carrier(1, "out", false)
			time.Sleep(100 * time.Millisecond)
			u.carrier(1, "out", true)
			u.expect(time.Hour, "gw1")
		},
		"a physical switch restarts": func(u uplinked) {
			u.carrier(1, "out", false)
			time.Sleep(100 * time.Millisecond)
			u.carrier(2, "out", false)
			u.expect(time.Minute, "gw1")
			u.carrier(2, "out", true)
			time.Sleep(2 * time.Second)
			u.carrier(1, "out", true)
			u.expect(time.Hour, "gw1")
		},
		"only the other gateway recovers": func(u uplinked) {
			u.carrier(1, "out", false)
			u.carrier(2, "out", false)
			u.expect(time.Minute, "gw1")
			u.carrier(2, "out", true)
			u.expect(6*time.Second, "gw2")
		},
		"each gateway has another fault": func(u uplinked) {
			u.carrier(2, "lan", false)
			u.carrier(1, "out", false)
			u.expect(time.Hour, "gw1")
		},
		"a shared fault, and then the gateway dies": func(u uplinked) {
			u.carrier(1, "lan", false)
			u.carrier(2, "lan", false)
			u.expect(time.Minute, "gw1")
			u.cutOff(decide.Mute)
			u.expect(time.Millisecond, "gw2")
		},
		"a broken gateway takes over only from a dead one": func(u uplinked) {
			u.carrier(2, "out", false)
			u.expect(time.Minute, "gw1")
			u.cutOff(decide.Mute)
			u.expect(time.Minute, "gw1")
			u.wire.say(decide.Fails)
			u.expect(time.Millisecond, "gw2")
		},
		"an unresponsive gateway serves but has no tunnels": func(u uplinked) {
			u.cutOff(decide.Serves)
			u.expect(time.Minute, "gw1")
			u.db.NextHopObserved(model.NextHop{Reachable: gw2, Unreachable: gw1})
			u.expect(0, "gw2")
		},
		"an upstream router that ignores all probes": func(u uplinked) {
			u.db.NextHopObserved(model.NextHop{NetworkID: "out", IP: upstream, Unreachable: both})
			u.carrier(1, "out", false)
			u.expect(300*time.Millisecond, "gw2")
		},
		"a written gateway with a fault": func(u uplinked) {
			u.carrier(2, "out", false)
			time.Sleep(time.Second)
			r := u.router()
			r.Gateway, r.GatewayWrite = "gw2", 1
			u.client(r)
			u.expect(time.Minute, "gw1")
			if moves := u.db.Snapshot().RouterStatus("r1").Moves; moves != 1 {
				u.t.Errorf("it has had %d gateways", moves)
			}
		},
		"draining waits for a fit gateway": func(u uplinked) {
			u.carrier(2, "out", false)
			time.Sleep(time.Second)
			n := uplinkedGateway(1)
			n.Drained = true
			u.client(n)
			u.expect(time.Minute, "gw1")
			u.carrier(2, "out", true)
			u.expect(time.Minute, "gw2")
		},
		"a gateway without the network": func(u uplinked) {
			n := uplinkedGateway(1)
			n.GatewayBridgeName = nil
			u.client(n)
			u.expect(time.Millisecond, "gw2")
		},
	}
	for _, uplink := range []string{"out", "lan"} {
		cases["no carrier on "+uplink] = func(u uplinked) {
			u.carrier(1, uplink, false)
			u.expect(300*time.Millisecond, "gw2")
			u.carrier(1, uplink, true)
			u.expect(time.Hour, "gw2")
		}
	}
	for name, h := range map[string]model.NextHop{"tunnels": {}, "lan": {NetworkID: "lan"}, "upstream": {NetworkID: "out", IP: upstream}} {
		cases["unreachable: "+name] = func(u uplinked) {
			for _, lists := range [][2][]string{{nil, both}, {nil, gw1}, {gw2, nil}} {
				h.Reachable, h.Unreachable = lists[0], lists[1]
				u.db.NextHopObserved(h)
				u.expect(time.Minute, "gw1")
			}
			h.Reachable, h.Unreachable = gw2, gw1
			u.db.NextHopObserved(h)
			u.expect(0, "gw2")
		}
	}
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				run(newUplinked(t, uplinked.addDedicated, &model.Network{ID: "overlay", Type: model.NetworkVXLAN, SegmentID: "1"}))
			})
		})
	}
}
