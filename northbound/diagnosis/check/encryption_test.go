package check

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

// checkerAt returns the checker of a cluster with one node. Encryption is enabled, unless the step is off.
func checkerAt(t *testing.T, step model.EncryptionStep, report model.AgentReport, objects ...model.Object) *checker {
	t.Helper()
	policy := &model.Policy{Encryption: model.Encryption{Step: step}}
	policy.Encryption.Enabled = step != model.EncryptionOff
	if step == model.EncryptionReceive {
		policy.Encryption.ProbeMTU = 1450
	}
	db := state.New()
	must(t, db.Replace(1, append(objects, policy,
		&model.Node{Created: 1, Hostname: "w1", Type: model.NodeWorker, DataIP: netip.MustParseAddr("192.0.2.1")},
		&model.NodeStatus{Hostname: "w1", Life: 1, Encryption: report.Encryption.NodeEncryption})))
	db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Managed: true, Agent: report}}})
	return &checker{DB: db.Snapshot()}
}

func TestABlockedTunnelPointsToRoutingRulesOnceItDependsOnThem(t *testing.T) {
	for step := range model.EncryptionRequire + 1 {
		c := checkerAt(t, step, model.AgentReport{})
		c.blockedTunnels(map[probeType]map[path]bool{{model.NetworkVXLAN, shortest}: {{"w1", "w2"}: false}}, nil)
		found := c.rootCauses()
		if len(found) != 1 || strings.Contains(found[0].Cure, "ip rule") != (step >= model.EncryptionSend) {
			t.Errorf("at the step %s: %+v", step, found)
		}
	}
}

func TestLostProbesPointToTheSourceOfRoutes(t *testing.T) {
	report := model.AgentReport{Version: "v1"}
	report.Encryption.PublicKey = "key"
	report.Encryption.Unreachable = []netip.Addr{netip.MustParseAddr("192.0.2.2")}
	c := checkerAt(t, model.EncryptionReceive, report)
	c.encryption()
	if found := c.rootCauses(); len(found) != 1 || !strings.Contains(found[0].Cure, "the dataIp, make it the src of the routes") {
		t.Errorf("found %+v", found)
	}
}

func TestTheMTUForAnEncryptedPlainNetworkLeavesRoomForATag(t *testing.T) {
	report := model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: 1500}}}
	report.Encryption.Step = model.EncryptionRequire
	c := checkerAt(t, model.EncryptionRequire, report, &model.Network{ID: "lab", Type: model.NetworkVXLAN, SegmentID: "1", MTU: 1390, Plain: true})
	c.encryption()
	if found := c.rootCauses(); len(found) != 1 || !strings.Contains(found[0].Cure, "a plain network needs 1386") {
		t.Errorf("found %+v", found)
	}
}

func TestOneWarningNamesTheNetworksThatEncryptionFragments(t *testing.T) {
	for name, want := range map[string]struct {
		step             model.EncryptionStep
		underlay         int
		networks, remedy string
	}{
		"plaintext":        {model.EncryptionOff, 1500, "", ""},
		"an unknown MTU":   {model.EncryptionRequire, 0, "", ""},
		"enough room":      {model.EncryptionRequire, 1564, "", ""},
		"a byte less":      {model.EncryptionRequire, 1563, "old", "to 1564, or lower the networks' mtu to 1438"},
		"the first step":   {model.EncryptionReceive, 1500, "geneve, old", "to 1564, or lower the networks' mtu to 1390"},
		"no room for IPv6": {model.EncryptionRequire, 1350, "geneve, new, old", "to 1230, which is too small for IPv6"},
	} {
		t.Run(name, func(t *testing.T) {
			report := model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: want.underlay}}}
			report.Encryption.Step = want.step
			c := checkerAt(t, want.step, report,
				&model.Network{ID: "old", Type: model.NetworkVXLAN, SegmentID: "1", MTU: 1450},
				&model.Network{ID: "new", Type: model.NetworkVXLAN, SegmentID: "2", MTU: 1390},
				&model.Network{ID: "geneve", Type: model.NetworkGENEVE, SegmentID: "3", MTU: 1391},
				&model.Network{ID: "lan", Type: model.NetworkVLAN, SegmentID: "4", MTU: 1500})
			c.encryption()
			found := c.rootCauses()
			if want.networks == "" {
				expect(t, found)
				return
			}
			expect(t, found, "warning mtu: fragments")
			if len(found) == 1 && (found[0].Affects != want.networks || !strings.Contains(found[0].Cure, want.remedy+"; running VMs")) {
				t.Errorf("found %+v, want %+v", found[0], want)
			}
		})
	}
}
