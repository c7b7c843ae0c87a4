package server

import (
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

func TestACaptureEndsWhenItsPortLeavesTheInterface(t *testing.T) {
	t.Parallel()
	meta := model.Meta{Created: 1, Modified: 1}
	source := &model.Node{Meta: meta, Hostname: "w1", IntegrationBridge: "of:0000000000000001"}
	target := &model.Node{Meta: meta, Hostname: "w2", IntegrationBridge: "of:0000000000000002"}
	port := &model.Port{Meta: meta, MAC: model.MAC{2, 0, 0, 0, 0, 1}, VMName: "vm1", NetworkID: "app"}
	moving := []model.Plug{{DeviceID: target.IntegrationBridge, Interface: "tap2"}}
	for _, c := range []struct {
		name      string
		node      *model.Node
		iface     string
		targets   []model.Plug
		agent     api.CaptureEnd
		want      api.CaptureEnd
		wantCause string
	}{
		{"it stays", source, "tap1", nil, "", "", ""},
		{"a migration has begun", source, "tap1", moving, "", "", ""},
		{"the binding has moved", target, "tap2", nil, "", api.CaptureEndMigration, "the VM has migrated to w2"},
		{"the source goes first", source, "tap1", moving, api.CaptureEndInterface, api.CaptureEndMigration, "the VM has migrated to w2"},
		{"the VM has restarted", source, "tap3", nil, "", api.CaptureEndInterface, "the VM's interface is gone"},
		{"the VM has stopped", source, "", nil, "", api.CaptureEndInterface, "the VM's interface is gone"},
		{"a limit came first", target, "tap2", nil, api.CaptureEndCount, api.CaptureEndCount, ""},
	} {
		binding := &model.PortStatus{
			Meta: meta, MAC: port.MAC, Life: port.Created, NetworkID: port.NetworkID,
			DeviceID: c.node.IntegrationBridge, Interface: c.iface, Targets: c.targets,
		}
		db := state.New()
		if err := db.Replace(1, []model.Object{source, target, port, binding}); err != nil {
			t.Fatal(err)
		}
		status := api.CaptureStatus{End: c.agent}
		captureTarget{port: port, node: source, iface: "tap1"}.complete(db.Snapshot(), &status)
		if status.End != c.want || status.Reason != c.wantCause {
			t.Errorf("%s: the end is %q (%s), want %q (%s)", c.name, status.End, status.Reason, c.want, c.wantCause)
		}
	}
}
