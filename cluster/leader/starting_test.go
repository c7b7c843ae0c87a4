package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/model"
)

// A new leader learns of the gateways' faults one by one, so the first that it hears of moves no router.
func TestANewLeaderMovesARouterOnlyToAGatewayThatIsKnownToBeFit(t *testing.T) {
	gw1, gw2, both := []string{"gw1"}, []string{"gw2"}, []string{"gw1", "gw2"}
	for name, run := range map[string]func(uplinked){
		"the other gateway has another fault": func(u uplinked) {
			u.db.NextHopObserved(model.NextHop{NetworkID: "lan", Reachable: gw1, Unreachable: gw2})
			u.expect(time.Hour, "gw1")
		},
		"the other gateway is fit": func(u uplinked) {
			u.db.NextHopObserved(model.NextHop{NetworkID: "lan", Reachable: both})
			u.expect(0, "gw2")
		},
		"nothing more becomes known": func(u uplinked) {
			u.expect(4*time.Second, "gw1")
			u.expect(2*time.Second, "gw2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _, _ := decider(t, func(c *leader.DeciderConfig) { c.Grace = 10 * time.Second })
				u := uplinked{ledger: l, t: t}
				l.client(&model.Network{ID: "out", Type: model.NetworkFLAT})
				l.client(&model.Network{ID: "lan", Type: model.NetworkFLAT})
				l.client(u.router())
				for i := 1; i <= 2; i++ {
					u.addDedicated(i)
					u.expect(time.Second, "gw1")
				}
				u.db.NextHopObserved(model.NextHop{NetworkID: "out", IP: upstream, Reachable: gw2, Unreachable: gw1})
				u.expect(3*time.Second, "gw1")
				run(u)
			})
		})
	}
}
