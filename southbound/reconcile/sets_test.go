package reconcile

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
)

// maskScope has the switches whose bits are set in the MTU of the network with its name.
type maskScope string

func (s maskScope) Switches(db state.View) (out []model.DPID) {
	for d := model.DPID(1); d <= 3; d++ {
		if n := db.Network(string(s)); n != nil && n.MTU&(1<<d) != 0 {
			out = append(out, d)
		}
	}
	return out
}

// setWorld has three switches with the port "p", and owners that share rules in two scopes.
type setWorld struct {
	*world
	switches map[model.DPID]*oftest.Switch
	numbers  map[model.DPID]uint32 // of "p"; 0: it is missing
}

func newSetWorld(t *testing.T, audits time.Duration) *setWorld {
	w := &setWorld{switches: map[model.DPID]*oftest.Switch{}, numbers: map[model.DPID]uint32{}}
	w.world = newWorld(t, func(c *Config) {
		c.AuditInterval, c.FullAuditInterval, c.DeleteHold = audits, 3*audits, time.Millisecond
	})
	for d := model.DPID(1); d <= 3; d++ {
		w.switches[d], w.numbers[d] = w.connect(oftest.New(d, "p")), 1
	}
	return w
}

func (w *setWorld) setScope(s maskScope, mask int32) {
	rev := w.db.Snapshot().Revision() + 1
	n := &model.Network{ID: string(s), MTU: mask, Created: rev, Modified: rev}
	if err := w.db.Apply(rev, []state.Event{{Kind: model.KindNetwork, Key: n.ID, Object: n}}); err != nil {
		w.t.Fatal(err)
	}
}

// expected computes the rules of a switch from copies.
func (w *setWorld) expected(d model.DPID) (out []string) {
	byPriority := map[uint16]flow.Rule{}
	for _, o := range slices.Sorted(maps.Keys(w.wishes.sets)) {
		for _, r := range w.wishes.sets[o].Rules {
			if s := r.Shared; r.Switch != d && (s == nil || !slices.Contains(s.Scope.Switches(w.db.Snapshot().View), d) || slices.Contains(s.Except, d)) {
				continue
			}
			if first, taken := byPriority[r.Priority]; !taken {
				byPriority[r.Priority] = r
			} else if _, merges := r.Actions[0].(flow.Conjunction); merges {
				first.Actions = slices.Concat(first.Actions, r.Actions)
				slices.SortFunc(first.Actions, func(a, b flow.Action) int { return int(a.(flow.Conjunction).ID) - int(b.(flow.Conjunction).ID) })
				first.Actions = slices.Compact(first.Actions)
				byPriority[r.Priority] = first
			}
		}
	}
	for _, r := range byPriority {
		if flow.PortOf(r.Actions[0]).Name != "" {
			if w.numbers[d] == 0 {
				continue
			}
			r.Actions = []flow.Action{flow.Output{Port: flow.NumberedPort(w.numbers[d])}}
		}
		out = append(out, r.String())
	}
	return out
}

// check compares the switches, and what the engine shows of them.
func (w *setWorld) check() {
	w.t.Helper()
	for d, s := range w.switches {
		want := w.expected(d)
		holds(w.t, s, want...)
		until(w.t, "the engine counts and shows the rules", func() bool {
			shown, counted := 0, 0
			w.current().Wanted(d, func(r flow.Rule, _ flow.Owner) {
				if w.numbers[d] != 0 || flow.PortOf(r.Actions[0]).Name == "" {
					shown++
				}
			})
			for _, v := range w.current().Switches() {
				if v.DPID == d {
					counted = v.Rules
				}
			}
			return shown == len(want) && counted == len(want)
		})
	}
}

func randomSharedRules(rnd *rand.Rand) (rules []flow.Rule) {
	scopes := []maskScope{"left", "right"}
	for _, i := range rnd.Perm(12)[:rnd.IntN(5)] {
		r := flow.Rule{Table: 1, Priority: uint16(1 + i), Match: flow.Match{EthType: flow.EthTypeIPv4}}
		r.Actions = []flow.Action{flow.Output{Port: []flow.Port{flow.NamedPort("p"), flow.NumberedPort(50), flow.Controller}[rnd.IntN(3)]}}
		own := model.DPID(1 + rnd.IntN(3))
		switch {
		case i < 3:
			for _, s := range scopes[rnd.IntN(2):] {
				r.Actions, r.Shared = []flow.Action{flow.Conjunction{ID: uint32(1 + rnd.IntN(3)), Dimension: 1, Of: 2}}, &flow.Sharing{Scope: s}
				rules = append(rules, r)
			}
		case rnd.IntN(3) == 0: // as for a port's own worker
			r.Shared = &flow.Sharing{Scope: scopes[rnd.IntN(2)], Except: []model.DPID{own}}
			rules = append(rules, r, flow.Rule{Switch: own, Table: 1, Priority: r.Priority, Match: r.Match, Actions: []flow.Action{flow.Resubmit{Table: 2}}})
		default:
			r.Shared = &flow.Sharing{Scope: scopes[rnd.IntN(2)]}
			rules = append(rules, r)
		}
	}
	return rules
}

func TestSharedRulesActLikeCopies(t *testing.T) { testSharedRules(t, time.Hour) }

func TestSharedRulesActLikeCopiesDuringAudits(t *testing.T) { testSharedRules(t, 5*time.Millisecond) }

