package leader_test

import (
	"testing"
	"testing/synctest"

	"kvnet/model"
	"kvnet/model/state"
)

// drained is gw1 as `kvnet gateway drain` leaves it.
func drained() *model.Node {
	n := gateway("gw1", 1)
	n.Drained = true
	return n
}

func TestRoutersLeaveADrainedGatewayOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := beside(t, nil)
		l.client(&model.Router{Name: "r2", Gateway: "gw1", GatewayWrite: 1})
		eventually(t, l.db, "the written gateway", gatewayIs("r2", "gw1"))
		l.client(drained())
		both := func(s state.Snapshot) bool { return gatewayIs("r1", "gw2")(s) && gatewayIs("r2", "gw2")(s) }
		eventually(t, l.db, "the first router", func(s state.Snapshot) bool {
			return (gatewayIs("r1", "gw2")(s) || gatewayIs("r2", "gw2")(s)) && !both(s)
		})
		eventually(t, l.db, "the second router", both)

		l.client(&model.Router{Name: "r3", Gateway: "gw1", GatewayWrite: 1})
		eventually(t, l.db, "a new router on the other gateway", gatewayIs("r3", "gw2"))
		l.client(gateway("gw1", 1))
		l.client(&model.Router{Name: "r4", Gateway: "gw1", GatewayWrite: 1})
		eventually(t, l.db, "a new router on the gateway that serves again", gatewayIs("r4", "gw1"))
		if !both(l.db.Snapshot()) {
			t.Error("a router has moved back by itself")
		}
	})
}

func TestRoutersStayOnADrainedGatewayUntilAnotherOneCanServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, _ := decider(t, nil)
		l.client(drained())
		connect(l.db, 0xa1, 0xb1)
		l.client(&model.Router{Name: "r1"})
		eventually(t, l.db, "the only gateway", gatewayIs("r1", "gw1"))
		l.client(gateway("gw2", 2))
		connect(l.db, 0xa2, 0xb2)
		eventually(t, l.db, "the other gateway", gatewayIs("r1", "gw2"))
	})
}
