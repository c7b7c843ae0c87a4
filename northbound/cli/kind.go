package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"kvnet/northbound/client"
)

// Session is one call of a command.
type Session struct {
	Client client.Client
	// Out gets results, Err warnings and hints.
	Out, Err io.Writer
	Format   Format
	Filter   Filter
}

// Filter narrows lists. Empty fields match all.
type Filter struct{ Network, Node, Switch, Owner string }

// Kind is a kind of thing that can be listed.
type Kind struct {
	Singular, Plural string
	// Filters are the fields of Filter that it knows, in lower case.
	Filters []string

	aliases []string
	wrapper string // the member of JSON that holds a list
	// columns are the headings. Those behind the empty one are for the format wide.
	columns []string
	list    func(context.Context, Session) ([]row, error)
	// observed says that it changes without events.
	observed bool
	// log says that a row never changes, and that nothing is deleted when it goes.
	log   bool
	store store // nil: clients don't write it
}

// row is one thing of a kind.
type row struct {
	key     string
	aliases []string // by which people may name it, too
	cells   []string
	value   any
}

// Writable reports whether clients write objects of the kind.
func (k *Kind) Writable() bool { return k.store != nil }

// Kinds are all kinds. Among the writable ones, what others refer to comes first.
var Kinds = []*Kind{nodes, networks, securityGroups, routers, ports, loadBalancers, floatingIPs, gateways, addresses, switches, flows, members, events, apiConfigs}

// KindNamed returns the kind that a word means. Case and hyphens don't count.
func KindNamed(word string) (*Kind, error) {
	plain := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, "-", "")) }
	var known []string
	for _, k := range Kinds {
		if slices.ContainsFunc(append([]string{k.Singular, k.Plural}, k.aliases...), func(name string) bool { return plain(name) == plain(word) }) {
			return k, nil
		}
		known = append(known, k.Plural)
	}
	return nil, fmt.Errorf("there is no kind %q; there are: %s", word, strings.Join(known, ", "))
}

// rows lists a kind.
func (s Session) rows(ctx context.Context, k *Kind) ([]row, error) {
	rows, err := k.list(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", k.Plural, err)
	}
	return rows, nil
}

// named returns the rows that a name means. A key goes before all aliases.
func named(rows []row, name string) (out []row) {
	for _, r := range rows {
		if r.key == name {
			return []row{r}
		}
		if slices.Contains(r.aliases, name) {
			out = append(out, r)
		}
	}
	return out
}

// find returns the rows that some names mean, or all if there is no name.
func (s Session) find(ctx context.Context, k *Kind, names []string) (out []row, err error) {
	rows, err := s.rows(ctx, k)
	if err != nil || len(names) == 0 {
		return rows, err
	}
	for _, name := range names {
		found := named(rows, name)
		if len(found) == 0 {
			return nil, fmt.Errorf("there is no %s %q", k.Singular, name)
		}
		out = append(out, found...)
	}
	return out, nil
}

// findEach is like find, but each name has to mean one row.
func (s Session) findEach(ctx context.Context, k *Kind, names []string) ([]row, error) {
	rows, err := s.find(ctx, k, names)
	if len(rows) > len(names) {
		return nil, fmt.Errorf("%s means %d %s; name them one by one: %s", strings.Join(names, ", "), len(rows), k.Plural, joined(rows, func(r row) string { return r.key }))
	}
	return rows, err
}

// Names returns the names that a shell may offer for a kind: keys, and the first alias of each row.
func (s Session) Names(ctx context.Context, k *Kind) (names []string, err error) {
	rows, err := s.rows(ctx, k)
	for _, r := range rows {
		names = append(append(names, r.key), r.aliases[:min(1, len(r.aliases))]...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(n string) bool { return n == "" || strings.Contains(n, " ") }), err
}

// listOf makes the function that lists a collection, sorted by the first column. keep may be nil.
func listOf[T any](c client.Collection[T], rowOf func(T) row, keep func(T, Filter) bool) func(context.Context, Session) ([]row, error) {
	return func(ctx context.Context, s Session) (rows []row, err error) {
		list, err := c.List(ctx, s.Client)
		for _, o := range list {
			if keep == nil || keep(o, s.Filter) {
				r := rowOf(o)
				r.value = o
				rows = append(rows, r)
			}
		}
		slices.SortStableFunc(rows, func(a, b row) int { return strings.Compare(a.cells[0], b.cells[0]) })
		return rows, err
	}
}

func picks(filter, value string) bool { return filter == "" || filter == value }

// text returns a value that may be absent.
func text[T any](p *T) string {
	if p == nil {
		return ""
	}
	return fmt.Sprint(*p)
}

// joined returns the texts of some things as one cell.
func joined[T any](list []T, textOf func(T) string) string {
	var parts []string
	for _, x := range list {
		parts = append(parts, textOf(x))
	}
	return commas(parts)
}

func commas(list []string) string { return strings.Join(list, ",") }
