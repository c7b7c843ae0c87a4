package check

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/vswitch"
)

// checkerWithUnreadNode returns the checker of a worker whose interfaces were never read, with a port on it and one that may be anywhere.
func checkerWithUnreadNode(t *testing.T, host model.Host, policy model.Policy) *checker {
	t.Helper()
	node := worker(model.PhysicalIntf{Network: "lan"})
	node.DataIP = netip.MustParseAddr("192.0.2.1")
	objects := []model.Object{
		&policy, node, &model.NodeStatus{Hostname: "w1", Life: 1, State: model.NodeComplete},
		&model.Network{ID: "red", Type: model.NetworkVLAN, SegmentID: "10"}, portIn("red", 1, w1Device), portIn("red", 2, ""),
	}
	for _, o := range objects {
		o.Revisions().Created = 1
	}
	db := state.New()
	must(t, db.Replace(1, objects))
	host.Hostname = "w1"
	db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &host}})
	return &checker{DB: db.Snapshot(), bridges: handlers.Bridges(db.Snapshot().View)}
}

func TestANodeThatIsDownHasOneFinding(t *testing.T) {
	encrypting := model.Encryption{Step: model.EncryptionReceive, Enabled: true}
	c := checkerWithUnreadNode(t, model.Host{Reason: "connection refused"}, model.Policy{Guard: true, Encryption: encrypting})
	c.nodes()
	c.encryption()
	c.holdDowns(map[string][]string{"w1": {"VLAN 7", model.HoldDownSurvey}})
	c.bindings()
	c.learningBridges()
	found := c.rootCauses()
	expect(t, found, "problem node: is down or unreachable")
	for _, want := range []string{"tunnel encryption", "old rules", "since the restore", "VM vm2"} {
		if !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("%q is missing in %+v", want, found)
		}
	}
}

func TestAnUnreadNodeGetsNoAdviceToTurnOnWhatIsOn(t *testing.T) {
	c := checkerWithUnreadNode(t, model.Host{Managed: true}, model.Policy{Guard: true})
	c.bindings()
	c.learningBridges()
	found := c.rootCauses()
	expect(t, found, "warning binding: only by MAC | VM vm1, VM vm2", "warning learning: has not read its interfaces")
	if strings.Contains(fmt.Sprint(found), "manage-bridges") {
		t.Errorf("found %+v", found)
	}
}

func TestAMisconfiguredServerIsNotBlamedOnTheHost(t *testing.T) {
	m := model.Misconfiguration{Cause: "the node has no agent", Remedy: "start an agent"}
	c := checkerWithUnreadNode(t, model.Host{Reason: m.Error(), Misconfiguration: m}, model.Policy{})
	c.nodes()
	c.bridge("w1", vswitch.BridgeSettings{Name: model.BridgeIntegration, Secure: true})
	if found := c.rootCauses(); len(found) != 1 || !strings.HasPrefix(found[0].Found, m.Cause) || found[0].Cure != m.Remedy {
		t.Errorf("the findings are %+v", found)
	}
}

func TestADeadSwitchIsNotTakenForADeadHost(t *testing.T) {
	host := model.Host{Reason: "ovs-vswitchd has not applied the OVSDB configuration", Reachable: true}
	c := checkerWithUnreadNode(t, host, model.Policy{})
	c.nodes()
	if found := c.rootCauses(); len(found) != 1 || !strings.HasPrefix(found[0].Found, "ovs-vswitchd is down") || strings.Contains(found[0].Cure, "ping") {
		t.Errorf("the findings are %+v", found)
	}
}
