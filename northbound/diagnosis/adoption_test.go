package diagnosis

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAnAdoptionNamesBridgesThatAreAwayAndVMsThatItCutsOff(t *testing.T) {
	db := state.New()
	if err := db.Replace(1, []model.Object{
		&model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000c1", TunnelBridge: "of:00000000000000d1"},
		&model.Policy{SecurityGroups: model.SecurityGroupsONOS}, &model.Port{VMName: "vm1"},
	}); err != nil {
		t.Fatal(err)
	}
	db.SwitchConnected(model.Switch{DPID: 0xc1, Connected: true, Role: model.RoleMaster}, nil)
	if got := OfAdoption(db.Snapshot()); len(got) != 2 || !strings.HasPrefix(got[0], "br-tun of w1 is left out") || !strings.Contains(got[1], "VM vm1") {
		t.Errorf("warnings: %q", got)
	}
}
