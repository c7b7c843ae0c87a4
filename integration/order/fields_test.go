package order

import (
	"math/rand/v2"
	"testing"

	"kvnet/internal/test/rulefields"
	"kvnet/model"
	"kvnet/model/state"
)

// The statuses are not drawn here, because the real leader decides them.
func TestEveryFieldThatRulesReadIsDrawn(t *testing.T) {
	db := state.New()
	w := &world{t: t, rnd: rand.New(rand.NewPCG(1, 0)), db: db, store: &memory{db: db}}
	drawn := rulefields.Drawn{}
	for range 200 {
		for _, write := range []func(){w.node, w.network, w.router, w.port, w.floatingIP, w.balancer, w.group, w.firewallPolicy} {
			write()
		}
		for _, kind := range model.WantedKinds {
			for o := range db.Snapshot().Objects(kind) {
				drawn.Add(o)
			}
		}
	}
	drawn.Check(t, map[string]string{
		"Node.PhysIntfs.PhysBridge": "physical bridges are not simulated",
	})
}
