package reconcile

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
)

const http = "table=44,priority=100,tcp,tp_dst=80,actions="

func TestOwnersAddConjunctionsToOneRule(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		w.want("b", rule(t, 1, http+"conjunction(7,2/2)"))
		w.want("a", rule(t, 1, http+"conjunction(9,1/3),conjunction(8,1/2)"))
		w.want("c", rule(t, 1, http+"conjunction(7,2/2)"))
		holds(t, s, http+"conjunction(7,2/2),conjunction(8,1/2),conjunction(9,1/3)")
		w.settled()

		w.want("a")
		holds(t, s, http+"conjunction(7,2/2)")
		w.want("b")
		holds(t, s, http+"conjunction(7,2/2)")

		// Another rule there is a conflict, as ever.
		w.want("d", rule(t, 1, http+"drop"))
		until(t, "the conflict shows", func() bool {
			vs := w.engine.Rules(Filter{Owner: "w/d"})
			return len(vs) == 1 && vs[0].State == StateConflict
		})
		w.want("a", rule(t, 1, http+"drop"))
		holds(t, s, http+"drop")
		w.want("a")
		w.want("d")
		holds(t, s, http+"conjunction(7,2/2)")
		w.want("c")
		holds(t, s)
	})
}

func TestANewLeaderFindsSharedRulesAsTheyAre(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		w.want("b", rule(t, 1, http+"conjunction(1,1/2)"))
		w.want("a", rule(t, 1, http+"conjunction(2,1/2)"))
		w.settled()
		before := s.Counts().FlowMods
		w.takeOver()
		w.settled()
		if n := s.Counts().FlowMods; n != before {
			t.Errorf("%d rules were sent again", n-before)
		}
	})
}

func TestSharedRulesFollowTheirOwnersInAnyOrder(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		s := w.connect(oftest.New(1))
		rnd := rand.New(rand.NewPCG(testseed.Get(t), 2))
		wanted := map[string]string{}
		for range 60 {
			name := string(rune('a' + rnd.IntN(5)))
			if rnd.IntN(3) == 0 {
				delete(wanted, name)
				w.want(name)
			} else {
				wanted[name] = fmt.Sprintf("conjunction(%d,%d/2)", 1+rnd.IntN(4), 1+rnd.IntN(2))
				w.want(name, rule(t, 1, http+wanted[name]))
			}
			if rnd.IntN(4) > 0 {
				continue // several changes at once
			}
			var all []flow.Action
			for _, text := range wanted {
				all = append(all, rule(t, 1, http+text).Actions...)
			}
			if len(all) == 0 {
				holds(t, s)
				continue
			}
			slices.SortFunc(all, func(a, b flow.Action) int { return slices.Compare([]byte(a.String()), []byte(b.String())) })
			r := rule(t, 1, http+"drop")
			r.Actions = slices.Compact(all)
			holds(t, s, r.String())
		}
	})
}
