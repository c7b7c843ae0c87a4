package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/handlers/all"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// neighbours are a large team and one with two VMs. They share workers, gateways and the external network.
type neighbours struct {
	planner
	initial      state.Snapshot
	large, small []string // the keys of their objects
}

func newNeighbours(t testing.TB, vms, workers int) neighbours {
	large := team("team", 1, vms, workers)
	small := team("small", 2, 2, workers)
	db := state.New()
	if err := db.Replace(1, slices.Concat(fleet(workers), large, small)); err != nil {
		t.Fatal(err)
	}
	keys := func(objects []model.Object) (keys []string) {
		for _, o := range objects {
			keys = append(keys, o.Key())
		}
		return slices.Compact(keys)
	}
	return neighbours{plannerOf(t, db, all.Handlers()...), db.Snapshot(), keys(large), keys(small)}
}

// urgentChanges are those of the small team.
func (n neighbours) urgentChanges() map[string]state.Event {
	migrated := *n.initial.PortStatus(n.initial.PortByKey(model.MAC{2, 2}.String()))
	migrated.DeviceID = device(0x10005)
	return map[string]state.Event{"failover": failoverOf(n.initial, "small"), "migration": written(&migrated)}
}

func (n neighbours) outputsOf(keys []string) map[*output]bool {
	outputs := map[*output]bool{}
	for _, key := range keys {
		for _, o := range n.Catalog.outputs[key] {
			// A failover of either team changes which gateways know the external addresses of both.
			if len(o.placements) == 0 || !strings.HasPrefix(string(o.placements[0].block.Owner()), "external/") {
				outputs[o] = true
			}
		}
	}
	return outputs
}

// wait is the planner's work until it has published a change.
type wait struct {
	steps int
	cpu   time.Duration
}

// run gives the planner some updates, and then all its steps. It returns the small team's wait from the last update on,
// and fails if a team's rules change in several publications.
func (n neighbours) run(t testing.TB, updates ...[]state.Event) (ofSmall wait) {
	t.Helper()
	var total wait
	var publications [2]int
	outputs := [2]map[*output]bool{n.outputsOf(n.small), n.outputsOf(n.large)}
	for len(updates) > 0 || n.Busy() {
		number := n.number
		if len(updates) > 0 {
			total = wait{cpu: threadCPU(func() { n.apply(updates[0]...) })}
			updates = updates[1:]
		} else {
			total.cpu += threadCPU(func() { n.Step() })
		}
		total.steps++
		if n.number == number {
			continue
		}
		for i, now := range [2]map[*output]bool{n.outputsOf(n.small), n.outputsOf(n.large)} {
			if !maps.Equal(now, outputs[i]) {
				outputs[i] = now
				publications[i]++
				if i == 0 {
					ofSmall = total
				}
			}
		}
	}
	if publications[0] != 1 || publications[1] > 1 {
		t.Errorf("the rules of the small and the large team changed in %d publications", publications)
	}
	return ofSmall
}

// waits makes and undoes a change of each team: first one behind the other, and then in one update.
func (n neighbours) waits(t testing.TB, large, small state.Event) []wait {
	t.Helper()
	both := []state.Event{large, small}
	back := []state.Event{undo(n.initial, large), undo(n.initial, small)}
	return []wait{n.run(t, both[:1], both[1:]), n.run(t, back[:1], back[1:]), n.run(t, both), n.run(t, back)}
}

func TestASmallTeamDoesNotWaitForALargeOne(t *testing.T) {
	n := newNeighbours(t, 60, 10)
	for urgent, small := range n.urgentChanges() {
		alone := max(n.run(t, []state.Event{small}).steps, n.run(t, []state.Event{undo(n.initial, small)}).steps)
		for name, large := range changesOfTeam(n.initial) {
			t.Run(urgent+"/"+name, func(t *testing.T) {
				for i, w := range n.waits(t, large, small) {
					if w.steps > 2*alone+1 { // urgent jobs take turns
						t.Errorf("case %d takes %d steps, and %d without the large team's change", i, w.steps, alone)
					}
				}
			})
		}
	}
	if !slices.Equal(n.claims(), plannerOf(t, n.db, all.Handlers()...).claims()) {
		t.Error("the rules differ from those of a full computation")
	}
}

