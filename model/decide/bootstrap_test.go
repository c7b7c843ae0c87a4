package decide_test

import (
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// A node goes through its life by what is known of its database and its switches. Each
// step stands on the state that the steps before have led to.
func TestLifeOfANode(t *testing.T) {
	const refused = "ovsdb at 192.0.2.1:6650 refused the connection"
	type known struct {
		host     *model.Host
		switches []model.DPID // that are connected
		down     bool         // the interface to the outside is
	}
	all := []model.DPID{1, 2, 3}
	managed := func(settled bool) *model.Host { return &model.Host{Managed: true, Settled: settled} }
	type step struct {
		known
		state  model.NodeState
		reason string
	}
	for _, c := range []struct {
		law   string
		steps []step
	}{
		{"kvnet makes the bridges", []step{
			{known{}, model.NodeInit, "no OpenFlow connection from br-int, br-tun, br-out"},
			{known{host: managed(false), switches: all[:2]}, model.NodeDeviceCreated, "no OpenFlow connection from br-out"},
			{known{host: managed(false), switches: all}, model.NodeDeviceCreated, "the bridges are being made"},
			{known{host: managed(true), switches: all}, model.NodeComplete, ""},
			{known{host: managed(false), switches: all}, model.NodeComplete, ""},
		}},
		{"the database refuses", []step{
			{known{host: &model.Host{Reason: refused}}, model.NodeInit, refused},
		}},
		{"others make the bridges", []step{
			{known{host: &model.Host{Reason: refused}, switches: all}, model.NodeComplete, "kvnet doesn't manage the bridges: " + refused},
		}},
		{"the database goes", []step{
			{known{host: managed(true), switches: all}, model.NodeComplete, ""},
			{known{host: &model.Host{Reason: refused}, switches: all}, model.NodeComplete, "kvnet doesn't manage the bridges: " + refused},
			{known{host: &model.Host{Reason: refused}, switches: all[1:]}, model.NodeIncomplete, refused},
			{known{host: &model.Host{Reason: refused}, switches: all}, model.NodeComplete, "kvnet doesn't manage the bridges: " + refused},
		}},
		{"OpenFlow goes and the database stays", []step{
			{known{host: managed(true), switches: all}, model.NodeComplete, ""},
			{known{host: managed(true), switches: all[1:]}, model.NodeIncomplete, "no OpenFlow connection from br-int"},
		}},
		{"an interface to the outside goes down", []step{
			{known{switches: all}, model.NodeComplete, ""},
			{known{switches: all, down: true}, model.NodeIncomplete, "interface eth1 to physical network out is down"},
			{known{switches: all}, model.NodeComplete, ""},
		}},
		{"an interface doesn't exist", []step{
			{known{host: &model.Host{Managed: true, Settled: true, Faults: []string{"no eth1"}}, switches: all}, model.NodeDeviceCreated, "no eth1"},
		}},
		{"a network can't be made", []step{
			{known{host: &model.Host{Managed: true, Settled: true, OtherFaults: []string{"segmentId twice"}}, switches: all}, model.NodeComplete, "segmentId twice"},
		}},
	} {
		t.Run(c.law, func(t *testing.T) {
			db := state.New()
			n := &model.Node{Hostname: "gw1", Type: model.NodeGateway, IntegrationBridge: "of:0000000000000001", TunnelBridge: "of:0000000000000002",
				PhysIntfs: []model.PhysicalIntf{{Network: "out", Intf: "eth1", PhysBridge: "of:0000000000000003"}}}
			apply(t, db, n)
			macs := decide.NewExternalMACs()
			for i, s := range c.steps {
				if s.host != nil {
					s.host.Hostname = "gw1"
				}
				db.HostsObserved([]state.Observation{{Hostname: "gw1", Host: s.host}})
				for _, d := range all {
					db.SwitchDisconnected(d, "test")
				}
				for _, d := range s.switches {
					db.SwitchConnected(model.Switch{DPID: d}, []model.SwitchPort{{DPID: d, Name: "eth1", Number: 1, Enabled: !s.down}})
				}
				st := decide.Node(db.Snapshot(), n, true, macs)
				if st.State != s.state || st.Reason != s.reason {
					t.Errorf("step %d: %s, %q; want %s, %q", i, st.State, st.Reason, s.state, s.reason)
				}
				apply(t, db, st)
			}
		})
	}
}
