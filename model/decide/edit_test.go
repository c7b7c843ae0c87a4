package decide_test

import (
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

func TestAWorkingGatewayStaysOperableThroughAnEdit(t *testing.T) {
	addUplink := func(n *model.Node) {
		n.PhysIntfs = []model.PhysicalIntf{{Network: "new", Intf: "eth1", PhysBridge: "of:3"}}
	}
	for name, c := range map[string]struct {
		before   model.NodeType
		edit     func(*model.Node)
		operable bool
	}{
		"an init request": {model.NodeGateway, func(*model.Node) {}, true},
		"a new uplink":    {model.NodeGateway, addUplink, true},
		"another br-int":  {model.NodeGateway, func(n *model.Node) { n.IntegrationBridge = "of:4" }, false},
		"a new gateway":   {model.NodeWorker, func(n *model.Node) { n.Type = model.NodeGateway }, false},
	} {
		t.Run(name, func(t *testing.T) {
			db, macs := state.New(), decide.NewExternalMACs()
			next := func() *model.NodeStatus {
				st := decide.Node(db.Snapshot(), db.Snapshot().Node("gw1"), true, macs)
				apply(t, db, st)
				return st
			}
			apply(t, db, &model.Node{Hostname: "gw1", Type: c.before, IntegrationBridge: "of:1", TunnelBridge: "of:2"})
			db.HostsObserved([]state.Observation{{Hostname: "gw1", Host: &model.Host{Hostname: "gw1", Managed: true, Settled: true}}})
			db.SwitchConnected(model.Switch{DPID: 1}, nil)
			db.SwitchConnected(model.Switch{DPID: 2}, nil)
			if st := next(); st.State != model.NodeComplete {
				t.Fatalf("before the edit: %+v", st)
			}

			edited := *db.Snapshot().Node("gw1")
			edited.InitRequest++
			c.edit(&edited)
			apply(t, db, &edited)
			for range 2 { // the second decision starts from the first
				if st := next(); st.State == model.NodeComplete || st.Operable() != c.operable {
					t.Errorf("while the host is configured: %+v", st)
				}
			}
			db.SwitchDisconnected(2, "test")
			if st := next(); st.Operable() {
				t.Errorf("without br-tun: %+v", st)
			}
		})
	}
}
