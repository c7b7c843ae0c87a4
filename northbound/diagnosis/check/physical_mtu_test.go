package check

import (
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/model/uplinks"
)

func TestAnUplinksReportedMTUIsChecked(t *testing.T) {
	const narrow = "uplink up0 has MTU 1500, but its networks need 9000 | network jumbo"
	for name, c := range map[string]struct {
		port    string // by which the uplink is attached
		mtus    []model.InterfaceMTU
		without bool // a VM
		want    []string
	}{
		"a NIC":                       {port: "up0", mtus: []model.InterfaceMTU{{Name: "up0", MTU: 1500}}, want: []string{"problem mtu: " + narrow}},
		"a worker without a VM":       {port: "up0", mtus: []model.InterfaceMTU{{Name: "up0", MTU: 1500}}, without: true, want: []string{"warning mtu: " + narrow}},
		"a NIC that fits exactly":     {port: "up0", mtus: []model.InterfaceMTU{{Name: "up0", MTU: 9000}}},
		"no agent":                    {port: "up0"},
		"a Linux bridge":              {port: "kvv0-up0", mtus: []model.InterfaceMTU{{Name: "kvv0-up0", MTU: 1500}}, want: []string{"problem mtu: " + narrow}},
		"a Linux bridge of wide NICs": {port: "kvv0-up0", mtus: []model.InterfaceMTU{{Name: "up0", MTU: 1500}, {Name: "kvv0-up0", MTU: 9000}}},
		"one with an earlier agent":   {port: "kvv0-up0", mtus: []model.InterfaceMTU{{Name: "up0", MTU: 1500}}},
		"an Open vSwitch bridge":      {port: uplinks.Patch("up0").Inner, mtus: []model.InterfaceMTU{{Name: "up0", MTU: 1500}}},
	} {
		t.Run(name, func(t *testing.T) {
			node := &model.Node{
				Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1",
				PhysIntfs: []model.PhysicalIntf{{Network: "lan", Intf: "up0"}},
			}
			objects := []model.Object{
				node,
				&model.Network{ID: "jumbo", Type: model.NetworkVLAN, SegmentID: "7", MTU: 9000, PhysicalNetwork: "lan"},
				&model.Network{ID: "elsewhere", Type: model.NetworkFLAT, MTU: 9100, PhysicalNetwork: "storage"},
			}
			if !c.without {
				objects = append(objects, &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: "jumbo", DeviceID: node.IntegrationBridge})
			}
			db := state.New()
			must(t, db.Replace(1, objects))
			db.HostsObserved([]state.Observation{{
				Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: model.AgentReport{MTUs: c.mtus}},
				Interfaces: []model.Interface{{Hostname: "w1", Name: c.port, Bridge: "br-lan", Up: true}},
			}})
			checker := &checker{DB: db.Snapshot()}
			checker.narrowUplinks()
			expect(t, checker.rootCauses(), c.want...)
		})
	}
}
