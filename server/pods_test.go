package server

import (
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// confirmedSwitches is a ruleProgress whose plan is up to date.
type confirmedSwitches map[model.DPID]bool

func (confirmedSwitches) HasPlannedFor(func(state.Snapshot) bool) bool { return true }

func (c confirmedSwitches) HasConfirmed(d model.DPID, _ func(flow.Owner) bool) bool { return c[d] }

func TestAPodWaitsForItsSwitchAndBrieflyForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const peer = "of:0000000000000002"
		db := state.New()
		port := &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: "app"}
		for _, o := range []model.Object{
			port, &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 2}, NetworkID: "app", DeviceID: peer},
			&model.Node{Hostname: "w2", Type: model.NodeWorker, IntegrationBridge: peer}, &model.Switch{DPID: 2, Connected: true},
		} {
			if err := db.Apply(1, []state.Event{{Kind: o.Kind(), Key: o.Key(), Object: o}}); err != nil {
				t.Fatal(err)
			}
		}
		confirmed := confirmedSwitches{}
		r := newPodResponder(db, confirmed, func(*model.Interface) (string, *model.Port, bool) { return "response", port, true })
		expect := func(when string, want bool) {
			t.Helper()
			if _, got := r.respond(&model.Interface{Name: "kv1", DPID: 1}); got != want {
				t.Errorf("%s: responds %t", when, got)
			}
			time.Sleep(peerTimeout)
		}
		expect("at first", false)
		expect("later, without its switch", false)
		confirmed[1] = true
		expect("without the other switch", false)
		expect("after the timeout", true)
		confirmed[2] = true
		expect("with both switches", true)
		clear(confirmed)
		port = nil
		expect("a refusal", true)
	})
}
