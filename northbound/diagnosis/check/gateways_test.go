package check

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestASiteWithManyGatewaysIsToldToChooseAFew(t *testing.T) {
	for name, tc := range map[string]struct {
		gateways       int
		written        model.Written
		uplink, remedy string
	}{
		"few enough":  {100, from("Node", "", "n"), model.NodeEgress, ""},
		"node egress": {101, from("Node", "", "n"), model.NodeEgress, "chart value nodeEgressSelector"},
		"LAN":         {101, from("Node", "", "n"), "lan", "chart value gateways"},
		"packages":    {101, model.Written{}, model.NodeEgress, "keep about eight gateways"},
	} {
		t.Run(name, func(t *testing.T) {
			var nodes []model.Object
			for i := range 150 {
				nodes = append(nodes, &model.Node{
					Written: tc.written, Hostname: fmt.Sprint("n", i), Type: model.NodeWorker,
					EnableGateway: i < tc.gateways, PhysIntfs: []model.PhysicalIntf{{Network: tc.uplink}},
				})
			}
			db := state.New()
			must(t, db.Replace(1, nodes))
			db.HostsObserved([]state.Observation{{Hostname: "n0", Host: &model.Host{Hostname: "n0", Agent: model.AgentReport{Version: "v1"}}}})
			c := &checker{DB: db.Snapshot()}
			c.gatewayCount()
			found := c.rootCauses()
			if tc.remedy == "" {
				expect(t, found)
				return
			}
			expect(t, found, "warning gateway: 101 nodes are gateways")
			if len(found) == 1 && !strings.Contains(found[0].Cure, tc.remedy) {
				t.Errorf("the remedy is %q, want %q", found[0].Cure, tc.remedy)
			}
		})
	}
}

func TestADrainedGatewayThatRunsARouterMustNotBeStopped(t *testing.T) {
	db := state.New()
	must(t, db.Replace(1, []model.Object{&model.RouterStatus{Name: "r", Gateway: "gw1"}}))
	c := &checker{DB: db.Snapshot()}
	for gateway, runsRouter := range map[string]bool{"gw1": true, "gw2": false} {
		if text := c.drainedText(&model.Node{Hostname: gateway}); strings.Contains(text, "but runs 1 router") != runsRouter {
			t.Errorf("%s: %s", gateway, text)
		}
	}
}
