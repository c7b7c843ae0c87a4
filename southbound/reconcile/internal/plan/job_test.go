package plan

import (
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// planner is a Planner whose steps the test gives. Each port has a fixed rule on switch 1, and one in the table of
// its network that shows the network's MTU, the binding of its first port, and the MAC and gateway of the router with its name.
type planner struct {
	*Planner
	db  *state.DB
	t   testing.TB
	sub *state.Subscription
}

func portRules(db state.View, p *model.Port, give desired.Give) {
	r := flow.Rule{Switch: 1, Table: 100, Match: flow.Match{EthDst: p.MAC}}
	give(desired.OwnerOf("fixed", p.Key()), flow.Set{Rules: []flow.Rule{r}})
	n := db.Network(p.NetworkID)
	if n == nil {
		return
	}
	r.Table, r.Priority = p.MAC[1], uint16(n.MTU)
	if s := db.RouterStatus(n.ID); s != nil {
		r.Priority += uint16(len(s.Gateway))
	}
	if s := db.PortStatus(jobPort(int(p.MAC[1]), 0)); s != nil {
		r.Priority += uint16(len(s.DeviceID) + len(s.Targets))
	}
	if router := db.Router(n.ID); router != nil {
		r.Priority += uint16(router.MAC[5])
	}
	shared := flow.Rule{Table: 101, Match: r.Match, Shared: &flow.Sharing{Scope: maskScope(n.ID)}}
	give(desired.OwnerOf("port", p.Key()), flow.Set{Rules: []flow.Rule{r, shared}})
}

// maskScope has the switches whose bits are set in the MTU of the network with its name.
type maskScope string

func (s maskScope) Switches(db state.View) (out []model.DPID) {
	for d := model.DPID(1); db.Network(string(s)) != nil && d <= 3; d++ {
		if db.Network(string(s)).MTU>>d&1 != 0 {
			out = append(out, d)
		}
	}
	return out
}

var portHandler = desired.Handler{Each: []desired.Each{desired.For(portRules)}}

func plannerOf(t testing.TB, db *state.DB, handlers ...desired.Handler) planner {
	p := New(Config{
		Handlers: handlers, Logger: slog.New(slog.DiscardHandler),
		Computed: prometheus.NewCounter(prometheus.CounterOpts{}), Differences: prometheus.NewCounter(prometheus.CounterOpts{}),
	})
	sub, snap := db.Subscribe()
	t.Cleanup(sub.Close)
	t.Cleanup(p.Close)
	for p.Start(snap); p.Busy(); {
		p.Step()
	}
	return planner{p, db, t, sub}
}

func (p planner) flows(d model.DPID) iter.Seq[*ruleset.Flow] {
	return ruleset.Target{Version: p.versions[d], Switch: d}.Flows(ruleset.AllKeys)
}

// claims describes all that is published.
func (p planner) claims() (out []string) {
	for d := range p.versions {
		for f := range p.flows(d) {
			for _, r := range f.Claims {
				out = append(out, fmt.Sprint(d, r.Owner(), r.Decode()))
			}
		}
	}
	slices.Sort(out)
	return out
}

func jobNetwork(n int, mtu int32) *model.Network {
	return &model.Network{Created: 1, ID: fmt.Sprint(n), Type: model.NetworkVXLAN, MTU: mtu}
}

func jobPort(n, i int) *model.Port {
	return &model.Port{NetworkID: fmt.Sprint(n), MAC: model.MAC{2, byte(n), byte(i)}}
}

// newPlanner makes networks with MTU 10 and so many ports.
func newPlanner(t *testing.T, ports ...int) planner {
	var objects []model.Object
	for n, count := range ports {
		objects = append(objects, jobNetwork(n, 10), &model.Router{Name: fmt.Sprint(n)}, &model.RouterStatus{Name: fmt.Sprint(n)})
		for i := range count {
			objects = append(objects, jobPort(n, i))
		}
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	return plannerOf(t, db, portHandler)
}

func (p planner) apply(events ...state.Event) {
	if err := p.db.Apply(p.db.Snapshot().Revision()+1, events); err != nil {
		p.t.Fatal(err)
	}
	p.Update(p.sub.Take())
}

func (p planner) put(o model.Object)    { p.apply(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o}) }
func (p planner) remove(o model.Object) { p.apply(state.Event{Kind: o.Kind(), Key: o.Key()}) }

func (p planner) turns(n int) {
	for range n {
		p.Step()
	}
}

// turnsUntil stops as soon as a network's rules have a priority.
func (p planner) turnsUntil(network int, priority uint16) {
	for i := 0; i < 1000 && p.priorities()[network] != priority; i++ {
		p.turns(1)
	}
}

// priorities returns that of each network's rules, and fails if a network has half of a change.
func (p planner) priorities() (out [3]uint16) {
	p.t.Helper()
	for r := range p.flows(1) {
		if int(r.Table) >= len(out) {
			continue
		}
		if out[r.Table] != 0 && out[r.Table] != r.Priority {
			p.t.Fatalf("network %d has the priorities %d and %d", r.Table, out[r.Table], r.Priority)
		}
		out[r.Table] = r.Priority
	}
	return out
}

func (p planner) expect(when string, want [3]uint16) {
	p.t.Helper()
	if got := p.priorities(); got != want {
		p.t.Errorf("%s: priorities %d, want %d", when, got, want)
	}
}

func TestShortChangesPassALongOne(t *testing.T) {
	p := newPlanner(t, 12*unitsPerStep, 3*unitsPerStep, 0)
	p.put(jobNetwork(0, 20))
	p.put(jobNetwork(1, 20))
	p.put(jobPort(2, 0))
	p.expect("a new port", [3]uint16{10, 10, 10})
	p.turns(6)
	p.expect("two tenants take turns", [3]uint16{10, 20, 10})
	p.turns(12)
	p.expect("at the end", [3]uint16{20, 20, 10})
}

func TestAFailoverGetsEveryTurn(t *testing.T) {
	p := newPlanner(t, 4*unitsPerStep, 12*unitsPerStep)
	p.put(jobNetwork(0, 20))
	p.put(&model.RouterStatus{Name: "1", Gateway: "g"})
	p.turns(12)
	p.expect("the failover", [3]uint16{10, 11})
}

func TestAMigrationIsNotDelayedByAnotherTenant(t *testing.T) {
	mac := jobPort(1, 0).MAC
	for name, binding := range map[string]*model.PortStatus{
		"it begins": {MAC: mac, NetworkID: "1", Targets: []model.Plug{{DeviceID: "w"}}},
		"it ends":   {MAC: mac, NetworkID: "1", DeviceID: "w"},
	} {
		p := newPlanner(t, 4*unitsPerStep, 12*unitsPerStep)
		p.put(&model.PortStatus{MAC: mac, NetworkID: "1"})
		p.turns(100)
		p.put(jobNetwork(0, 20))
		p.put(binding)
		p.turnsUntil(1, 11)
		p.expect(name, [3]uint16{10, 11})
	}
}

func TestSteadyChangesDoNotKeepAJobFromEnding(t *testing.T) {
	p := newPlanner(t, 4*unitsPerStep)
	for mtu := range int32(10) {
		p.put(jobNetwork(0, 20+mtu))
		p.turns(1)
	}
	for f := range p.flows(1) {
		if f.Table == 0 && f.Priority == 10 {
			t.Fatal("the first change has not been published")
		}
	}
}

func TestInterleavedJobsEndLikeAFullComputation(t *testing.T) {
	const ports = 5 * unitsPerStep
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
	p := plannerOf(t, newPlanner(t, ports, ports, ports).db, portHandler, nodeHandler)
	p.put(&model.Node{Hostname: "w"})
	for round := range 60 {
		p.blocksPerStep = 1 << rnd.IntN(10)
		for range 15 {
			switch n := rnd.IntN(3); rnd.IntN(7) {
			case 0:
				if mtu := 10 + rnd.Int32N(6); round < 20 {
					p.put(jobNetwork(n, mtu))
				} else {
					p.put(teamNetwork(n, mtu))
				}
			case 1:
				p.put(&model.RouterStatus{Name: fmt.Sprint(n), Gateway: "gw"[:rnd.IntN(3)]})
			case 2:
				p.put(jobPort(n, rnd.IntN(2)))
			case 3:
				p.remove(jobPort(n, rnd.IntN(2)))
			case 4:
				p.remove(jobNetwork(n, 0))
			default:
				p.turns(rnd.IntN(20))
			}
		}
		p.turns(10_000)
		if !slices.Equal(p.claims(), plannerOf(t, p.db, portHandler, nodeHandler).claims()) {
			t.Fatalf("the rules differ after round %d", round)
		}
	}
}

// A hold-down ends on the strength of this position.
func TestARevisionIsPublishedOnlyWithAllEarlierOnes(t *testing.T) {
	p := newPlanner(t, 12*unitsPerStep, 1)
	p.put(&model.Router{Name: "0", MAC: model.MAC{2, 5: 2}})
	p.remove(jobNetwork(1, 10))
	for p.priorities()[0] == 10 {
		if at, _ := p.Published(); at.Revision != 1 {
			t.Fatalf("revision %d counts as published while the router has its old rules", at.Revision)
		}
		p.turns(1)
	}
	if at, _ := p.Published(); at.Revision != 3 {
		t.Errorf("in the end revision %d is published, want 3", at.Revision)
	}
}

func TestEveryKindOfChangeTakesBoundedSteps(t *testing.T) {
	p := newPlanner(t, 12*unitsPerStep)
	bounded := func(what string, step func()) {
		before := testutil.ToFloat64(p.cfg.Computed)
		step()
		if owners := testutil.ToFloat64(p.cfg.Computed) - before; owners > 2*unitsPerStep {
			t.Fatalf("%s: %v owners in one step", what, owners)
		}
	}
	for _, o := range []model.Object{jobNetwork(0, 20), &model.Router{Name: "0", MAC: model.MAC{2}}, &model.RouterStatus{Name: "0", Zone: 7}} {
		for range 3 * maxJobs {
			bounded("deletion of a "+string(o.Kind()), func() { p.remove(o) })
			bounded("creation of a "+string(o.Kind()), func() { p.put(o) })
		}
		for p.Busy() {
			bounded("the rest", func() { p.Step() })
		}
	}
}

func TestNamespacesTakeTurns(t *testing.T) {
	const steps = 4
	p := newPlanner(t, slices.Repeat([]int{steps * unitsPerStep}, 3*maxJobs)...)
	edit := func(network int, namespace string) {
		n := jobNetwork(network, 20)
		n.Origin.Namespace = namespace
		p.put(n)
	}
	for n := 3; n < 3*maxJobs; n++ {
		edit(n, "busy")
	}
	if len(p.jobs) > 2*maxJobs {
		t.Errorf("a namespace has %d jobs", len(p.jobs))
	}
	edit(0, "quiet")
	p.turns(2 * steps)
	p.expect("after every second step", [3]uint16{20, 10, 10})
}

func TestVerificationFindsAndRepairsAMissedChange(t *testing.T) {
	for name, missed := range map[string]model.Object{"an edit": jobNetwork(0, 20), "a new object": jobPort(0, 99)} {
		p := newPlanner(t, 3)
		if err := p.db.Apply(2, []state.Event{{Kind: missed.Kind(), Key: missed.Key(), Object: missed}}); err != nil {
			t.Fatal(err)
		}
		p.Update(p.db.Snapshot(), nil)
		for p.BeginVerification(); p.Verifying() || p.Busy(); p.Verify() {
			p.Step()
		}
		if testutil.ToFloat64(p.cfg.Differences) == 0 || !slices.Equal(p.claims(), plannerOf(t, p.db, portHandler).claims()) {
			t.Errorf("%s is not found, or not repaired", name)
		}
	}
}

func TestOnlySwitchesWhoseRulesChangeGetAVersion(t *testing.T) {
	copies := desired.For(func(_ state.View, n *model.Network, emit desired.Give) {
		rules := []flow.Rule{{Switch: 1}, {Switch: 2, Priority: uint16(n.MTU)}, {Switch: 3}}
		emit("a", flow.Set{Rules: rules})
	})
	p := plannerOf(t, state.New(), desired.Handler{Each: []desired.Each{copies}})
	p.put(jobNetwork(0, 0))
	before := maps.Clone(p.versions)
	p.put(jobNetwork(0, 1))
	for d, v := range p.versions {
		if changed := v.Number != before[d].Number; changed != (d == 2) {
			t.Errorf("switch %s has a new version: %t", d, changed)
		}
	}
}
