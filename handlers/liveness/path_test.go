package liveness

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
)

var (
	upstreamIP  = netip.MustParseAddr("172.16.0.1")
	upstreamMAC = model.MAC{2, 0, 0, 0, 0, 1}
)

func (l *lab) reportInside(reachable, unreachable []string) {
	l.db.NextHopObserved(model.NextHop{NetworkID: "inside", Reachable: reachable, Unreachable: unreachable})
}

func onlyExternal(o map[string]model.Object) { o["router"].(*model.Router).Internal = nil }
func onlyInternal(o map[string]model.Object) { o["router"].(*model.Router).EnableSNAT = false }

// otherUplinks gives gw2 only the external uplink, which it then takes for the internal network too.
func otherUplinks(o map[string]model.Object) {
	o["gw1"].(*model.Node).PhysIntfs = []model.PhysicalIntf{{Network: "ext", Intf: "eth1"}, {Network: "flt", Intf: "eth2"}}
	o["gw2"].(*model.Node).PhysIntfs = []model.PhysicalIntf{{Network: "ext", Intf: "eth1"}}
	o["gw2 status"].(*model.NodeStatus).OnlyExternalUplink = true
}

func TestSilenceCountsOnlyOnAWorkingPath(t *testing.T) {
	gw1, gw2 := []string{"gw1"}, []string{"gw2"}
	for name, run := range map[string]func(*testing.T){
		"another wire": func(t *testing.T) {
			l := newLab(t, otherUplinks)
			l.answers = only(outer)
			defer l.run()()
			l.expect(3*time.Second, decide.Serves)
		},
		"another wire, and no other address to probe": func(t *testing.T) {
			l := newLab(t, func(o map[string]model.Object) { otherUplinks(o); onlyInternal(o) })
			defer l.run()()
			l.expect(time.Minute, decide.Inconclusive)
		},
		"an internal path of which a new leader knows nothing yet": func(t *testing.T) {
			l := newLab(t, nil)
			l.answers = only(outer)
			l.reportInside(nil, nil)
			defer l.run()()
			l.expect(5*time.Second, decide.Serves)
			l.reportInside(gw2, nil)
			l.expect(2*time.Second, decide.Fails)
		},
		"an upstream router that responds to nobody": func(t *testing.T) {
			l := newLab(t, onlyExternal)
			l.answers, l.noWitness = silence, true
			defer l.run()()
			l.expect(9*time.Second, decide.Inconclusive)
			l.expect(3*time.Second, decide.Mute)
		},
		"an external path that was broken before": func(t *testing.T) {
			l := newLab(t, onlyExternal)
			l.answers, l.noWitness = silence, true
			l.connect(old)
			l.db.NextHopObserved(model.NextHop{NetworkID: "outside", IP: upstreamIP, Reachable: gw1, Unreachable: gw2})
			defer l.run()()
			l.db.SwitchDisconnected(old, "cut off")
			l.db.NextHopObserved(model.NextHop{NetworkID: "outside", IP: upstreamIP})
			l.expect(time.Minute, decide.Inconclusive)
			l.set(func() { l.noWitness = false })
			l.expect(2*time.Second, decide.Fails)
		},
		"a dead gateway, and a standby that reaches one of two networks": func(t *testing.T) {
			l := newLab(t, nil)
			l.answers = silence
			l.connect(old)
			l.reportInside(gw1, gw2)
			defer l.run()()
			l.db.SwitchDisconnected(old, "cut off")
			l.expect(350*time.Millisecond, decide.Fails)
		},
		"the same, but the gateway has yet to connect and may only lack the other": func(t *testing.T) {
			l := newLab(t, nil)
			l.answers = silence
			l.reportInside(nil, gw2)
			defer l.run()()
			l.expect(9*time.Second, decide.Inconclusive)
			l.reportInside(gw2, nil)
			l.expect(2*time.Second, decide.Fails)
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, run) })
	}
}
