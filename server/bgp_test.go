package server

import (
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestOnlyAGatewayThatFollowsTheStoreVouchesForIt(t *testing.T) {
	const generation = 7
	for name, c := range map[string]struct {
		node       model.NodeType
		sw         model.Switch
		own, other int
	}{
		"its gateway":                  {model.NodeGateway, model.Switch{Generation: generation}, 1, 0},
		"a gateway of another store":   {model.NodeGateway, model.Switch{Foreign: true}, 0, 1},
		"a store that was rolled back": {model.NodeGateway, model.Switch{Generation: generation + 1}, 0, 1},
		"a worker, without gateways":   {model.NodeWorker, model.Switch{Generation: generation}, 1, 0},
	} {
		c.sw.DPID = 1
		c.sw.Connected = true
		db := state.New()
		if err := db.Replace(1, []model.Object{&model.Node{Hostname: "n", Type: c.node, IntegrationBridge: model.DeviceID(c.sw.DPID.String())}}); err != nil {
			t.Fatal(err)
		}
		db.SwitchConnected(c.sw, nil)
		if own, other := countGateways(db.Snapshot(), generation); own != c.own || other != c.other {
			t.Errorf("%s: %d own and %d other gateways", name, own, other)
		}
	}
}
