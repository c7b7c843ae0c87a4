package ruleset

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
)

// Replace begins the transaction that replaces a table. The caller fills and flushes it.
func Replace(t *nftables.Table) *nftables.Conn {
	c := &nftables.Conn{}
	c.DelTable(c.AddTable(t)) // only one that exists can be deleted
	c.AddTable(t)
	return c
}

// Remove deletes a table, and reports whether it existed. A kernel without nftables has none.
func Remove(t *nftables.Table) (bool, error) {
	c := &nftables.Conn{}
	tables, err := c.ListTablesOfFamily(t.Family)
	if IgnoreUnsupported(err) != nil {
		return false, fmt.Errorf("list the nftables tables: %w", err)
	}
	if !slices.ContainsFunc(tables, func(other *nftables.Table) bool { return other.Name == t.Name }) {
		return false, nil
	}
	c.DelTable(t)
	if err := c.Flush(); err != nil {
		return false, fmt.Errorf("delete the nftables table %s: %w", t.Name, err)
	}
	return true, nil
}
