package reconcile

import (
	"context"
	"slices"
	"strings"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
)

func TestAdoptionKeepsRulesThatNothingReplacesUnlessTold(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const (
			strange = "table=99,priority=1,ip,nw_src=10.10.0.11,actions=output:11"
			other   = "table=98,priority=1,ip,nw_src=10.10.0.11,actions=output:12"
		)
		w, s := formerWorld(t, former{rules: []string{old1, strange, other}}, flow.Set{Rules: []flow.Rule{rule(t, 1, drop1)}})
		adopt := func(a Adoption) AdoptView {
			a.Cookie, a.Mask = onosCookie, onosMask
			v, err := w.engine.Adopt(t.Context(), a)
			if err != nil || len(v) != 1 {
				t.Fatalf("adopt: %+v, %v", v, err)
			}
			return v[0]
		}
		shown := adopt(Adoption{DryRun: true})
		for text, purpose := range map[string]string{old1: "", strange: "an unknown purpose", other: "an unknown purpose"} {
			if !slices.Contains(shown.Rules, RemovedRule{rule(t, 0, text).String(), purpose}) {
				t.Errorf("the dry run doesn't show %s for %q: %+v", text, purpose, shown.Rules)
			}
		}
		if shown.Err != nil || len(shown.Rules) != 3 {
			t.Errorf("dry run: %+v", shown)
		}

		if v := adopt(Adoption{}); v.Err == nil || !strings.Contains(v.Err.Error(), "an unknown purpose (2)") {
			t.Errorf("it is done without being told: %v", v.Err)
		}
		holds(t, s, old1, strange, other)
		if v := adopt(Adoption{RemoveUnsupported: true}); v.Err != nil {
			t.Error(v.Err)
		}
		holds(t, s, drop1)
	})
}

// The preview of a switch that another kvnet controls tells what a take-over changes.
func TestPreviewCountsWhatATakeOverChanges(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.wantSet("a", flow.Set{Rules: []flow.Rule{rule(t, 2, drop1), rule(t, 2, "table=8,priority=8,actions=drop")}})
		s := newFake(2)
		s.flows = func(context.Context, openflow.FlowQuery) (out []openflow.FlowEntry, _ error) {
			for i, text := range []string{drop1, drop2, "table=5,priority=42000,ip,actions=drop"} {
				r := rule(t, 0, text)
				out = append(out, openflow.FlowEntry{Table: r.Table, Priority: r.Priority, Cookie: flow.CookieMark | uint64(i), Rule: r})
			}
			return append(out, openflow.FlowEntry{Table: 7, Cookie: 0x77, Rule: flow.Rule{Table: 7}}), nil
		}
		s.bundle = func(context.Context, []openflow.Message) error {
			t.Error("it writes")
			return nil
		}
		var v AdoptView
		until(t, "the rules are wanted", func() bool {
			v = w.engine.Preview(t.Context(), s)
			return v.Err == nil && v.counts() == [5]int{3, 1, 2, 0, 1}
		})
		if len(v.Rules) != 2 || v.Rules[1].Unsupported != "" {
			t.Errorf("it shows %+v", v.Rules)
		}
	})
}
