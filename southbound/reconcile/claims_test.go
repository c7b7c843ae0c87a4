package reconcile

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// reclaim gives the only owner of an engine new rules, and returns what that touched.
func reclaim(e *Engine, rules []flow.Rule) *batch {
	b := newBatch()
	for u := range e.units.Units() {
		e.claim(u, b, func(give handlers.Give) { give("w/a", flow.Set{Rules: rules}, nil) })
	}
	return b
}

func TestRecomputedOwnerTouchesOnlySwitchesWhoseRulesChange(t *testing.T) {
	t.Parallel()
	rules := onSwitches(t, 100, drop1)
	e := still(t, map[flow.Owner]flow.Set{"w/a": {Rules: rules}})
	before := e.target(1).dirty.all()[0].spec
	rules = slices.Clone(rules)
	rules[50].Goto = 80
	if b := reclaim(e, rules); len(b.staged) != 1 || len(b.targets) != 1 {
		t.Errorf("%d switches were locked and %d changed, want 1 and 1", len(b.staged), len(b.targets))
	}
	if e.target(1).dirty.all()[0].spec != before {
		t.Error("an unchanged rule was stored again, and lost its encodings")
	}
}

func TestClaimsFollowASetWhoseRulesComeGoAndMove(t *testing.T) {
	t.Parallel()
	all := slices.Concat(onSwitches(t, 4, drop1), onSwitches(t, 4, drop2))
	e := still(t, map[flow.Owner]flow.Set{"w/a": {Rules: all}})
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		i, j := random.IntN(len(all)), random.IntN(len(all))
		all[i], all[j] = all[j], all[i]
		all[random.IntN(len(all))].Goto = uint8(80 * random.IntN(2))
		rules := slices.Clone(all[:random.IntN(len(all)+1)])
		reclaim(e, rules)

		var got, want []string
		specs := map[string]*ruleSpec{}
		for _, x := range e.sorted() {
			x.all(func(c *cell) {
				text := c.stands().String()
				got = append(got, fmt.Sprint(x.dpid, text))
				if s := specs[text]; s != nil && s != c.spec {
					t.Fatalf("%s is stored twice", text)
				}
				specs[text] = c.spec
			})
		}
		for _, r := range rules {
			want = append(want, fmt.Sprint(r.Switch, r.String()))
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Fatalf("claimed %q, want %q", got, want)
		}
	}
}

func TestFirstPlanEndsWithItsContextAndIsNotSent(t *testing.T) {
	t.Parallel()
	const networks = 5 * portion
	var objects []model.Object
	for i := range networks {
		objects = append(objects, &model.Network{ID: fmt.Sprint(i)})
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	computed := 0
	each := handlers.For(func(state.View, *model.Network, handlers.Give) {
		computed++
		cancel()
	})
	e := New(Config{DB: db, Handlers: []handlers.Handler{{Name: "w", Each: []handlers.Each{each}}}})
	if err := e.Run(ctx); err != nil {
		t.Fatal(err)
	}
	if computed > portion || e.Planned() {
		t.Errorf("%d of %d objects were computed; planned: %v", computed, networks, e.Planned())
	}
}
