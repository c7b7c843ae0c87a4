package check

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/tap"
)

func TestTheTestsOfARouterThatHasMovedAreSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := state.New()
		engine := reconcile.New(reconcile.Config{DB: db, Logger: slog.New(slog.DiscardHandler), Metrics: reconcile.NewMetrics(prometheus.NewRegistry())})
		var running sync.WaitGroup
		running.Go(func() { _ = engine.Run(t.Context()) })
		t.Cleanup(running.Wait)
		router := &model.Router{Created: 1, Modified: 1, Name: "r"}
		runOn := func(revision int64, gateway string) {
			meta := model.Meta{Created: 1, Modified: revision}
			node := &model.Node{Meta: meta, Hostname: gateway, Type: model.NodeGateway, IntegrationBridge: "of:00000000000000a1"}
			if err := db.Replace(revision, []model.Object{router, node, &model.RouterStatus{Meta: meta, Name: "r", Life: 1, Gateway: gateway}}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}

		runOn(1, "gw1")
		c := &checker{DB: db.Snapshot(), Engine: engine}
		evaluated := 0
		evaluate := c.unlessMoved(router, []evaluation{func(tap.Seen) { evaluated++ }})
		for i, gateway := range []string{"gw1", "gw2"} {
			runOn(int64(2+i), gateway)
			if evaluate(nil); evaluated != 1 {
				t.Errorf("on %s, the test has been evaluated %d times, want once", gateway, evaluated)
			}
		}
	})
}
