package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/handlers/all"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
)

// stepsFor returns how many steps an idle planner takes for a change.
func (p planner) stepsFor(e state.Event) int {
	p.apply(e)
	steps := 1
	for ; p.Busy(); steps++ {
		p.Step()
	}
	return steps
}

// longestWait makes a change before each step, and returns the most steps that any change has waited for its publication.
func (p planner) longestWait(steps int, change func(step int) state.Event) (longest int) {
	for step := range steps {
		p.apply(change(step))
		p.Step()
		at, _ := p.Published()
		longest = max(longest, int(p.Taken().Update-at.Update))
	}
	return longest
}

// teamPolicy is a version of a policy that selects the large team.
func teamPolicy(version int) state.Event {
	p := &model.FirewallPolicy{Name: "blocked", Action: model.FirewallDeny, Networks: []string{"team"}}
	for i := range 20 {
		host := netip.AddrFrom4([4]byte{198, byte(i), byte(version >> 8), byte(version)})
		p.Rules = append(p.Rules, model.FirewallRule{Direction: "egress", RemoteIPPrefix: netip.PrefixFrom(host, 32)})
	}
	return written(p)
}

func TestEditsAndMigrationsThatNeverPauseWaitForTwoPasses(t *testing.T) {
	const vms = 200
	n := newNeighbours(t, vms, 3)
	migrate := func(step int) state.Event {
		return nextStepOfMigration(n.db.Snapshot(), vmMAC(1, step/2%2), device(0x10002+step%3))
	}
	pass := n.stepsFor(teamPolicy(0)) + n.stepsFor(migrate(1)) + n.stepsFor(migrate(3))
	waited := n.longestWait(8*pass, func(step int) state.Event {
		if step%2 == 0 {
			return teamPolicy(step + 1)
		}
		return migrate(step)
	})
	t.Logf("a pass takes %d steps, and the longest wait is %d", pass, waited)
	if waited > 2*pass {
		t.Error("a change has waited for more than two passes")
	}
}

// Each change of these has all ports of its network, so the migrations alone are more than the planner can do.
func TestAnotherTeamsMigrationsDoNotStarveAnEdit(t *testing.T) {
	p := newPlanner(t, 10*unitsPerStep, 10*unitsPerStep)
	p.stepsFor(written(teamNetwork(1, 10)))
	pass := p.stepsFor(written(teamNetwork(0, 11)))
	limit := 2 * pass * (maxMigrationSteps + 1)
	waited := p.longestWait(3*limit, func(step int) state.Event {
		if step%4 == 0 {
			return written(teamNetwork(0, int32(20+step)))
		}
		return written(&model.PortStatus{MAC: jobPort(1, 0).MAC, NetworkID: "1", DeviceID: model.DeviceID(fmt.Sprint(step))})
	})
	if waited > limit {
		t.Errorf("an edit has waited for %d steps, want at most %d", waited, limit)
	}
}

func TestAFrozenJobKeepsObjectsThatAreDeletedLater(t *testing.T) {
	const ports = 2 * minCredit
	p := newPlanner(t, ports)
	mtu := int32(10)
	for len(p.jobs) < 2 {
		mtu++
		p.put(jobNetwork(0, mtu))
	}
	var deletions []state.Event
	for i := range ports {
		deletions = append(deletions, state.Event{Kind: model.KindPort, Key: jobPort(0, i).Key()})
	}
	p.apply(deletions...)
	p.turnsUntil(0, uint16(mtu-1))
	want := newPlanner(t, ports)
	want.stepsFor(written(jobNetwork(0, mtu-1)))
	if !slices.Equal(p.claims(), want.claims()) {
		t.Error("the frozen job has not published its own state")
	}
	if p.turns(100); len(p.claims())+len(p.tasks) > 0 {
		t.Error("the deletions have not followed")
	}
}

// waitDuringEdits returns the wait for a change of the small team, while a policy of the large team is edited before each step.
// The change comes after some edits, in one update with the next.
func (n neighbours) waitDuringEdits(edits int, change state.Event) (w wait) {
	edit := func(int) state.Event { return teamPolicy(int(n.taken.Update)) }
	n.longestWait(edits, edit)
	keys := append(slices.Clone(n.small), change.Key)
	before := n.outputsOf(keys)
	for events := []state.Event{change}; maps.Equal(before, n.outputsOf(keys)) && w.steps < 10_000; events = nil {
		w.cpu += threadCPU(func() { n.apply(append(events, edit(0))...) })
		if maps.Equal(before, n.outputsOf(keys)) {
			w.cpu += threadCPU(func() { n.Step() })
		}
		w.steps++
	}
	n.stepsFor(undo(n.initial, change))
	return w
}

