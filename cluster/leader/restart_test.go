package leader_test

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/decide"
)

// restartLab has the routers "egress", on the node egress, and r1 on gw1.
type restartLab struct {
	*ledger
	probes   *wire
	hostDead atomic.Bool
}

func egressGateway(name string, i int) *model.Node {
	n := gateway(name, i)
	n.PhysIntfs = []model.PhysicalIntf{{Network: model.NodeEgress, Intf: model.NodeEgress}}
	return n
}

func newRestartLab(t *testing.T) *restartLab {
	l := &restartLab{probes: newWire()}
	l.ledger, _, _ = decider(t, func(c *leader.DeciderConfig) {
		c.Answers = l.probes.answers
		c.HostResponds = func(context.Context, netip.Addr) bool { return !l.hostDead.Load() }
	})
	l.client(egressGateway("gw1", 1))
	connect(l.db, 0xa1, 0xb1)
	l.client(&model.Network{ID: "out", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress})
	l.client(&model.Network{ID: "app", Type: model.NetworkVXLAN})
	l.client(&model.Router{Name: "egress", Internal: []string{"app"}, External: &model.External{NetworkID: "out"}})
	l.client(&model.Router{Name: "r1"})
	time.Sleep(time.Minute)
	l.client(egressGateway("gw2", 2))
	connect(l.db, 0xa2, 0xb2)
	time.Sleep(time.Minute)
	return l
}

func (l *restartLab) stopSwitch() {
	l.db.SwitchDisconnected(0xa1, "closed")
	l.db.SwitchDisconnected(0xb1, "closed")
	l.failProbes()
}

func (l *restartLab) failProbes() {
	l.probes.say(decide.Mute)
	l.db.NextHopObserved(model.NextHop{Reachable: []string{"gw2"}, Unreachable: []string{"gw1"}})
}

func (l *restartLab) expect(t *testing.T, after time.Duration, router, want string) {
	t.Helper()
	time.Sleep(after)
	if got := l.db.Snapshot().RouterStatus(router).Gateway; got != want {
		t.Errorf("%s later, router %s is on %s, want %s", after, router, got, want)
	}
}

func TestARouterOnTheNodeEgressWaitsForARestart(t *testing.T) {
	const moment = 10 * time.Millisecond
	for name, run := range map[string]func(*testing.T, *restartLab){
		"the switch returns late, twice": func(t *testing.T, l *restartLab) {
			for range 2 {
				l.stopSwitch()
				time.Sleep(9 * time.Second)
				connect(l.db, 0xa1, 0xb1)
				time.Sleep(3 * time.Second)
				l.db.NextHopObserved(model.NextHop{})
				l.expect(t, time.Minute, "egress", "gw1")
			}
		},
		"the switch stays away": func(t *testing.T, l *restartLab) {
			l.stopSwitch()
			l.expect(t, moment, "r1", "gw2")
			l.expect(t, 9*time.Second, "egress", "gw1")
			l.expect(t, time.Second, "egress", "gw2")
		},
		"it returns without tunnels": func(t *testing.T, l *restartLab) {
			l.stopSwitch()
			time.Sleep(time.Second)
			connect(l.db, 0xa1, 0xb1)
			l.expect(t, 6*time.Second, "egress", "gw2")
		},
		"the host shuts down": func(t *testing.T, l *restartLab) {
			l.stopSwitch()
			l.expect(t, time.Second+moment, "egress", "gw1")
			l.hostDead.Store(true)
			l.expect(t, time.Second, "egress", "gw2")
		},
		"the host loses power": func(t *testing.T, l *restartLab) {
			l.db.SwitchChanged(0xa1, func(sw *model.Switch) { sw.Silent = true })
			l.failProbes()
			l.expect(t, moment, "egress", "gw2")
		},
		"the gateway is drained": func(t *testing.T, l *restartLab) {
			l.stopSwitch()
			drained := egressGateway("gw1", 1)
			drained.Drained = true
			l.client(drained)
			l.expect(t, moment, "egress", "gw2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(t, newRestartLab(t)) })
		})
	}
}
