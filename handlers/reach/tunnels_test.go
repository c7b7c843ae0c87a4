package reach

import (
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/bridges"
)

func TestBFDIsReadAgainForSwitchesAndTunnelsButNotForVMs(t *testing.T) {
	db := handlertest.NewCloud(t).DB.Snapshot()
	worker, gateway := db.Node("w1"), db.Node("gw1")
	for o, want := range map[model.Object]bool{
		&model.Switch{DPID: worker.TunnelDPID()}:                                            true,
		&model.Switch{DPID: gateway.GatewayDPID()}:                                          true,
		&model.SwitchPort{DPID: worker.TunnelDPID(), Name: "vxlan"}:                         true,
		&model.SwitchPort{DPID: worker.TunnelDPID(), Name: bridges.BFDPort(gateway.DataIP)}: true,
		&model.SwitchPort{DPID: gateway.TunnelDPID(), Name: bridges.BFDPort(worker.DataIP)}: true,
		&model.SwitchPort{DPID: worker.IntegrationDPID(), Name: "tap1"}:                     false,
		&model.SwitchPort{DPID: model.TenantDPID("w1", 1000), Name: "tap2"}:                 false,
	} {
		for event, c := range map[string]model.Change{"added": {New: o}, "changed": {Old: o, New: o}, "deleted": {Old: o}} {
			c.Kind = o.Kind()
			if got := affectsBFD(db, c); got != want {
				t.Errorf("%s %s is %s: got %t, want %t", o.Kind(), o.Key(), event, got, want)
			}
		}
	}
}
