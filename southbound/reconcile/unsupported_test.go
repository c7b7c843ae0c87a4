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

// One rule of each kind that ONOS has, and what is said of it if it goes.
func TestRulesThatNoHandlerReplacesAreNamed(t *testing.T) {
	t.Parallel()
	for purpose, rules := range map[string]string{
		"": `
table=0,priority=0,actions=goto_table:31
table=80,priority=10000,actions=NORMAL
table=0,priority=10000,actions=NORMAL
table=32,priority=41500,tcp,nw_dst=10.10.0.200,tp_dst=80,actions=group:439041101
table=31,priority=41500,ip,nw_dst=172.16.0.150,actions=goto_table:32
table=31,priority=41000,arp,in_port=11,arp_op=1,arp_tpa=172.16.0.100,actions=output:1
table=31,priority=40500,ip,dl_dst=fa:00:00:00:00:0a,actions=output:11
table=32,priority=40500,ip,dl_src=fa:00:00:00:00:0a,nw_dst=10.10.0.11,actions=goto_table:80
table=31,priority=43000,icmp,icmp_type=8,icmp_code=0,nw_dst=192.168.10.1,actions=output:1
table=0,priority=30000,ip,dl_dst=fa:16:3e:00:00:12,nw_dst=10.10.0.12,actions=output:1
table=0,priority=33000,ip,dl_dst=fa:16:3e:00:00:11,nw_dst=10.10.0.11,actions=output:1
table=35,priority=40000,arp,actions=goto_table:80
table=35,priority=30000,in_port=12,actions=goto_table:44
table=44,priority=0,actions=drop
table=31,priority=41000,ip,dl_dst=fa:00:00:00:00:0a,nw_src=192.168.10.0/24,nw_dst=10.10.0.11,actions=goto_table:80
table=0,priority=41000,ip,dl_dst=fa:00:00:00:00:0a,nw_src=10.10.0.0/24,nw_dst=10.20.0.21,actions=output:1
table=0,priority=31000,ip,in_port=5,nw_dst=10.10.0.12,actions=output:1
table=0,priority=30000,ip,in_port=5,dl_dst=fa:00:00:00:00:0a,actions=output:1
table=30,priority=41000,arp,arp_tpa=10.10.0.1,arp_op=1,actions=output:1
table=30,priority=40000,arp,actions=goto_table:80
table=35,priority=43000,icmp,icmp_type=8,icmp_code=0,nw_dst=10.10.0.1,actions=output:1
table=35,priority=19000,ip,in_port=1,actions=goto_table:44
table=35,priority=18000,ip,actions=goto_table:40
table=80,priority=30000,actions=NORMAL
table=31,priority=40800,ip,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.11,actions=output:11
table=31,priority=40700,ip,dl_dst=fa:16:3e:00:00:11,nw_dst=172.16.0.151,actions=goto_table:80
table=0,priority=32000,ip,dl_dst=fa:16:3e:00:00:11,nw_dst=10.10.0.11,actions=output:1
table=5,priority=42000,udp,tp_src=68,tp_dst=67,actions=CONTROLLER:65535
table=44,priority=30500,ip,actions=goto_table:45
table=45,priority=32500,ip,actions=drop
table=43,priority=30000,ip,actions=NORMAL
table=40,priority=31000,ip,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.11,actions=goto_table:43`,
		"an unknown purpose": `
table=99,priority=1,actions=drop`,
	} {
		for text := range strings.Lines(strings.TrimSpace(rules)) {
			r := rule(t, 1, strings.TrimSpace(text))
			if got := unsupported(r.Table, r.Priority); got != purpose {
				t.Errorf("%s is said to be for %q, want %q", strings.TrimSpace(text), got, purpose)
			}
		}
	}
}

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