func testSharedRules(t *testing.T, audits time.Duration) {
	simtest.Run(t, func(t *testing.T) {
		rnd, w := rand.New(rand.NewPCG(testseed.Get(t), uint64(audits))), newSetWorld(t, audits)
		for range 1500 {
			d := model.DPID(1 + rnd.IntN(3))
			switch s := w.switches[d]; rnd.IntN(12) {
			case 0, 1:
				w.setScope([]maskScope{"left", "right"}[rnd.IntN(2)], rnd.Int32N(16))
			case 2:
				s.RemovePort(w.numbers[d])
				if w.numbers[d] = rnd.Uint32N(7); w.numbers[d] != 0 {
					s.AddPort(w.numbers[d], "p", true)
				}
			case 3:
				s.Disconnect()
			case 4:
				w.check()
				priority := uint16(1 + rnd.IntN(12))
				s.RemoveFlows(func(r flow.Rule) bool { return r.Priority == priority })
			case 5:
				w.takeOver()
			default:
				w.want(fmt.Sprint(rnd.IntN(4)), randomSharedRules(rnd)...)
			}
			if rnd.IntN(2) == 0 {
				w.check()
			}
		}
		for o := range 4 {
			w.want(fmt.Sprint(o))
		}
		w.check()
		time.Sleep(time.Second)
		w.end()
		if units, objects := w.current().planner.Len(), len(w.db.Snapshot().Keys(model.KindNetwork)); units != objects {
			t.Errorf("%d sets are left", units-objects)
		}
	})
}

func TestATakeoverWritesNoSharedRule(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newSetWorld(t, time.Hour)
		w.setScope("left", 0b1110)
		var rules []flow.Rule
		for i := range uint16(100) {
			rules = append(rules, flow.Rule{
				Table: 1, Priority: 1 + i, Actions: []flow.Action{flow.Output{Port: flow.NamedPort("p")}}, Shared: &flow.Sharing{Scope: maskScope("left")},
			})
		}
		w.want("a", rules...)
		before := map[model.DPID]int{}
		for _, when := range []string{"at first", "after a takeover"} {
			w.check()
			for d, s := range w.switches {
				<-w.current().existing(d).Added()
				if bundles, known := before[d]; known && s.Counts().Bundles != bundles {
					t.Errorf("switch %s got a bundle %s", d, when)
				}
				before[d] = s.Counts().Bundles
			}
			shown, _ := w.current().Object("a", func(flow.Owner) bool { return true })
			if len(shown) != 300 || slices.ContainsFunc(shown, func(v RuleView) bool { return v.State != StateInstalled }) {
				t.Errorf("%s, the object has %d rules, or some are not installed", when, len(shown))
			}
			w.takeOver()
		}
	})
}

func TestAFollowerPlansButWritesNothingUntilItLeads(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newSetWorld(t, time.Hour)
		w.setScope("left", 0b0110)
		w.want("a", flow.Rule{Table: 1, Priority: 5, Actions: []flow.Action{flow.Resubmit{Table: 2}}, Shared: &flow.Sharing{Scope: maskScope("left")}})
		follower, lead, done := New(w.cfg), make(chan struct{}), make(chan error)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { done <- follower.RunFrom(ctx, lead) }()
		defer func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}()
		w.setScope("left", 0b1100)
		w.check()
		until(t, "the follower's plan", func() bool { return len(follower.Rules(Filter{Switch: 3}))+len(follower.Rules(Filter{Switch: 2})) == 2 })
		w.end()
		w.setScope("left", 0b1000)
		w.mu.Lock()
		w.engine = follower
		w.mu.Unlock()
		for d := range w.switches {
			follower.MasterUp(w.server.Session(d))
		}
		time.Sleep(time.Second)
		if n := w.switches[2].RuleCount(); n != 1 {
			t.Errorf("before the follower leads, switch 2 has %d rules", n)
		}
		close(lead)
		w.check()
	})
}

func TestPagesAndIndexesShowTheSameRulesAsTheWholeList(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newSetWorld(t, time.Hour)
		w.setScope("left", 0b0110)
		owners := []string{"a", "a/port/1", "b/port/1", "b/port/2", "ab"}
		for i, owner := range owners {
			shared := flow.Rule{Table: 1, Priority: uint16(1 + i), Actions: []flow.Action{flow.Resubmit{Table: 2}}, Shared: &flow.Sharing{Scope: maskScope("left")}}
			own := flow.Rule{Switch: model.DPID(1 + i%3), Table: 1, Priority: uint16(100 + i), Actions: shared.Actions}
			w.want(owner, shared, own)
		}
		w.check()
		e := w.current()
		all := e.Rules(Filter{})
		if len(all) != 3*len(owners) {
			t.Fatalf("%d rules", len(all))
		}
		for _, f := range []Filter{{}, {Switch: 2}, {Owner: "w"}, {Owner: "w/a"}, {Owner: "w/b/port/"}, {Owner: "w/b/port/1", Switch: 3}} {
			want := slices.DeleteFunc(slices.Clone(all), func(v RuleView) bool { return !f.owner(v.Owner) || f.Switch != 0 && v.Switch != f.Switch })
			for limit := 1; limit <= len(all); limit++ {
				var got []RuleView
				for from := new(Cursor); from != nil; {
					var page []RuleView
					if page, from = e.RulesFrom(f, *from, limit); len(page) > limit+1 {
						t.Errorf("%+v: a page of %d has %d rules", f, limit, len(page))
					}
					got = append(got, page...)
				}
				if len(want) == 0 || !slices.Equal(got, want) {
					t.Errorf("%+v in pages of %d: got %v, want %v", f, limit, got, want)
				}
			}
		}
		ofPort := func(o flow.Owner) bool { return strings.HasSuffix(string(o), "/port/1") }
		if got, _ := e.Object("1", ofPort); len(got) != 6 || !slices.Equal(got, e.Rules(Filter{Picks: ofPort})) {
			t.Errorf("the rules of an object that other objects compute: %v", got)
		}
	})
}
