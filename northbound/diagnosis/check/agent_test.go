package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
)

func TestAgentReportIsChecked(t *testing.T) {
	db, now := state.New(), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	n := &model.Node{Hostname: "w1", Type: model.NodeWorker}
	must(t, db.Replace(1, []model.Object{n, &model.Network{ID: "red", Type: model.NetworkVXLAN, SegmentID: "1", MTU: 1450}}))
	findings := func(mtu, conntrack int, left time.Duration, want ...string) {
		t.Helper()
		db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: model.AgentReport{
			Version: "v1", CertificateExpiry: now.Add(left), ConntrackPercent: conntrack, DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: mtu}},
		}}}})
		c := &checker{DB: db.Snapshot()}
		c.agentReport(n, now)
		expect(t, c.rootCauses(), want...)
	}
	findings(1500, 70, 15*24*time.Hour)
	findings(1499, 80, time.Hour, "warning certificate: valid until", "problem conntrack: 80%", "problem mtu: too small for the networks red")
	findings(1500, 0, -time.Hour, "problem certificate: valid until")
}

func TestUnsupportedNodeHasOneFinding(t *testing.T) {
	db := state.New()
	must(t, db.Replace(1, []model.Object{
		&model.Node{Created: 1, Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1", TunnelBridge: "of:00000000000000b1"},
		&model.NodeStatus{Hostname: "w1", Life: 1, State: model.NodeInit, Unsupported: true, Reason: "load the kernel module"},
	}))
	got := slices.DeleteFunc(Network(t.Context(), Sources{DB: db.Snapshot(), Engine: reconcile.New(reconcile.Config{}), Session: func(model.DPID) *openflow.Session { return nil }}),
		func(f api.Finding) bool { return !strings.Contains(f.Subject, "w1") })
	expect(t, got, "problem node: cannot serve it: load the kernel module")
}

func TestAgentProblemsAreWarningsOnACompleteNode(t *testing.T) {
	n := &model.Node{Created: 1, Hostname: "w1", Type: model.NodeWorker}
	for nodeState, want := range map[model.NodeState][]string{model.NodeInit: {"problem node: old kernel"}, model.NodeComplete: {"warning node: old kernel"}} {
		db := state.New()
		must(t, db.Replace(1, []model.Object{n, &model.NodeStatus{Hostname: "w1", Life: 1, State: nodeState}}))
		db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: model.AgentReport{Version: "v1", Problems: []string{"old kernel"}}}}})
		c := &checker{DB: db.Snapshot()}
		c.agentReport(n, time.Now())
		expect(t, c.rootCauses(), want...)
	}
}

func TestAFullConntrackZoneIsNamedByItsOwner(t *testing.T) {
	db := state.New()
	n := &model.Node{Hostname: "w1", Type: model.NodeWorker, EnableGateway: true}
	must(t, db.Replace(1, []model.Object{
		n, &model.Network{ID: "red"}, &model.NetworkStatus{ID: "red", Zone: 49152},
		&model.Network{ID: "blue"}, &model.NetworkStatus{ID: "blue", Zone: 49153},
		&model.Router{Name: "edge"}, &model.RouterStatus{Name: "edge", Zone: 1},
	}))
	for zone, owner := range map[int]string{49152: "network red", 49153: "network blue", 16385: "router edge", 8192: "router edge", 2: ""} {
		// Released agents send this text.
		text := fmt.Sprintf("conntrack zone %d is at or near its limit of 400 entries, beyond which new connections fail", zone)
		report := model.AgentReport{Version: "v1", Problems: []string{text}}
		db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: report}}})
		c := &checker{DB: db.Snapshot()}
		c.agentReport(n, time.Now())
		if owner != "" {
			text += "; it belongs to " + owner
		}
		expect(t, c.rootCauses(), "problem node: "+text+" |")
	}
}
