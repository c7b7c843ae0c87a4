package zones

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// recorder counts the flushes of zone 1.
type recorder struct {
	Conn
	unwanted []*ruleset.Flow
	flushes  int
}

func (*recorder) Target() ruleset.Target      { return ruleset.Target{} }
func (*recorder) Busy() bool                  { return false }
func (*recorder) ExpectRemoval(uint64)        {}
func (r *recorder) Unwanted() []*ruleset.Flow { return r.unwanted }

func (r *recorder) SendAll(_ context.Context, msgs []openflow.Message) error {
	if len(msgs) > 0 && reflect.DeepEqual(msgs[0], openflow.FlushZone(1)) {
		r.flushes++
	}
	return nil
}

func TestAZoneIsFlushedOnlyAfterItsRulesAreWithdrawnAndConfirmedGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := state.New()
		gateway := &model.Node{Hostname: "here", Type: model.NodeGateway, IntegrationBridge: model.DeviceID(model.DPID(1).String())}
		if err := db.Replace(1, []model.Object{gateway}); err != nil {
			t.Fatal(err)
		}
		var tracker *Tracker
		registry := NewRegistry(func(model.DPID) *Tracker { return tracker })
		tracker = registry.NewTracker(slog.New(slog.DiscardHandler))
		conn := &recorder{}
		expect := func(when string, published uint64, want int) {
			for _, event := range registry.TakeEvents(published)[1] {
				event()
			}
			conn.flushes = 0
			for range 3 {
				if _, err := tracker.Sweep(t.Context(), conn); err != nil {
					t.Fatal(err)
				}
				time.Sleep(FlushDelay)
			}
			if conn.flushes != want {
				t.Errorf("%s: %d flushes, want %d", when, conn.flushes, want)
			}
		}
		leaves := model.Change{Kind: model.KindRouterStatus, Old: &model.RouterStatus{Zone: 1, Gateway: "here"}, New: &model.RouterStatus{Zone: 1, Gateway: "there"}}
		registry.Follow(1, db.Snapshot(), []model.Change{leaves})
		expect("the planner is busy", 0, 0)

		// A rule of the version before is sent only now.
		rule := &flow.Rule{Match: flow.Match{EthType: flow.EthTypeIPv4}, Actions: []flow.Action{flow.CT{Commit: true, Zone: 1}}}
		conn.unwanted = []*ruleset.Flow{{Claims: slices.Collect(new(ruleset.Encoder).Block("o", []*flow.Rule{rule}, nil).Rules())}}
		if err := tracker.Sending(t.Context(), conn, conn.unwanted); err != nil {
			t.Fatal(err)
		}
		expect("its deletion is not confirmed", 1, 0)
		conn.unwanted = nil
		expect("it is gone", 1, 1)
	})
}
