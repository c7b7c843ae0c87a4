package cli

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/client"
)

// Session is one call of a command.
type Session struct {
	Client client.Client
	// Out gets results, Err warnings and hints.
	Out, Err io.Writer
	Format   Format
	Filter   Filter
	// Namespace narrows the lists of namespaced kinds. AllNamespaces adds a column for it to their tables.
	Namespace     string
	AllNamespaces bool
	// SortBy selects the value by which lists are sorted. It may be nil.
	SortBy Template
	// Template is that of the format JSONPath.
	Template Template
	// NoHeaders leaves out the headings of tables.
	NoHeaders bool
	// IgnoreNotFound makes get and delete skip names that mean nothing.
	IgnoreNotFound bool
	DryRun         DryRun
	// Prune makes apply and diff include the deletion of the objects in Namespace, or else of all, that the files lack.
	Prune bool
	// Force lets a file move an object from one tenant to another, or write to another namespace than Namespace.
	Force bool
	// Terminal shows the progress of long commands. It may be nil.
	Terminal io.Writer

	// selection is what a list must contain at least. Session.rows sets it.
	selection client.Selection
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
	// columns are the headings. Those behind the empty one are for the format wide, as are the fields with the tag wide.
	columns []string
	list    func(context.Context, Session) ([]row, error)
	// batches, if set, yields the rows of list in parts, which can be printed one after the other.
	batches func(context.Context, Session) iter.Seq2[[]row, error]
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
	sortKey string
	// inherited is the namespace of an object whose id has none. See inheritNamespaces.
	inherited string
	// local is the key without the session's namespace, if it has that.
	local string
}

// Writable reports whether clients write objects of the kind.
func (k *Kind) Writable() bool { return k.store != nil }

// Kinds are all kinds. Among the writable ones, what others refer to comes first.
var Kinds = []*Kind{nodes, networks, securityGroups, firewallPolicies, routers, ports, loadBalancers, floatingIPs, gateways, addresses, holdDowns, evpnRoutes, switches, flows, members, events, apiConfigs}

// WritableKinds returns the kinds that clients write, in the order of Kinds.
func WritableKinds() []*Kind {
	return slices.DeleteFunc(slices.Clone(Kinds), func(k *Kind) bool { return !k.Writable() })
}

// KindNamed returns the kind that a word means. Case, hyphens and underscores don't count.
func KindNamed(word string) (*Kind, error) {
	if k := kindNamed(word); k != nil {
		return k, nil
	}
	var known []string
	for _, k := range Kinds {
		known = append(known, k.Plural)
	}
	return nil, fmt.Errorf("there is no kind %q; there are: %s", word, strings.Join(known, ", "))
}

var withoutSeparators = strings.NewReplacer("-", "", "_", "")

func kindNamed(word string) *Kind {
	word = withoutSeparators.Replace(word)
	is := func(name string) bool { return strings.EqualFold(withoutSeparators.Replace(name), word) }
	for _, k := range Kinds {
		if is(k.Singular) || is(k.Plural) || slices.ContainsFunc(k.aliases, is) {
			return k
		}
	}
	return nil
}

// rows lists a kind. With names, it may leave out the rows that have none of them in any namespace.
func (s Session) rows(ctx context.Context, k *Kind, names ...string) ([]row, error) {
	s.selection = client.Selection{Names: slices.Clone(names)}
	if k.Singular == string(model.KindFloatingIP) {
		for _, name := range names {
			s.selection.Names = append(s.selection.Names, qualifiedID("", name)) // a namesake
		}
	}
	s.selection.Namespace = s.Namespace
	if slices.Contains(k.Filters, "network") {
		s.selection.Network = s.Filter.Network
	}
	rows, err := k.list(ctx, s)
	if err == nil && (s.Namespace != "" || s.AllNamespaces) {
		err = s.inheritNamespaces(ctx, rows)
	}
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", k.Plural, err)
	}
	return s.inNamespace(k, rows), nil
}

// rowIndex has the rows with each key, local key and alias.
type rowIndex map[string][]*row

func indexOf(rows []row) rowIndex {
	index := rowIndex{}
	for i := range rows {
		r := &rows[i]
		for _, name := range append([]string{r.key, r.local}, r.aliases...) {
			if list := index[name]; len(list) == 0 || list[len(list)-1] != r {
				index[name] = append(list, r)
			}
		}
	}
	return index
}

