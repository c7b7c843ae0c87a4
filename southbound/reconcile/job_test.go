package reconcile

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// planner is a leading engine whose turns the test gives. Each port has a fixed rule on switch 1, and one in the table of
// its network that shows the network's MTU, the binding of its first port, and the MAC and gateway of the router with its name.
type planner struct {
	*Engine
	t   *testing.T
	sub *state.Subscription
}

func portRules(db state.View, p *model.Port, give desired.Give) {
	r := flow.Rule{Switch: 1, Table: 100, Match: flow.Match{EthDst: p.MAC}}
	give(desired.OwnerOf("fixed", p.Key()), flow.Set{Rules: []flow.Rule{r}}, nil)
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
	give(desired.OwnerOf("port", p.Key()), flow.Set{Rules: []flow.Rule{r, shared}}, nil)
}

func plannerOf(t *testing.T, db *state.DB) planner {
	handler := desired.Handler{Each: []desired.Each{desired.For(portRules)}}
	e := New(Config{DB: db, Handlers: []desired.Handler{handler}, ShareRules: true, Logger: slog.New(slog.DiscardHandler)})
	sub, snap := db.Subscribe()
	t.Cleanup(sub.Close)
	e.first(t.Context(), snap)
	e.leads = true
	return planner{e, t, sub}
}

func jobNetwork(n int, mtu int32) *model.Network {
	return &model.Network{Meta: model.Meta{Created: 1}, ID: fmt.Sprint(n), MTU: mtu}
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
	return plannerOf(t, db)
}

func (p planner) apply(event state.Event) {
	if err := p.db.Apply(p.db.Snapshot().Revision()+1, []state.Event{event}); err != nil {
		p.t.Fatal(err)
	}
	snap, changes := p.sub.Take()
	p.plan(p.t.Context(), snap, changes)
}

func (p planner) put(o model.Object)    { p.apply(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o}) }
func (p planner) remove(o model.Object) { p.apply(state.Event{Kind: o.Kind(), Key: o.Key()}) }

func (p planner) turns(n int) {
	for range n {
		p.nextTurn(p.t.Context())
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
	p.Wanted(1, func(r flow.Rule, _ flow.Owner) {
		if int(r.Table) >= len(out) {
			return
		}
		if out[r.Table] != 0 && out[r.Table] != r.Priority {
			p.t.Fatalf("network %d has the priorities %d and %d", r.Table, out[r.Table], r.Priority)
		}
		out[r.Table] = r.Priority
	})
	return out
}

func (p planner) expect(when string, want [3]uint16) {
	p.t.Helper()
	if got := p.priorities(); got != want {
		p.t.Errorf("%s: priorities %d, want %d", when, got, want)
	}
}

func TestShortChangesPassALongOne(t *testing.T) {
	p := newPlanner(t, 12*unitsPerTurn, 3*unitsPerTurn, 0)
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
	p := newPlanner(t, 4*unitsPerTurn, 12*unitsPerTurn)
	p.put(jobNetwork(0, 20))
	p.put(&model.RouterStatus{Name: "1", Gateway: "g"})
	p.turns(12)
	p.expect("the failover", [3]uint16{10, 11})
}

func TestAReleasedSegmentNeitherPassesNorIsPassed(t *testing.T) {
	p := newPlanner(t, 12*unitsPerTurn, 12*unitsPerTurn)
	p.put(jobNetwork(0, 20))
	p.remove(jobNetwork(1, 10))
	p.expect("the deletion", [3]uint16{20})
}

func TestAMigrationIsNotDelayedByAnotherTenant(t *testing.T) {
	mac := jobPort(1, 0).MAC
	for name, binding := range map[string]*model.PortStatus{
		"it begins": {MAC: mac, NetworkID: "1", Targets: []model.Plug{{DeviceID: "w"}}},
		"it ends":   {MAC: mac, NetworkID: "1", DeviceID: "w"},
	} {
		p := newPlanner(t, 4*unitsPerTurn, 12*unitsPerTurn)
		p.put(&model.PortStatus{MAC: mac, NetworkID: "1"})
		p.turns(100)
		p.put(jobNetwork(0, 20))
		p.put(binding)
		p.turnsUntil(1, 11)
		p.expect(name, [3]uint16{10, 11})
	}
}

func TestARouterMACHasNoOldRuleWhenItsNextOwnerGetsOne(t *testing.T) {
	p := newPlanner(t, 12*unitsPerTurn, 1)
	mac := model.MAC{2, 5: 1}
	p.put(&model.Router{Name: "0", MAC: mac})
	p.turnsUntil(0, 11)
	p.put(&model.Router{Name: "0", MAC: model.MAC{2, 5: 2}})
	p.put(&model.Router{Name: "1", MAC: mac})
	p.turnsUntil(1, 11)
	p.expect("the MAC has changed hands", [3]uint16{12, 11})
}

func TestSteadyChangesDoNotKeepAJobFromEnding(t *testing.T) {
	p := newPlanner(t, 4*unitsPerTurn)
	for mtu := range int32(10) {
		p.put(jobNetwork(0, 20+mtu))
	}
	if p.priorities()[0] == 10 {
		t.Error("no change has been claimed")
	}
}

func TestInterleavedJobsEndLikeAFullComputation(t *testing.T) {
	const ports = 5 * unitsPerTurn
	rnd, p := rand.New(rand.NewPCG(testseed.Get(t), 0)), newPlanner(t, ports, ports, ports)
	for round := range 60 {
		for range 15 {
			switch n := rnd.IntN(3); rnd.IntN(5) {
			case 0:
				p.put(jobNetwork(n, 10+rnd.Int32N(6)))
			case 1:
				p.put(&model.RouterStatus{Name: fmt.Sprint(n), Gateway: "gw"[:rnd.IntN(3)]})
			case 2:
				p.put(jobPort(n, rnd.IntN(2)))
			case 3:
				p.remove(jobPort(n, rnd.IntN(2)))
			default:
				p.turns(1)
			}
		}
		p.turns(100)
		if !slices.Equal(p.Rules(Filter{}), plannerOf(t, p.db).Rules(Filter{})) {
			t.Fatalf("the rules differ after round %d", round)
		}
	}
}
