package encryption

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

func addForeignRule(t *testing.T, priority int) {
	t.Helper()
	rule := netlink.NewRule()
	rule.Priority = priority
	rule.Table = 100
	must(t, netlink.RuleAdd(rule))
	t.Cleanup(func() { must(t, netlink.RuleDel(rule)) })
}

func expectPriorities(t *testing.T, want ...int) {
	t.Helper()
	rules, err := netlink.RuleListFiltered(netlink.FAMILY_V4, &netlink.Rule{Table: routingTable}, netlink.RT_FILTER_TABLE)
	must(t, err)
	var got []int
	for _, rule := range rules {
		got = append(got, rule.Priority)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the rules have the priorities %v, want %v", got, want)
	}
}

func TestRulesPrecedeExistingOnesAndNeverMove(t *testing.T) {
	if _, _, err := listRules(); err != nil {
		t.Skipf("%v; make test-shipped runs this test", err)
	}
	for name, c := range map[string]struct {
		foreign []int
		want    int
	}{
		"no other rules":    {nil, 8},
		"a pod network":     {[]int{9, 100}, 8},
		"an equal priority": {[]int{8}, 7},
		"earlier rules":     {[]int{5, 7}, 4},
		"no free priority":  {[]int{1}, 1},
		"a rule at 0":       {[]int{0}, 8},
	} {
		t.Run(name, func(t *testing.T) {
			for _, priority := range c.foreign {
				addForeignRule(t, priority)
			}
			must(t, addRules([]uint16{4789, 6081}))
			expectPriorities(t, c.want, c.want, c.want)

			addForeignRule(t, 3)
			otherPort := []uint16{4790}
			must(t, addRules(otherPort))
			must(t, removeRulesExcept(otherPort))
			expectPriorities(t, c.want, c.want)

			must(t, removeRouting())
			expectPriorities(t)
		})
	}
}
