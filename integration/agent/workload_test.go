package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/internal/test/testenv"
)

// disturbance is what happens to a lab of its own, under the whole workload.
type disturbance struct {
	name    string
	short   bool // it also runs with -short
	nodes   lab.BareConfig
	servers int // default: 1
	// released starts the lab with the last release.
	released bool
	// noFabric is for what EVPN excludes: encryption, tunnels over IPv6, which FRR lacks, and a time without any server, after
	// which FRR forgets the VMs.
	noFabric bool
	// arrange sets the parts of the drawn layout that the steps depend on.
	arrange func(*siteLayout)
	// prepare runs before the lab has VMs.
	prepare func(*workloadSite)
	// The workload is checked after each step. Without -short, six idle minutes are one more.
	steps []step
}

type step struct {
	name string
	do   func(*workloadSite)
	workload.Allowance
}

var (
	oneGateway    = lab.BareConfig{Gateways: 1, Workers: 2}
	twoGateways   = lab.BareConfig{Gateways: 2, Workers: 2}
	combinedNodes = lab.BareConfig{Workers: 2, Combined: 2}
)

// The reason of an exemption quotes the manual.
var (
	subscriptionsThroughSNAT = workload.Exemption{Kind: workload.Subscription, Paths: []string{"SNAT", "LAN"}, Reason: "SNAT resumes when the VM sends"}
	balancedSubscriptions    = workload.Exemption{
		Kind:   workload.Subscription,
		Paths:  []string{"balancer from outside", "balancer from outside, IPv6"},
		Reason: "a load balancer when its client sends",
	}
	hairpinSubscriptions = workload.Exemption{
		Kind:   workload.Subscription,
		Paths:  []string{"balancer from its network", "balancer from its network, IPv6"},
		Reason: balancedSubscriptions.Reason,
	}

	noLoss   = workload.Allowance{}
	handover = workload.Allowance{Gap: 400 * time.Millisecond} // a datagram at each of two handovers
	failover = workload.Allowance{Gap: 2 * time.Second, Exempt: []workload.Exemption{subscriptionsThroughSNAT, balancedSubscriptions, hairpinSubscriptions}}
)

var editsAndDrain = []step{{"the edits", editEachField, noLoss}, {"a drain", drainGateway, failover}}

var disturbances = []disturbance{
	{name: "nothing", nodes: oneGateway, arrange: keepRemapped, steps: []step{{"a second", nothing, noLoss}}},

	{name: "migration", nodes: oneGateway, steps: []step{{"the migrations", migrateInTurn, handover}}},
	{name: "migration of a member to its client", short: true, nodes: oneGateway, arrange: preservedClient, steps: []step{
		{"the migrations", migrateInTurn, handover},
	}},
	// The connections take the gateway by then, and the member's worker has no NAT entry for them.
	{name: "migration of a member long after its client", nodes: oneGateway, arrange: preservedNeighbour, steps: []step{
		{"that of the client", migrateConsumer, handover},
		{"a pause", stayIdle, noLoss},
		{"that of the member", migrateWeb, handover},
	}},
	{name: "migration of a client and two members", nodes: combinedNodes, arrange: clientAndTwoMembers, steps: []step{
		{"an exchange of workers", migrateTogether, handover},
		{"the return", migrateTogether, handover},
	}},
	{name: "migration of a member with remapped ports", nodes: oneGateway, arrange: remappedMemberMigrates, steps: []step{
		{"the migration", migrateTogether, handover},
	}},
	{name: "migration straight back", nodes: oneGateway, steps: []step{{"the return", migrateAndBack, handover}}},
	{name: "migration back before the source is removed", nodes: oneGateway, steps: []step{
		{"the handover", migrateAndKeepSources, handover},
		{"the return", returnToSources, handover},
	}},
	{name: "migration aborted", nodes: oneGateway, steps: []step{
		{"the start", beginMigrations, noLoss},
		{"the abort", abortMigrations, noLoss},
		{"another attempt", migrateTogether, handover},
	}},
	{name: "migration together", nodes: combinedNodes, steps: []step{
		{"an exchange of workers", migrateTogether, handover},
		{"a drain", migrateFromOneWorker, handover},
	}},
	{name: "migration while the leader dies", nodes: oneGateway, servers: 3, steps: []step{{"the election", migrateWhileTheLeaderDies, handover}}},
	{name: "migration of a distributed floating IP", short: true, nodes: combinedNodes, arrange: publicVMMigrates, steps: []step{
		{"the migration", migrateTogether, handover},
		{"the return", migrateTogether, handover},
	}},
	{name: "migration of a distributed floating IP while the leader dies", nodes: combinedNodes, servers: 3, arrange: publicVMMigrates, steps: []step{
		{"the election", migrateWhileTheLeaderDies, handover},
	}},

	{name: "failover", nodes: twoGateways, steps: []step{
		{"the gateway's death", unplugGateway, failover},
		{"its return", plugGateway, noLoss},
	}},
	{name: "failover with lost broadcasts", short: true, nodes: combinedNodes, steps: []step{{"the router's move", drainGatewayUnnoticed, noLoss}}},
	{name: "drained gateway", nodes: combinedNodes, steps: []step{{"the drain", drainGateway, failover}}},
	{name: "stopped member after a drain", nodes: twoGateways, arrange: withStoppingMember, steps: []step{{"the stop", stopMemberAfterDrain, failover}}},

	{name: "edits of a load balancer", nodes: twoGateways, arrange: withPreservedClients(false), steps: editsAndDrain},
	{name: "edits of a load balancer that preserves client addresses", nodes: twoGateways, arrange: withPreservedClients(true), steps: editsAndDrain},

	{name: "restarts", noFabric: true, nodes: oneGateway, arrange: keepRemapped, steps: []step{
		{"that of the server", restartServers, noLoss},
		{"that of the agents", restartAgents, noLoss},
		{"that of ovsdb-server", restartDatabases, noLoss},
	}},
	{name: "restarts of three servers", nodes: oneGateway, servers: 3, steps: []step{
		{"those of the servers, in turn", restartServers, noLoss},
		{"that of the agents", restartAgents, noLoss},
		{"that of ovsdb-server", restartDatabases, noLoss},
	}},
	{name: "restart of a switch", nodes: lab.BareConfig{Workers: 2, Combined: 1}, prepare: useKvnetSwitch, steps: []step{
		{"the restart", restartSwitch, workload.Allowance{Gap: time.Second}},
	}},
	{name: "upgrade", noFabric: true, nodes: oneGateway, released: true, steps: []step{
		{"the upgrade", upgrade, noLoss},
		{"a migration", migrateTogether, handover},
	}},
	{name: "restore", noFabric: true, nodes: oneGateway, steps: []step{
		{"that of a current backup", restoreAfter(nothing), noLoss},
		{"that of one from before a migration", restoreAfter(migrateTogether), handover},
	}},
	{name: "restore on combined nodes", noFabric: true, nodes: combinedNodes, arrange: publicVMMigrates, steps: []step{
		{"that of a backup from before a migration", restoreAfter(migrateTogether), handover},
	}},
	{name: "restore without a node", noFabric: true, nodes: oneGateway, arrange: someLeaveW1, steps: restoreWithout((*site).cutControl)},
	{name: "restore without an OVSDB", noFabric: true, nodes: oneGateway, arrange: someLeaveW1, steps: restoreWithout((*site).cutOVSDB)},

	{name: "no leader", noFabric: true, short: true, nodes: combinedNodes, steps: []step{{"the server's death", killServers, noLoss}}},
	{name: "no leader for a while", noFabric: true, nodes: oneGateway, steps: []step{
		{"the server's death", killServers, noLoss},
		{"its return", startServers, noLoss},
	}},
}

