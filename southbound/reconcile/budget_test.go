package reconcile

import (
	"testing"
	"time"

	"kvnet/southbound/reconcile/internal/switchsync"
)

func TestANewLeaderReadsGatewaysFirstUnlessTheyHang(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		rules := rulesOf(t, 40, switchsync.LargeTransfer)
		for i := range rules {
			rules[i].Switch = 3
		}
		w.want("large", rules...)
		w.settled()
		before := w.switches[3].Counts().FlowQueries
		expect := func(when string, want int) {
			if n := w.switches[3].Counts().FlowQueries - before; n != want {
				w.t.Errorf("%s: the worker was read %d times, want %d", when, n, want)
			}
		}
		w.takeOver()
		time.Sleep(gatewayHeadStart / 2)
		expect("the gateways respond", 1)
		w.switches[1].Freeze()
		w.takeOver()
		time.Sleep(gatewayHeadStart / 2)
		expect("a gateway hangs", 1)
		time.Sleep(gatewayHeadStart)
		expect("after the head start", 2)
	})
}
