package reconcile

import (
	"context"
	"fmt"
	"testing"

	"kvnet/handlers"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// holding is a target whose switch holds all that is wanted: n rules, each of an owner
// of its own.
func holding(t testing.TB, n int) (*Engine, *target, *fake) {
	t.Helper()
	sets := map[flow.Owner]flow.Set{}
	for i := range n {
		text := fmt.Sprintf("table=0,priority=30000,ip,nw_dst=10.%d.%d.%d,actions=set_field:10.0.0.1->tun_dst,output:2", i>>16, i>>8&255, i&255)
		sets[flow.Owner(fmt.Sprintf("w/%d", i))] = flow.Set{Rules: []flow.Rule{rule(t, 1, text)}}
	}
	e := still(t, sets)
	x, s := e.target(1), newFake(1)
	var flows []openflow.FlowEntry
	for _, c := range x.dirty.all() {
		r, err := x.encode(c)
		if err != nil {
			t.Fatal(err)
		}
		flows = append(flows, openflow.FlowEntry{Table: r.Table, Priority: r.Priority, Cookie: c.want,
			MatchBytes: append([]byte(nil), r.Match...), InstructionBytes: append([]byte(nil), r.Instructions...)})
	}
	s.flows = func(context.Context, openflow.FlowQuery) ([]openflow.FlowEntry, error) { return flows, nil }
	x.session = s
	if err := x.audit(t.Context(), s, false); err != nil {
		t.Fatal(err)
	}
	if x.installed != n || x.dirty.n != 0 || len(x.orphans) != 0 {
		t.Fatalf("%d rules are installed, %d differ, %d are orphans; want %d, 0 and 0", x.installed, x.dirty.n, len(x.orphans), n)
	}
	return e, x, s
}

func TestAuditsKeepNothingOfTheRulesThatTheyRead(t *testing.T) {
	const rules = 5000
	_, x, s := holding(t, rules)
	for _, full := range []bool{false, true} {
		if n := testing.AllocsPerRun(3, func() {
			if err := x.audit(t.Context(), s, full); err != nil {
				t.Error(err)
			}
		}); n > rules/20 {
			t.Errorf("an audit of %d rules (full: %v) allocates %v times", rules, full, n)
		}
	}
}

func TestReadingASwitchAtItsStartAllocatesNothingForEachRule(t *testing.T) {
	const rules = 5000
	_, x, s := holding(t, rules)
	if n := testing.AllocsPerRun(3, func() {
		if err := x.sync(t.Context(), s); err != nil {
			t.Error(err)
		}
	}); n > rules/20 || x.installed != rules {
		t.Errorf("reading %d rules allocates %v times, and finds %d", rules, n, x.installed)
	}
}

func TestAMatchIsDecodedOnceUnlessTheSwitchChangesIt(t *testing.T) {
	t.Parallel()
	_, x, s := holding(t, 2)
	entries, _ := s.Flows(t.Context(), ownFlows)
	for name, c := range map[string]struct {
		change func(f *openflow.FlowStats)
		want   int
	}{
		"nothing":  {func(*openflow.FlowStats) {}, 0},
		"table":    {func(f *openflow.FlowStats) { f.Table++ }, 1},
		"priority": {func(f *openflow.FlowStats) { f.Priority++ }, 1},
		"match":    {func(f *openflow.FlowStats) { f.MatchBytes = entries[1].MatchBytes }, 1},
	} {
		f, r := entries[0].Stats(), x.beginReading(false)
		c.change(&f)
		r.rule(&f)
		r.rule(&f)
		if r.decoded != 2*c.want || len(x.strays) != 2*c.want {
			t.Errorf("%s changed: in two readings %d matches were decoded and %d are strays, want %d", name, r.decoded, len(x.strays), 2*c.want)
		}
	}
}

func TestAMatchThatIsRightOnOneSwitchIsAStrayWhereThePortHasAnotherNumber(t *testing.T) {
	t.Parallel()
	e := still(t, map[flow.Owner]flow.Set{"w/a": {Rules: onSwitches(t, 2, `table=0,priority=1,in_port="p",actions=drop`)}})
	var f openflow.FlowStats
	for i, x := range e.sorted() {
		x.setPort("p", uint32(i+1), true)
		c := x.dirty.all()[0]
		r, err := x.encode(c)
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			f = openflow.FlowStats{Priority: 1, MatchBytes: r.Match}
		}
		f.Cookie = c.want
		if x.beginReading(false).rule(&f); len(x.strays) != i || x.installed != 1-i {
			t.Errorf("switch %s: %d strays, %d installed", x.dpid, len(x.strays), x.installed)
		}
	}
}

// While the rules of a switch are read, the claims on them change.
func TestRulesWhoseClaimsChangeDuringAnAuditAreNeitherLostNorStrange(t *testing.T) {
	t.Parallel()
	const rules = 1000
	e, x, s := holding(t, rules)
	units := map[flow.Owner]*unit{}
	for u := range e.units.Units() {
		units[flow.Owner("w/"+u.Key)] = u
	}
	parts := 0
	s.between = func() {
		// Other rules in the place of some, others that nobody wants any more, and new
		// ones.
		for i := parts; i < rules; i += 10 {
			o := flow.Owner(fmt.Sprintf("w/%d", i))
			var set flow.Set
			if parts%2 == 0 {
				set = flow.Set{Rules: []flow.Rule{
					rule(t, 1, fmt.Sprintf("table=0,priority=30000,ip,nw_dst=10.0.%d.%d,actions=drop", i>>8, i&255)),
					rule(t, 1, fmt.Sprintf("table=1,priority=%d,actions=drop", i+1)),
				}}
			}
			e.claim(units[o], newBatch(), func(give handlers.Give) { give(o, set, nil) })
		}
		parts++
	}
	if err := x.audit(t.Context(), s, false); err != nil {
		t.Fatal(err)
	}
	if parts < 10 || x.installed != rules || len(x.orphans)+len(x.strays) != 0 {
		t.Errorf("after %d parts %d rules are installed, %d are orphans, %d strays; want %d, 0 and 0", parts, x.installed, len(x.orphans), len(x.strays), rules)
	}
}

// BenchmarkAudit compares 100,000 rules.
func BenchmarkAudit(b *testing.B) {
	_, x, s := holding(b, 100_000)
	for _, full := range []bool{false, true} {
		b.Run(fmt.Sprint("full=", full), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := x.audit(b.Context(), s, full); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
