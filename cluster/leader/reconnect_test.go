package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/decide"
)

// disconnectedForAMinute returns a cluster in which gw1 has no control connection, but still forwards for r1.
func disconnectedForAMinute(t *testing.T) (*ledger, *wire) {
	t.Helper()
	probes := newWire()
	l := beside(t, func(c *leader.DeciderConfig) { c.Answers = probes.answers })
	l.db.SwitchDisconnected(0xa1, "timeout")
	l.db.SwitchDisconnected(0xb1, "timeout")
	probes.say(decide.Serves)
	time.Sleep(time.Minute)
	return l, probes
}

func TestBridgesOfAGatewayReconnectOneByOne(t *testing.T) {
	for name, c := range map[string]struct {
		bridges []model.DPID
		want    string
	}{
		"br-int first": {[]model.DPID{0xa1, 0xb1}, "gw1"},
		"br-tun first": {[]model.DPID{0xb1, 0xa1}, "gw1"},
		"br-tun never": {[]model.DPID{0xa1}, "gw2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, probes := disconnectedForAMinute(t)
				for _, bridge := range c.bridges {
					connect(l.db, bridge)
					if bridge == 0xa1 {
						probes.say(decide.NotKnown) // probing ends
					}
					time.Sleep(2 * time.Second)
				}
				time.Sleep(2 * time.Second)
				if got := l.db.Snapshot().RouterStatus("r1").Gateway; got != c.want {
					t.Errorf("the router is on %s, want %s", got, c.want)
				}
			})
		})
	}
}

func TestProbeResultsAreNotJudgedByAnOlderState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, probes := disconnectedForAMinute(t)
		// The decider wakes for the results, and the gateway reconnects before it has read them.
		probes.mu.Lock()
		close(probes.changed)
		connect(l.db, 0xa1, 0xb1)
		probes.said, probes.changed = nil, make(chan struct{})
		probes.mu.Unlock()
		time.Sleep(time.Minute)
		if got := l.db.Snapshot().RouterStatus("r1").Gateway; got != "gw1" {
			t.Errorf("the router moved to %s", got)
		}
	})
}