var idleMinutes = flag.Bool("idle", true, "end each disturbance of the workload with six idle minutes, except with -short")

func TestWorkloadSurvives(t *testing.T) {
	// Only the kernel datapath copies connections, and the rates and idle minutes need the virtual clock.
	testenv.Need(t, testenv.KernelDatapath, testenv.VirtualClock)
	for _, d := range disturbances {
		t.Run(d.name, func(t *testing.T) {
			harness.LongUnless(t, d.short)
			testenv.Separate(t)
			if *idleMinutes && !testing.Short() {
				d.steps = append(slices.Clip(d.steps), step{"six idle minutes", stayIdle, noLoss})
			}
			newWorkloadSite(t, d).runSteps(d.steps)
		})
	}
}

func (s *workloadSite) runSteps(steps []step) {
	for _, step := range steps {
		step.do(s)
		report := s.traffic.Check(s.allowanceFor(step))
		s.T.Logf("after %s: %s", step.name, report)
		if err := errors.Join(report.Err(), s.checkLog()); err != nil {
			s.T.Errorf("after %s:\n%v", step.name, err)
		}
	}
}

// allowanceFor leaves out the exemption of flows that need no gateway in this site.
func (s *workloadSite) allowanceFor(step step) workload.Allowance {
	a := step.Allowance
	if s.layout.balancers["web"].preserveClientAddress {
		a.Exempt = slices.DeleteFunc(slices.Clone(a.Exempt), func(e workload.Exemption) bool { return slices.Equal(e.Paths, hairpinSubscriptions.Paths) })
	}
	return a
}

// checkLog checks that the lines of the connection log are about denied and revoked flows, and about no others.
func (s *workloadSite) checkLog() error {
	var wrong []string
	logged := map[uint16]bool{}
	for _, node := range s.Workers {
		text, err := os.ReadFile(s.Agents[node].Path("agent.log"))
		s.NoError(err)
		for line := range bytes.Lines(text) {
			var l logLine
			if json.Unmarshal(line, &l) != nil || l.Lost > 0 {
				continue
			}
			logged[l.DestinationPort] = true
			if l.Verdict != "deny" || l.Direction != stoppedAt[l.DestinationPort] {
				wrong = append(wrong, node+": "+string(line))
			}
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("the connection log has %d false lines, such as:\n%s", len(wrong), strings.Join(wrong[:min(len(wrong), 10)], ""))
	}
	for _, f := range s.layout.forbidden() {
		if !logged[f.port] {
			return fmt.Errorf("the connection log lacks port %d: it has %v", f.port, logged)
		}
	}
	return nil
}

func TestTheManualHasEachExemptionOfTheWorkload(t *testing.T) {
	var manual []byte
	for _, page := range []string{"connections.md", "limits.md", "agent.md"} {
		text, err := os.ReadFile(filepath.Join("../../docs/reference", page))
		if err != nil {
			t.Fatal(err)
		}
		manual = append(manual, text...)
	}
	for _, d := range disturbances {
		for _, step := range d.steps {
			for _, e := range step.Exempt {
				if e.Reason == "" || !bytes.Contains(manual, []byte(e.Reason)) {
					t.Errorf("%s exempts %s, but the manual does not say %q", d.name, e.Kind, e.Reason)
				}
			}
		}
	}
}
