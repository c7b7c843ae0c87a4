package reconcile

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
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
	e := still(t, sets)
	e.complete.Store(true)
	for _, x := range e.sorted() {
		x.setPort("vxlan", 1, true)
		x.session = newFake(x.dpid)
		if err := x.flush(t.Context(), x.session); err != nil || x.installed != owners {
			t.Fatalf("%d rules are installed: %v", x.installed, err)
		}
	}
	if n := (liveHeap() - before) / (switches * owners); n > 125 {
		t.Errorf("a rule takes %d bytes on each switch", n)
	}
	runtime.KeepAlive(e)
}

func TestSwitchesShareARuleWhateverTheirPortNumbers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		const n = 2 * (maxEncodings + 2)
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

		specs := map[*ruleSpec]bool{}
		for i, s := range switches {
			holds(t, s, fmt.Sprintf(shape, 1, number(i)))
			x := w.engine.existing(s.DPID())
			x.mu.Lock()
			x.all(func(c *cell) { specs[c.spec], specs[c.haveSpec()] = true, true })
			x.mu.Unlock()
			if n := s.Counts().FlowMods; n != 1 {
				t.Errorf("switch %s got %d messages", s.DPID(), n)
			}
		}
		if len(specs) != 1 {
			t.Errorf("the rule is stored %d times", len(specs))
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

func TestSharedRuleLosesItsMeterOnlyWhereMetersAreRefused(t *testing.T) {
	t.Parallel()
	rules := onSwitches(t, 3, "table=0,priority=1,actions=CONTROLLER:65535")
	for i := range rules {
		rules[i].Actions = append([]flow.Action{flow.Meter{ID: 1}}, rules[i].Actions...)
	}
	e := still(t, map[flow.Owner]flow.Set{"w/a": {Rules: rules}})
	e.target(2).withoutMeters()
	var cookies []uint64
	for _, x := range e.sorted() {
		c := x.dirty.all()[0]
		if _, err := x.encode(c); err != nil {
			t.Fatal(err)
		}
		cookies = append(cookies, c.want)
	}
	if cookies[0] != cookies[2] || cookies[0] == cookies[1] {
		t.Errorf("cookies %x: only the second must differ", cookies)
	}
}

func TestPacketInDoesNotWaitForPlannerOrWorker(t *testing.T) {
	t.Parallel()
	e, x, s := holding(t, 1)
	got := make(chan string, 2)
	for _, handler := range []string{"other", "w"} {
		e.Receive(handler, func(model.DPID, uint32, []byte) { got <- handler })
	}
	var cookie uint64
	x.all(func(c *cell) { cookie = c.haveCookie })
	e.mu.Lock()
	defer e.mu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	go e.PacketIn(s, openflow.PacketIn{Cookie: cookie})
	until(t, "the packet is delivered", func() bool { return len(got) > 0 })
	if handler := <-got; handler != "w" {
		t.Errorf("%s got the packet", handler)
	}
}
