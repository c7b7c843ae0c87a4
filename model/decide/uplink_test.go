package decide_test

import (
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

func TestAGatewayHasOnlyItsExternalUplinkIfBrIntHasNoOtherPort(t *testing.T) {
	db, external := state.New(), "external"
	n := &model.Node{Hostname: "gw1", Type: model.NodeGateway, IntegrationBridge: "of:1", TunnelBridge: "of:2", GatewayBridgeName: &external}
	apply(t, db, n)
	for _, c := range []struct {
		ports []string
		want  bool
	}{
		{[]string{"br-int", "int-to-tun", "int-to-external"}, true},
		{[]string{"int-to-external", "int-to-lan"}, false},
		{[]string{"int-to-external"}, true},
		{[]string{"int-to-external", "eth1"}, false},
		{[]string{"br-int", "int-to-tun"}, false},
	} {
		var ports []model.SwitchPort
		for i, name := range c.ports {
			ports = append(ports, model.SwitchPort{DPID: 1, Name: name, Number: uint32(i + 1)})
		}
		db.SwitchConnected(model.Switch{DPID: 1}, ports)
		for _, when := range []string{"connected", "disconnected"} {
			st := decide.Node(db.Snapshot(), n, true, decide.NewExternalMACs())
			if st.OnlyExternalUplink != c.want {
				t.Errorf("%s with %q: %t, want %t", when, c.ports, st.OnlyExternalUplink, c.want)
			}
			apply(t, db, st)
			db.SwitchDisconnected(1, "test")
		}
	}
}
