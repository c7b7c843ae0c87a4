package holddown

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// fleet is switch 1, which has confirmed the versions up to a number. Each revision has the version with its number.
type fleet struct{ planned, confirmed atomic.Int64 }

func (f *fleet) Progress() (int64, uint64) { return f.planned.Load(), uint64(f.planned.Load()) }
func (*fleet) Programmed() []model.DPID    { return []model.DPID{1} }
func (f *fleet) Clean(_ model.DPID, version uint64, _ int64) bool {
	return uint64(f.confirmed.Load()) >= version
}

func TestAHoldDownWaitsForThePlannerTheSwitchesAndTheTenantBridge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := state.New()
		hold := &model.HoldDown{Meta: model.Meta{Modified: 5}, Identifier: "segment 7", Segment: 7}
		node := &model.Node{Hostname: "w", TunnelBridge: model.DeviceID(model.DPID(1).String())}
		if err := db.Replace(5, []model.Object{hold, node}); err != nil {
			t.Fatal(err)
		}
		var switches fleet
		end := func(context.Context, []*model.HoldDown) (int64, error) { return 6, db.Replace(6, nil) }
		go (&Releaser{DB: db, Switches: &switches, End: end, Logger: slog.New(slog.DiscardHandler)}).Run(t.Context())
		expect := func(when string, held bool) {
			if time.Sleep(time.Hour); hasHoldDowns(db.Snapshot()) != held {
				t.Fatalf("%s: held down: %t", when, !held)
			}
		}
		expect("the write is not planned", true)
		switches.planned.Store(5)
		expect("the switch is behind", true)
		db.SwitchConnected(model.Switch{DPID: 1}, []model.SwitchPort{{DPID: 1, Name: model.TunnelPatchPort(7)}})
		switches.planned.Store(9)
		switches.confirmed.Store(5)
		expect("the tenant bridge is not connected", true)
		db.SwitchConnected(model.Switch{DPID: model.TenantDPID("w", 7)}, nil)
		expect("all have confirmed it", false)
	})
}
