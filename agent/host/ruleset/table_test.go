package ruleset

import (
	"slices"
	"testing"

	"github.com/google/nftables"

	"kvnet/internal/test/testns"
)

func TestMain(m *testing.M) { testns.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var (
	ownTable    = &nftables.Table{Family: nftables.TableFamilyINet, Name: "kvnet"}
	otherName   = &nftables.Table{Family: nftables.TableFamilyINet, Name: "kvnet-admin"}
	otherFamily = &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "kvnet"}
)

// newRuleset makes the three tables, with one chain in each.
func newRuleset(t *testing.T) {
	c := &nftables.Conn{}
	c.FlushRuleset()
	for name, table := range map[string]*nftables.Table{"own": ownTable, "other-name": otherName, "other-family": otherFamily} {
		c.AddChain(&nftables.Chain{Name: name, Table: c.AddTable(table)})
	}
	must(t, c.Flush())
}

func expectChains(t *testing.T, want ...string) {
	t.Helper()
	chains, err := new(nftables.Conn).ListChains()
	must(t, err)
	var names []string
	for _, c := range chains {
		names = append(names, c.Name)
	}
	if slices.Sort(names); !slices.Equal(names, want) {
		t.Errorf("the chains are %q, want %q", names, want)
	}
}

func TestRemoveDeletesOneTableOfOneFamily(t *testing.T) {
	newRuleset(t)
	for _, want := range []bool{true, false} {
		if existed, err := Remove(ownTable); existed != want || err != nil {
			t.Errorf("existed: %t, %v; want %t", existed, err, want)
		}
		expectChains(t, "other-family", "other-name")
	}
}

func TestReplaceEmptiesOneTableOfOneFamily(t *testing.T) {
	newRuleset(t)
	c := Replace(ownTable)
	c.AddChain(&nftables.Chain{Name: "new", Table: ownTable})
	must(t, c.Flush())
	expectChains(t, "new", "other-family", "other-name")
}
