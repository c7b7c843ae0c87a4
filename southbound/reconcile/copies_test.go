package reconcile

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
)

// onSwitches is one rule for each of the switches 1 to n.
func onSwitches(t *testing.T, n int, text string) []flow.Rule {
	t.Helper()
	rules := slices.Repeat([]flow.Rule{rule(t, 0, text)}, n)
	for i := range rules {
		rules[i].Switch = model.DPID(i + 1)
	}
	return rules
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // for pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// It measures the heap, so it does not run in parallel.
func TestRuleOfManySwitchesCostsEachFewBytes(t *testing.T) {
	const switches, owners = 100, 1000
	sets := map[flow.Owner]flow.Set{}
	for i := range owners {
		text := fmt.Sprintf("table=0,priority=1,ip,nw_dst=10.0.%d.%d,actions=set_field:10.9.0.1->tun_dst,output:vxlan", i>>8, i&255)
		sets[flow.Owner(fmt.Sprint("w/", i))] = flow.Set{Rules: onSwitches(t, switches, text)}
	}
	before := liveHeap()
	e := planned(t, sets)
	for d := range model.DPID(switches) {
		e.cfg.DB.SwitchConnected(model.Switch{DPID: d + 1}, []model.SwitchPort{{DPID: d + 1, Name: "vxlan", Number: 1}})
		e.MasterUp(newFake(d + 1))
	}
	until(t, "all rules are installed", func() bool {
		return !slices.ContainsFunc(e.Switches(), func(v SwitchView) bool { return v.Rules != owners })
	})
	if n := (liveHeap() - before) / (switches * owners); n > 125 {
		t.Errorf("a rule takes %d bytes on each switch", n)
	}
	runtime.KeepAlive(e)
}

func TestSwitchesShareARuleWhateverTheirPortNumbers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		const n = 12
		const shape = "table=0,priority=1,in_port=%v,actions=output:%v"
		number := func(i int) uint32 { return uint32(10 + i/2) }
		var switches []*oftest.Switch
		for i := range n {
			s := oftest.New(model.DPID(i+1), "in")
			s.AddPort(number(i), "out", true)
			switches = append(switches, w.connect(s))
		}
		rules := onSwitches(t, n, fmt.Sprintf(shape, `"in"`, `"out"`))
		w.want("a", rules[1:]...)
		w.settled()
		w.want("a", rules...) // a further switch, whose rule comes first
		w.settled()

		for i, s := range switches {
			holds(t, s, fmt.Sprintf(shape, 1, number(i)))
			if n := s.Counts().FlowMods; n != 1 {
				t.Errorf("switch %s got %d messages", s.DPID(), n)
			}
		}

		switches[0].RemovePort(number(0))
		switches[0].AddPort(77, "out", true)
		holds(t, switches[0], fmt.Sprintf(shape, 1, 77))
		w.want("a", rules[:n-1]...)
		holds(t, switches[n-1])
		holds(t, switches[1], fmt.Sprintf(shape, 1, number(1)))
	})
}

func TestSharedRuleGetsTheConjunctionsOfItsOwnSwitchOnly(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		const match = "table=0,priority=1,ip,actions="
		s1, s2 := w.connect(oftest.New(1)), w.connect(oftest.New(2))
		w.want("a", onSwitches(t, 2, match+"conjunction(1,1/2)")...)
		w.want("b", rule(t, 2, match+"conjunction(2,1/2)"))
		holds(t, s1, match+"conjunction(1,1/2)")
		holds(t, s2, match+"conjunction(1,1/2),conjunction(2,1/2)")
		w.want("b")
		holds(t, s2, match+"conjunction(1,1/2)")
	})
}
