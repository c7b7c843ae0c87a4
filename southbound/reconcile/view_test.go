package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// probe is an action that reports whether a lock is held while its text is made.
type probe struct {
	flow.Action
	locks []*sync.Mutex
	texts int
	held  bool
}

func (p *probe) String() string {
	p.texts++
	for _, mu := range p.locks {
		if mu.TryLock() {
			mu.Unlock()
		} else {
			p.held = true
		}
	}
	return p.Action.String()
}

// still is an engine that has computed its owners and doesn't run.
func still(t testing.TB, sets map[flow.Owner]flow.Set) *Engine {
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
	e := New(Config{DB: db, Handlers: []handlers.Handler{w.handler()}})
	e.first(t.Context(), db.Snapshot())
	return e
}

func TestTextsAreMadeWithoutALock(t *testing.T) {
	t.Parallel()
	p := &probe{Action: flow.Output{Port: flow.NamedPort("p1")}}
	r := rule(t, 1, drop1)
	r.Actions = []flow.Action{p}
	g := flow.Group{Switch: 1, ID: flow.GroupIDMin + 1, Type: flow.GroupSelect,
		Buckets: []flow.Bucket{{Weight: 1, Actions: []flow.Action{p}}}}
	set := flow.Set{Rules: []flow.Rule{r}, Groups: []flow.Group{g}}
	e := still(t, map[flow.Owner]flow.Set{"w/a": set, "w/b": set})
	p.locks = []*sync.Mutex{&e.mu, &e.target(1).mu}
	for _, f := range []Filter{{}, {Switch: 1}, {Owner: "w/a"}, {Owner: "w", Switch: 1}} {
		p.texts = 0
		e.Rules(f)
		e.Waiting(f)
		if p.texts == 0 || p.held {
			t.Errorf("%+v: %d texts made, under a lock: %v", f, p.texts, p.held)
		}
	}
}

func TestReadersOfALargeMapLetOthersHaveTheLock(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	m := map[int]bool{}
	for i := range 10*turn + 1 {
		m[i] = true
	}
	most, now, met := 0, 0, map[int]int{}
	inTurns(&mu, maps.All(m), func(k int, _ bool) {
		now++
		met[k]++
		most = max(most, now)
	}, func() {
		if !mu.TryLock() {
			t.Fatal("the lock is held")
		}
		defer mu.Unlock()
		now = 0
		// Others change the map meanwhile.
		m[-len(m)] = true
		for k := range m {
			if met[k] > 0 {
				delete(m, k)
				break
			}
		}
	})
	if most > turn {
		t.Errorf("%d entries were looked at in one go, want %d at most", most, turn)
	}
	for i := range 10*turn + 1 {
		if met[i] != 1 {
			t.Fatalf("entry %d was met %d times", i, met[i])
		}
	}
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
	e := still(t, sets)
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
	e := still(t, map[flow.Owner]flow.Set{
		"w/in":    {Rules: []flow.Rule{rule(t, 1, `table=31,priority=1,in_port="p1",actions=drop`)}},
		"w/out":   {Rules: []flow.Rule{rule(t, 1, `table=31,priority=2,actions=output:"p1"`)}},
		"w/group": {Groups: []flow.Group{group}},
		"w/to":    {Rules: []flow.Rule{rule(t, 1, fmt.Sprintf(`table=31,priority=3,actions=group:%d`, group.ID))}},
		"w/none":  {Rules: []flow.Rule{rule(t, 1, drop1)}},
	})
	waiting := func() string {
		var out []string
		for _, v := range e.Waiting(Filter{Switch: 1}) {
			out = append(out, string(v.Owner)+": "+v.For)
		}
		return strings.Join(out, "; ")
	}
	if got := waiting(); got != "" {
		t.Errorf("without a connection the ports are not known, yet it says %s", got)
	}
	e.MasterUp(newFake(1))
	const sw = " on switch of:0000000000000001"
	if got, want := waiting(), "w/group: port p2"+sw+"; w/in: port p1"+sw+"; w/out: port p1"+sw+"; w/to: port p2"+sw; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	x := e.target(1)
	x.mu.Lock()
	x.setPort("p1", 1, true)
	x.mu.Unlock()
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
	e := still(b, sets)
	for _, f := range []Filter{{}, {Owner: "w/77"}} {
		b.Run("owner="+string(f.Owner), func(b *testing.B) {
			for b.Loop() {
				e.Rules(f)
			}
		})
	}
}