// Rules of a node that came early would drop the packets of ports that still lack theirs.
func TestAMigrationPublishesNoPartOfAChangeOfTheInfrastructure(t *testing.T) {
	n := newNeighbours(t, 20, 10)
	n.put(&model.Policy{})
	n.turns(10_000)
	before := n.number
	n.put(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	n.run(t, []state.Event{n.urgentChanges()["migration"]})
	if n.number != before+1 {
		t.Errorf("%d publications, want 1", n.number-before)
	}
}

func teamNetwork(n int, mtu int32) *model.Network {
	network := jobNetwork(n, mtu)
	network.Origin.Namespace = fmt.Sprint("team", n)
	return network
}

const nodeTable = 102

// nodeHandler gives a node a rule for each MTU that a network has.
var nodeHandler = desired.Handler{Each: []desired.Each{desired.For(func(db state.View, _ *model.Node, emit desired.Give) {
	var set flow.Set
	for n := range db.Networks() {
		set.Rules = append(set.Rules, flow.Rule{Switch: 1, Table: nodeTable, Priority: uint16(n.MTU)})
	}
	emit("node", set)
})}}

func TestANodeKeepsTheRulesThatAnotherTeamStillNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		before, after [2]int32 // the MTUs of the large and the small team; a third one has 10
		waits         bool
	}{
		"additions": {[2]int32{10, 10}, [2]int32{20, 30}, false},
		"removals":  {[2]int32{20, 30}, [2]int32{10, 10}, false},
		"both":      {[2]int32{20, 10}, [2]int32{10, 30}, true},
	} {
		p := plannerOf(t, newPlanner(t, 8*unitsPerStep, 1, 1).db, portHandler, nodeHandler)
		p.apply(written(&model.Node{Hostname: "w"}), written(teamNetwork(0, c.before[0])), written(teamNetwork(1, c.before[1])))
		p.turns(100)
		p.put(teamNetwork(0, c.after[0]))
		p.put(teamNetwork(1, c.after[1]))
		if waits := int32(p.priorities()[1]) != c.after[1]; waits != c.waits {
			t.Errorf("%s: the small team waits: %t", name, waits)
		}
		for ; p.Busy(); p.Step() {
			ofNode := map[uint16]bool{}
			for f := range p.flows(1) {
				ofNode[f.Priority] = ofNode[f.Priority] || f.Table == nodeTable
			}
			if needed := p.priorities(); !ofNode[needed[0]] || !ofNode[needed[1]] {
				t.Fatalf("%s: the ports need the rules %d, and the node has %v", name, needed, ofNode)
			}
		}
		if !slices.Equal(p.claims(), plannerOf(t, p.db, portHandler, nodeHandler).claims()) {
			t.Errorf("%s: the rules differ from those of a full computation", name)
		}
	}
}

// Hold-downs and conntrack flushes rely on the published position. An edit sets a network's MTU to its revision.
func TestSplitUpdatesArePublishedByTheirPosition(t *testing.T) {
	ports := slices.Repeat([]int{1}, state.MaxChangeGroups+5)
	ports[0] = 8 * unitsPerStep
	ports[1] = 3 * unitsPerStep
	p := plannerOf(t, newPlanner(t, ports...).db, portHandler, nodeHandler)
	for range 10 { // beyond the initial MTU
		p.put(&model.Node{Hostname: "w"})
	}
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
	states := map[int64]state.Snapshot{p.snap.Revision(): p.snap}
	for round := range 200 {
		p.blocksPerStep = 1 << rnd.IntN(10)
		edited := rnd.Perm(4)[:1+rnd.IntN(3)]
		if round%50 == 0 {
			edited = rnd.Perm(len(ports))
		}
		var events []state.Event
		for _, n := range edited {
			events = append(events, written(teamNetwork(n, int32(p.snap.Revision()+1))))
		}
		p.apply(events...)
		states[p.snap.Revision()] = p.snap
		p.turns(rnd.IntN(30))
		at, _ := p.Published()
		for f := range p.flows(1) {
			if n := states[at.Revision].Network(fmt.Sprint(f.Table)); n != nil && int32(f.Priority) < n.MTU {
				t.Fatalf("revision %d counts as published, but network %s has a rule of %d", at.Revision, n.ID, f.Priority)
			}
		}
		if round%10 == 9 {
			p.turns(10_000)
			if len(p.tasks) > 0 || !slices.Equal(p.claims(), plannerOf(t, p.db, portHandler, nodeHandler).claims()) {
				t.Fatalf("after round %d the rules differ, or %d tasks are left", round, len(p.tasks))
			}
		}
	}
}

// BenchmarkSmallTeam measures the CPU time until a small team's change is published, beside each change of a team with
// 500 VMs on 100 workers. It reports the median of the slowest case.
func BenchmarkSmallTeam(b *testing.B) {
	n := newNeighbours(b, 500, 100)
	for urgent, small := range n.urgentChanges() {
		for name, large := range changesOfTeam(n.initial) {
			b.Run(urgent+"/"+name, func(b *testing.B) {
				var slowest []time.Duration
				for b.Loop() {
					var cpu time.Duration
					for _, w := range n.waits(b, large, small) {
						cpu = max(cpu, w.cpu)
					}
					slowest = append(slowest, cpu)
				}
				slices.Sort(slowest)
				b.ReportMetric(1000*slowest[len(slowest)/2].Seconds(), "ms/publication")
			})
		}
	}
}
