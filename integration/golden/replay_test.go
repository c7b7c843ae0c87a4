package golden

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/handlers/loadbalancer"
	"kvnet/handlers/snat"
	"kvnet/integration/harness"
	"kvnet/integration/ovs"
	"kvnet/integration/relay"
	"kvnet/model"
	"kvnet/southbound/flow"
)

const (
	// settle is how long the switches may take to hold what a step asks for.
	settle = harness.Timeout
	// steady is how long they must go on holding it.
	steady = 60 * time.Millisecond
	// fullAudit is the interval of the full recompute, which must find nothing
	// different (harness.RecomputeMetric).
	fullAudit = 2 * time.Second
)

// shortScenarios are replayed under -short. They cover FLAT, VLAN and tunnel networks.
var shortScenarios = []string{
	"01-lb-flat", "11-snat-vxlan-extvlan", "15-gateways-flat", "20-peermac-flat", "62-node-removed", "68-all-handlers-vlan", "69-all-handlers-vxlan",
}

func TestSwitchesHoldWhatONOSHeld(t *testing.T) {
	t.Parallel()
	harness.NeedRoot(t)
	folders, err := filepath.Glob("testdata/scenarios/*")
	if err != nil || len(folders) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, folder := range folders {
		t.Run(filepath.Base(folder), func(t *testing.T) {
			harness.LongUnless(t, slices.Contains(shortScenarios, filepath.Base(folder)))
			t.Parallel()
			s, err := Load(folder)
			if err != nil {
				t.Fatal(err)
			}
			newReplay(t, s).run(harness.Context(t, 5*time.Minute))
		})
	}
}

// replay is one scenario on its way.
type replay struct {
	*Scenario
	t *testing.T
	*switches
	*wanted
}

func newReplay(t *testing.T, s *Scenario) *replay {
	l := harness.Lab(t)
	o := harness.Options{FullAuditInterval: fullAudit}
	if slices.Contains(s.Handlers, "KubevirtSecurityGroupHandler") {
		o.SecurityGroups = string(model.SecurityGroupsONOS)
	}
	rig := harness.Start(t, harness.Context(t, time.Minute), l.Dir, o)
	return &replay{
		Scenario: s, t: t,
		switches: &switches{lab: l, relay: rig.Relay, bridges: map[model.DPID]bridge{}, apart: map[model.DPID]bool{}, dumps: map[string][]ovs.Flow{}},
		wanted:   newWanted(rig.Server, s.addresses()),
	}
}

func (r *replay) run(ctx context.Context) {
	for i, step := range r.Steps {
		number, mark := i+1, r.relay.Mark()
		if err := r.perform(ctx, step, r.refusal(number)); err != nil {
			r.t.Fatalf("step %d %s: %v", number, step.Op, err)
		}
		if name := r.returned(number); name != "" {
			r.giveBack(ctx, name)
		}
		// A node is COMPLETE by itself, earlier than the recorded one.
		if slices.Contains([]string{"createNode", "addDevice", "addTenantBridge"}, step.Op) || r.uncompared(number) {
			continue
		}
		want, err := r.wants(number)
		if err != nil {
			r.t.Fatalf("step %d %s: %v", number, step.Op, err)
		}
		if err := r.await(ctx, number, want); err != nil {
			// Go on: the later steps say whether it is this step's fault only.
			r.t.Errorf("step %d %s (%s):%v\nsent since: %+v", number, step.Op, step.Note, err, r.relay.Count(mark, "", relay.ToSwitch))
		}
		r.expectNoHiddenRule(ctx, number)
	}
}

// stageRule matches a rule with a priority below stagePriorities, and its table.
var stageRule = regexp.MustCompile(`table=(\d+),priority=\d{1,3},`)

// workersOwner matches the owners of a load balancer's rules on workers.
var workersOwner = regexp.MustCompile(`^lb/[^/]+/(former-)?workers(/|$)`)

// expectNoHiddenRule checks that SNAT and balancers have no rule that the comparison takes for one of the
// worker pipeline. Only the ARP responders for VIPs of tunnel networks belong there (row L-2), and the
// rules that workers have for load balancers (row R-9). The tables for labels and remapped ports of SNAT, and for stale UDP
// flows, are kvnet's own.
func (r *replay) expectNoHiddenRule(ctx context.Context, step int) {
	flows, _, err := r.server.Flows(ctx, "", "")
	if err != nil {
		r.t.Fatal(err)
	}
	for _, f := range flows {
		name, _, _ := strings.Cut(f.Owner, "/")
		m := stageRule.FindStringSubmatch(f.Rule)
		if m == nil || name != snat.Name && name != loadbalancer.Name {
			continue
		}
		responder := m[1] == fmt.Sprint(flow.TableServices) && strings.Contains(f.Rule, "arp_op=1")
		onWorkers := workersOwner.MatchString(f.Owner)
		isIn := func(tables ...uint8) bool {
			return slices.ContainsFunc(tables, func(table uint8) bool { return m[1] == fmt.Sprint(table) })
		}
		portCheck := isIn(flow.TableGwSNATPort, flow.TableGwOtherPort)
		labelCheck := isIn(flow.TableGwReadLabel, flow.TableGwCheckLabel, flow.TableGwSenderLabel)
		flowCheck := isIn(flow.TableGwResponse, flow.TableFlowService, flow.TableFlowPort, flow.TableFlowMember)
		if name == snat.Name && !portCheck && !labelCheck || name != snat.Name && !responder && !onWorkers && !flowCheck {
			r.t.Errorf("step %d: %s has a rule that is not compared: %s", step, f.Owner, f.Rule)
		}
	}
}