// named returns the rows that a name means. A key goes before all aliases, and one with the session's namespace
// before one without. A MAC may have any form that files accept.
func (x rowIndex) named(name string) (out []row) {
	rows := x[name]
	if i := slices.IndexFunc(rows, func(r *row) bool { return r.local == name }); i >= 0 && name != "" {
		return []row{*rows[i]}
	}
	for _, r := range rows {
		if r.key == name {
			return []row{*r}
		}
		if slices.Contains(r.aliases, name) {
			out = append(out, *r)
		}
	}
	if mac, err := net.ParseMAC(name); out == nil && err == nil && mac.String() != name {
		return x.named(mac.String())
	}
	return out
}

// find returns the rows that some names mean, or all if there is no name.
func (s Session) find(ctx context.Context, k *Kind, names []string) (out []row, err error) {
	rows, err := s.rowsFor(ctx, k, names)
	if err != nil || len(names) == 0 {
		return rows, err
	}
	index := indexOf(rows)
	for _, name := range names {
		found := index.named(name)
		if len(found) == 0 && !s.IgnoreNotFound {
			return nil, s.notFound(k, name, rows)
		}
		out = append(out, found...)
	}
	return out, nil
}

// findEach is like find, but each name has to mean one row.
func (s Session) findEach(ctx context.Context, k *Kind, names []string) ([]row, error) {
	s.IgnoreNotFound = false
	rows, err := s.find(ctx, k, names)
	if len(names) > 0 && len(rows) > len(names) {
		return nil, ambiguous(k, strings.Join(names, ", "), rows)
	}
	return rows, err
}

func notFound(k *Kind, name string) error { return fmt.Errorf("there is no %s", objectID{k, name}) }

// notFound is the error for a name that means none of some rows.
func (s Session) notFound(k *Kind, name string, rows []row) error {
	missing := notFound(k, name)
	if k == addresses && !isAddressName(name) {
		missing = fmt.Errorf("%w with addresses", notFound(networks, name)) // it may be plain
	}
	return fmt.Errorf("%w%s%s", missing, s.scope(k), namespaceHint(rows, name))
}

func ambiguous(k *Kind, name string, rows []row) error {
	index := indexOf(rows)
	keys := joined(rows, func(r row) string {
		if qualified := r.namespace() + "/" + name; slices.Contains(r.aliases, qualified) && len(index.named(qualified)) == 1 {
			return printable(model.Shown(qualified))
		}
		return printable(model.Shown(r.key))
	})
	return fmt.Errorf("%s matches %d %s; use one of these names: %s", printable(name), len(rows), k.Plural, keys)
}

// Names returns the names that a shell may offer for a kind: keys, and the first alias of each row.
func (s Session) Names(ctx context.Context, k *Kind) (names []string, err error) {
	rows, err := s.rows(ctx, k)
	for _, r := range rows {
		names = append(append(names, r.key), r.aliases[:min(1, len(r.aliases))]...)
	}
	slices.Sort(names)
	unfit := func(n string) bool { return n == "" || strings.Contains(n, " ") || n != printable(n) }
	return slices.DeleteFunc(slices.Compact(names), unfit), err
}

// listOf makes the function that lists a collection, sorted by the first column. keep may be nil.
func listOf[T any](c client.Collection[T], rowOf func(T) row, keep func(T, Filter) bool) func(context.Context, Session) ([]row, error) {
	return rowsOf(func(ctx context.Context, s Session) ([]T, error) { return c.List(ctx, s.Client) }, rowOf, keep)
}

// selectionOf is listOf for a kind of which the server can select some objects.
func selectionOf[T any](kind model.Kind, c client.Collection[T], rowOf func(T) row, keep func(T, Filter) bool) func(context.Context, Session) ([]row, error) {
	return rowsOf(func(ctx context.Context, s Session) ([]T, error) {
		if !s.selection.IsZero() {
			return client.Select[T](ctx, s.Client, kind, s.selection)
		}
		return c.List(ctx, s.Client)
	}, rowOf, keep)
}

func rowsOf[T any](fetch func(context.Context, Session) ([]T, error), rowOf func(T) row, keep func(T, Filter) bool) func(context.Context, Session) ([]row, error) {
	return func(ctx context.Context, s Session) (rows []row, err error) {
		list, err := fetch(ctx, s)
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
