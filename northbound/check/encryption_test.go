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
		&model.Node{Meta: model.Meta{Created: 1}, Hostname: "w1", Type: model.NodeWorker, DataIP: netip.MustParseAddr("192.0.2.1")},
		&model.NodeStatus{Hostname: "w1", Life: 1, Encryption: report.Encryption.NodeEncryption})))
	db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Managed: true, Agent: report}}})
	return &checker{Sources: Sources{DB: db.Snapshot()}}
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
