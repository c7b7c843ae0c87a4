package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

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

func TestRoutersLeaveACordonedGatewayUnlessThatEndsTheirConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newRestartLab(t)
		edit := func(name string, i int, cordoned, drained bool) {
			n := egressGateway(name, i)
			n.Cordoned, n.Drained = cordoned, drained
			l.client(n)
		}
		edit("gw2", 2, true, false)
		edit("gw1", 1, true, false)
		l.expect(t, time.Minute, "r1", "gw1") // no other gateway is better
		edit("gw2", 2, false, false)
		l.expect(t, time.Minute, "r1", "gw2")
		l.expect(t, time.Minute, "egress", "gw1")
		l.client(&model.Router{Name: "new", Gateway: "gw1", GatewayWrite: 1})
		l.expect(t, time.Millisecond, "new", "gw2")

		edit("gw2", 2, false, true) // a site may have cordoned its gateways for good
		l.expect(t, time.Minute, "r1", "gw1")
		edit("gw2", 2, false, false)
		edit("gw1", 1, true, true)
		l.expect(t, time.Minute, "egress", "gw2")
	})
}
