package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// planned is an engine without switches that has computed its owners.
func planned(t testing.TB, sets map[flow.Owner]flow.Set) *Engine {
	t.Helper()
	w := &wishes{sets: sets}
	db := state.New()
	var objects []model.Object
	for o := range sets {
		objects = append(objects, &model.Network{ID: strings.TrimPrefix(string(o), "w/")})
	}
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	e := New(Config{DB: db, Handlers: []desired.Handler{w.handler()}})
	var running sync.WaitGroup
	running.Go(func() { _ = e.Run(t.Context()) })
	t.Cleanup(running.Wait)
	until(t, "the first plan", e.Planned)
	return e
}

func TestFiltersPickTheSameRulesAsAWalk(t *testing.T) {
	t.Parallel()
	sets := map[flow.Owner]flow.Set{}
	for i, o := range []flow.Owner{"w/a", "w/a/1", "w/a/2", "w/ab", "w/b"} {
		for d := range model.DPID(3) {
			s := sets[o]
			s.Rules = append(s.Rules, rule(t, d+1, fmt.Sprintf("table=31,priority=%d,ip,actions=drop", 10+i)),
				rule(t, d+1, fmt.Sprintf("table=31,priority=100,ip,actions=output:%d", i+1))) // all claim it
			s.Groups = append(s.Groups, flow.Group{Switch: d + 1, ID: flow.GroupIDMin + uint32(i), Type: flow.GroupSelect})
			sets[o] = s
		}
	}
	e := planned(t, sets)
	all := e.Rules(Filter{})
	if len(all) != 5*3*3 {
		t.Fatalf("%d rules and groups are listed, want %d", len(all), 5*3*3)
	}
	for _, o := range []flow.Owner{"", "w", "w/", "w/a", "w/a/1", "w/ab", "x"} {
		for d := range model.DPID(5) {
			f := Filter{Owner: o, Switch: d}
			want := slices.DeleteFunc(slices.Clone(all), func(v RuleView) bool {
				return !f.owner(v.Owner) || d != 0 && v.Switch != d
			})
			if got := e.Rules(f); !slices.Equal(got, want) {
				t.Errorf("%+v: got %v\nwant %v", f, got, want)
			}
		}
	}
}

func TestOwnersThatWaitForAPortAreListed(t *testing.T) {
	t.Parallel()
	group := flow.Group{Switch: 1, ID: flow.GroupIDMin + 1, Type: flow.GroupSelect,
		Buckets: []flow.Bucket{{Weight: 1, Actions: []flow.Action{flow.Output{Port: flow.NamedPort("p2")}}}}}
	e := planned(t, map[flow.Owner]flow.Set{
		"w/in":    {Rules: []flow.Rule{rule(t, 1, `table=31,priority=1,in_port="p1",actions=drop`)}},
		"w/out":   {Rules: []flow.Rule{rule(t, 1, `table=31,priority=2,actions=output:"p1"`)}},
		"w/group": {Groups: []flow.Group{group}},
		"w/to":    {Rules: []flow.Rule{rule(t, 1, fmt.Sprintf(`table=31,priority=3,actions=group:%d`, group.ID))}},
		"w/none":  {Rules: []flow.Rule{rule(t, 1, drop1)}},
	})
	waiting := func() string {
		var out []string
		for _, v := range e.Problems(Filter{Switch: 1}) {
			out = append(out, string(v.Owner)+": "+v.Problem.Message)
		}
		return strings.Join(out, "; ")
	}
	if got := waiting(); got != "" {
		t.Errorf("without a connection the ports are not known, yet it says %s", got)
	}
	e.MasterUp(newFake(1))
	<-e.existing(1).Added()
	const sw = " on switch of:0000000000000001"
	if got, want := waiting(), "w/group: port p2"+sw+"; w/in: port p1"+sw+"; w/out: port p1"+sw+"; w/to: port p2"+sw; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	before := waiting()
	e.cfg.DB.SwitchConnected(model.Switch{DPID: 1}, []model.SwitchPort{{DPID: 1, Name: "p1", Number: 1}})
	until(t, "the port is taken in", func() bool { return waiting() != before })
	if got, want := waiting(), "w/group: port p2"+sw+"; w/to: port p2"+sw; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// BenchmarkRules lists 100,000 rules, and those of one owner among them.
func BenchmarkRules(b *testing.B) {
	sets := map[flow.Owner]flow.Set{}
	for i := range 100_000 {
		o := flow.Owner(fmt.Sprintf("w/%d", i))
		sets[o] = flow.Set{Rules: []flow.Rule{rule(b, 1, fmt.Sprintf("table=31,priority=100,ip,nw_dst=10.%d.%d.%d,actions=drop", i>>16, i>>8&255, i&255))}}
	}
	e := planned(b, sets)
	for _, f := range []Filter{{}, {Owner: "w/77"}} {
		b.Run("owner="+string(f.Owner), func(b *testing.B) {
			for b.Loop() {
				e.Rules(f)
			}
		})
	}
}
