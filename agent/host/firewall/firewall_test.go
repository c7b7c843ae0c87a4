package firewall

import (
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
)

func TestCloseRemovesOnlyTheRulesOfOpen(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn := &nftables.Conn{}
	conn.FlushRuleset()
	foreign := []string{"", "kvnet", "ssh"}
	var chains []*nftables.Chain
	for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyINet} {
		c := conn.AddChain(&nftables.Chain{
			Table: conn.AddTable(&nftables.Table{Family: family, Name: "host"}), Name: "forward", Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter, Policy: new(nftables.ChainPolicyDrop),
		})
		for _, comment := range foreign {
			rule := &nftables.Rule{Table: c.Table, Chain: c, Exprs: []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}}
			if comment != "" {
				rule.UserData = userdata.AppendString(nil, userdata.TypeComment, comment)
			}
			conn.AddRule(rule)
		}
		chains = append(chains, c)
	}
	must(conn.Flush())
	expect := func(change func() (bool, error), wantChanged bool, want []string) {
		t.Helper()
		if changed, err := change(); changed != wantChanged || err != nil {
			t.Errorf("changed: %t, %v; want %t", changed, err, wantChanged)
		}
		for _, c := range chains {
			rules, err := conn.GetRules(c.Table, c)
			must(err)
			var comments []string
			for _, r := range rules {
				comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
				comments = append(comments, comment)
			}
			if !slices.Equal(comments, want) {
				t.Errorf("the rules of family %d have the comments %q, want %q", c.Table.Family, comments, want)
			}
		}
	}
	expect(Open, true, append([]string{"kvnet: to the node egress", "kvnet: from the node egress"}, foreign...))

	// The rules also go from a chain that no longer needs them.
	chains[0].Policy = new(nftables.ChainPolicyAccept)
	conn.AddChain(chains[0])
	must(conn.Flush())
	expect(Close, true, foreign)
	expect(Close, false, foreign)
}