// changesOfSmall share no unit with the large team's policy.
func (n neighbours) changesOfSmall() map[string]state.Event {
	changes := n.urgentChanges()
	for name, worker := range map[string]int{"new port": 0, "first port on a worker": 2} {
		p := *n.initial.Port(vmMAC(2, 0))
		p.MAC = vmMAC(2, 99)
		p.IP = netip.MustParseAddr("10.1.0.99")
		p.DeviceID = device(0x10002 + worker)
		changes[name] = written(&p)
	}
	return changes
}

func TestSteadyEditsDoNotHoldUpAnotherTeam(t *testing.T) {
	n := newNeighbours(t, 200, 4)
	pass := n.stepsFor(teamPolicy(0))
	for name, change := range n.changesOfSmall() {
		alone := n.stepsFor(change)
		n.stepsFor(undo(n.initial, change))
		for _, edits := range []int{1, pass, 3 * pass / 2} {
			if w := n.waitDuringEdits(edits, change); w.steps > 2*alone {
				t.Errorf("%s after %d edits takes %d steps, and %d alone; a pass takes %d", name, edits, w.steps, alone, pass)
			}
		}
	}
	if !slices.Equal(n.claims(), plannerOf(t, n.db, all.Handlers()...).claims()) {
		t.Error("the rules differ from those of a full computation")
	}
}

// BenchmarkDuringEdits measures the CPU time until a small team's change is published, while a policy over 2,000 other VMs
// is edited without pause. It reports the longest of four timings.
func BenchmarkDuringEdits(b *testing.B) {
	n := newNeighbours(b, 2000, 40)
	var steps int
	n.stepsFor(teamPolicy(0))
	pass := threadCPU(func() { steps = n.stepsFor(teamPolicy(1)) })
	for name, change := range n.changesOfSmall() {
		b.Run(name, func(b *testing.B) {
			alone := threadCPU(func() { n.stepsFor(change) })
			n.stepsFor(undo(n.initial, change))
			var longest time.Duration
			for b.Loop() {
				for _, edits := range []int{1, steps/2 + 2, steps, 3 * steps / 2} {
					longest = max(longest, n.waitDuringEdits(edits, change).cpu)
				}
			}
			b.ReportMetric(1000*alone.Seconds(), "ms-alone")
			b.ReportMetric(1000*longest.Seconds(), "ms-during-edits")
			b.ReportMetric(1000*pass.Seconds(), "ms/pass")
		})
	}
}

// Here a failover has all ports of its network, so it takes tasks from frozen jobs.
func TestFrozenJobsAndFailoversLoseNoChange(t *testing.T) {
	const ports = 10 * unitsPerStep
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
	p := plannerOf(t, newPlanner(t, ports, ports).db, portHandler, nodeHandler)
	p.put(&model.Node{Hostname: "w"})
	for round := range 60 {
		p.blocksPerStep = 64 << rnd.IntN(6)
		for range rnd.IntN(20) {
			p.put(teamNetwork(rnd.IntN(8)/7, 10+rnd.Int32N(99)))
		}
		for range rnd.IntN(8) {
			switch n := rnd.IntN(4) / 3; rnd.IntN(4) {
			case 0:
				p.put(&model.RouterStatus{Name: fmt.Sprint(n), Gateway: "gateway"[:rnd.IntN(8)]})
			case 1:
				p.put(teamNetwork(n, 10+rnd.Int32N(99)))
			case 2:
				p.remove(jobPort(n, 1+rnd.IntN(2)))
			default:
				p.put(jobPort(n, 1+rnd.IntN(2)))
			}
			p.turns(rnd.IntN(4))
		}
		p.turns(10_000)
		if len(p.tasks) > 0 || !slices.Equal(p.claims(), plannerOf(t, p.db, portHandler, nodeHandler).claims()) {
			t.Fatalf("after round %d the rules differ, or %d tasks are left", round, len(p.tasks))
		}
	}
}

func TestAJobThatFreezesBehindAFailoverLosesNoEdit(t *testing.T) {
	p := newPlanner(t, 4*unitsPerStep)
	p.put(&model.RouterStatus{Name: "0", Gateway: "g"})
	p.put(jobNetwork(0, 20))
	p.freeze(p.jobs[1], p.snap.SharingRules())
	p.turns(100)
	p.expect("at the end", [3]uint16{21})
}
