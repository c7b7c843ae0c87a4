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
	"kvnet/southbound/reconcile/internal/switchsync"
)

// fleet is switch 1 and those that are connected. They have taken the versions up to a number.
type fleet struct {
	db        *state.DB
	plan      atomic.Pointer[Plan]
	confirmed atomic.Uint64
}

func (f *fleet) Plan() *Plan            { return f.plan.Load() }
func (*fleet) Programmed() []model.DPID { return []model.DPID{1} }
func (*fleet) LostAt(model.DPID) int64  { return 0 }

func (f *fleet) Contents(d model.DPID) *switchsync.Contents {
	if d != 1 && f.db.Snapshot().Switch(d) == nil {
		return nil
	}
	return &switchsync.Contents{Connected: true, Known: true, Version: f.confirmed.Load()}
}

func TestAHoldDownWaitsForThePlannerTheSwitchesAndTheTenantBridge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := state.New()
		switches := fleet{db: db}
		switches.plan.Store(&Plan{DB: db.Snapshot()})
		hold := &model.HoldDown{Modified: 5, Identifier: "segment 7", Segment: 7}
		node := &model.Node{Hostname: "w", TunnelBridge: model.DeviceID(model.DPID(1).String())}
		if err := db.Replace(5, []model.Object{hold, node}); err != nil {
			t.Fatal(err)
		}
		end := func(context.Context, []*model.HoldDown) (int64, error) { return 6, db.Replace(6, nil) }
		go New(db, &switches, nil, slog.New(slog.DiscardHandler)).Run(t.Context(), end)
		expect := func(when string, held bool) {
			if time.Sleep(time.Minute); (db.Snapshot().Len(model.KindHoldDown) > 0) != held {
				t.Fatalf("%s: held down: %t", when, !held)
			}
		}
		expect("the write is not planned", true)
		switches.plan.Store(&Plan{db.Snapshot(), 5})
		expect("the switch is behind", true)
		db.SwitchConnected(model.Switch{DPID: 1}, []model.SwitchPort{{DPID: 1, Name: model.TunnelPatchPort(7)}})
		switches.plan.Store(&Plan{db.Snapshot(), 9})
		switches.confirmed.Store(5)
		expect("the tenant bridge is not connected", true)
		db.SwitchConnected(model.Switch{DPID: model.TenantDPID("w", 7)}, nil)
		expect("all have confirmed it", false)
	})
}