// perform does what a step says. A REST write is answered with status, or a
// success if that is 0.
func (r *replay) perform(ctx context.Context, step Step, status int) error {
	done, err := r.do(ctx, step, status)
	if step.Op == "removeNode" && err == nil {
		r.leave(step.Hostname)
	}
	if done || err != nil {
		return err
	}
	switch step.Op {
	case "batch":
		for _, s := range step.Steps {
			if err := r.perform(ctx, s, status); err != nil {
				return err
			}
		}
		return nil
	case "apiConfig":
		return nil // nothing that switches hold for now
	case "packetIn":
		id, err := model.ParseDPID(step.ID)
		if err != nil {
			return err
		}
		b := r.bridges[id]
		_, err = b.Ofctl(ctx, nil, "packet-out", b.name, fmt.Sprintf("in_port=%v,packet=%s,actions=table", step.Port["number"], step.Hex))
		return err
	case "addDevice", "addTenantBridge":
		if step.database() {
			return nil
		}
		id, err := model.ParseDPID(step.ID)
		if err != nil {
			return err
		}
		return r.add(ctx, id, step.Ports)
	case "deviceUp":
		id, err := model.ParseDPID(step.ID)
		if err == nil {
			err = r.cut(ctx, id, !step.Up)
		}
		if err != nil {
			return err
		}
		for name, node := range r.nodes {
			if text(node, "integrationBridge") == step.ID {
				r.awaitNode(ctx, name, map[bool]string{true: "COMPLETE", false: "INCOMPLETE"}[step.Up])
			}
		}
		return nil
	case "nodeState":
		id, err := model.ParseDPID(text(r.nodes[step.Hostname], "integrationBridge"))
		if off := step.State == "INCOMPLETE"; err == nil && r.apart[id] != off {
			err = r.cut(ctx, id, off)
		}
		if err != nil {
			return err
		}
		r.awaitNode(ctx, step.Hostname, step.State)
		return nil
	}
	return fmt.Errorf("an operation that is not replayed: %s", step.Op)
}

// leave says that the bridges of a deleted node don't count any more.
func (r *replay) leave(hostname string) {
	for _, step := range r.Steps {
		if text(step.Node, "hostname") != hostname {
			continue
		}
		for _, key := range []string{"integrationBridge", "tunnelBridge"} {
			if id, err := model.ParseDPID(text(step.Node, key)); err == nil {
				r.apart[id] = true
			}
		}
	}
}

// wants is what the switches must hold after a step.
func (r *replay) wants(step int) (State, error) {
	want, err := r.apply(step)
	if err != nil {
		return nil, err
	}
	return r.rewrite(want)
}

// giveBack writes a router until its gateway is the written one: that may connect more than
// once when it comes back.
func (r *replay) giveBack(ctx context.Context, name string) {
	body := r.wanted.routers[name]
	harness.Eventually(r.t, settle, name+" is back at its gateway", func() error {
		if _, err := r.do(ctx, Step{Op: "updateRouter", Router: body}, 0); err != nil {
			return err
		}
		router, err := r.server.Router(ctx, name)
		if err == nil && router.Gateway != text(body, "gateway") {
			err = fmt.Errorf("it is at %s", router.Gateway)
		}
		return err
	})
}

func (r *replay) awaitNode(ctx context.Context, hostname, want string) {
	harness.Eventually(r.t, settle, hostname+" "+want, func() error {
		state, err := r.server.NodeState(ctx, hostname)
		if err == nil && state != want {
			err = fmt.Errorf("it is %s", state)
		}
		return err
	})
}

// await waits until the switches hold what is wanted and stay so for a while.
func (r *replay) await(ctx context.Context, step int, want State) error {
	deadline := time.Now().Add(settle)
	for {
		r.waitCommit(ctx, steady)
		got, err := r.state(ctx)
		if err != nil {
			return err
		}
		err = r.compare(step, want, r.purposes(got))
		limit := steady
		if err != nil {
			limit = time.Until(deadline)
		}
		if time.Now().After(deadline) || !r.waitCommit(ctx, limit) {
			return err
		}
	}
}
