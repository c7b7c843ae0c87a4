package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
)

// Resolve puts keys in the place of the other names that the filter and the arguments of a list may
// have. A name that means nothing is an error, and not an empty list.
func (s *Session) Resolve(ctx context.Context, k *Kind, names []string) error {
	for of, name := range map[*Kind]*string{networks: &s.Filter.Network, nodes: &s.Filter.Node} {
		if *name != "" {
			key, err := s.keyOf(ctx, of, *name)
			if err != nil {
				return err
			}
			*name = key
		}
	}
	for i, name := range names {
		word, rest, _ := strings.Cut(name, "/")
		// A name that isn't found here stays: it may be an address, or an object that is gone.
		if of, err := KindNamed(word); k == events && err == nil && rest != "" {
			key, _ := s.keyOf(ctx, of, rest)
			names[i] = of.Singular + "/" + cmp.Or(key, rest)
		} else if k == addresses {
			key, _ := s.keyOf(ctx, networks, name)
			names[i] = cmp.Or(key, name)
		}
	}
	return nil
}

func (s Session) keyOf(ctx context.Context, k *Kind, name string) (string, error) {
	rows, err := s.findEach(ctx, k, []string{name})
	if err != nil && s.scope(k) != "" { // a namespace's ports may be in a shared network
		s.Namespace = ""
		rows, err = s.findEach(ctx, k, []string{name})
	}
	if err != nil {
		return "", err
	}
	return rows[0].key, nil
}

// Get prints the things of a kind that some names mean, or all.
func (s Session) Get(ctx context.Context, k *Kind, names []string) error {
	if k.batches != nil && len(names) == 0 && s.SortBy == nil && s.Format != JSONPath {
		return s.printBatches(ctx, k)
	}
	rows, err := s.find(ctx, k, names)
	if err == nil {
		err = s.sort(k, rows)
	}
	if err != nil {
		return err
	}
	return s.printRows(k, names, rows)
}

func (s Session) printRows(k *Kind, names []string, rows []row) error {
	switch {
	case s.Format.structured() && len(names) == 1 && len(rows) == 1:
		return s.printValue(rows[0].value)
	case len(rows) == 0 && len(names) > 0: // they are ignored
		return nil
	case s.Format == JSONPath:
		return s.printValue(map[string]any{k.wrapper: values(rows), "items": values(rows)})
	case s.Format.structured():
		return s.printValue(map[string]any{k.wrapper: values(rows)})
	case s.Format == Name:
		return s.print(k.names(rows))
	case len(rows) == 0:
		s.notef("No %s found%s.\n", k.Plural, s.scope(k))
		return nil
	}
	return s.print(s.table(k, rows))
}

// printBatches prints all rows of a kind as one list, and holds only a batch of them at a time.
func (s Session) printBatches(ctx context.Context, k *Kind) error {
	list := batchedList{Session: s, kind: k}
	for rows, err := range k.batches(ctx, s) {
		if err != nil {
			return fmt.Errorf("list %s: %w", k.Plural, err)
		}
		if err := list.add(rows); err != nil {
			return err
		}
	}
	switch {
	case !list.begun:
		return s.printRows(k, nil, nil)
	case s.Format == JSON:
		return s.print(endOfJSONList)
	}
	return nil
}

const endOfJSONList = "\n  ]\n}\n"

type batchedList struct {
	Session
	kind  *Kind
	table table
	begun bool
}

func (l *batchedList) add(rows []row) error {
	if len(rows) == 0 {
		return nil
	}
	continues := l.begun
	l.begun = true
	if l.Format == Name {
		return l.print(l.kind.names(rows))
	}
	if !l.Format.structured() {
		lines := l.lines(l.kind, rows)
		if continues || l.NoHeaders {
			lines = lines[1:]
		}
		return l.print(l.table.format(lines))
	}
	encoded, err := l.Format.encode(map[string]any{l.kind.wrapper: values(rows)})
	if err != nil {
		return fmt.Errorf("write %s: %w", l.Format, err)
	}
	text := strings.TrimSuffix(string(encoded), endOfJSONList)
	if continues && l.Format == JSON {
		text = "," + text[strings.IndexByte(text, '[')+1:]
	} else if continues {
		_, text, _ = strings.Cut(text, "\n") // the name of the list
	}
	return l.print(text)
}

func (s Session) table(k *Kind, rows []row) string {
	lines := s.lines(k, rows)
	if s.NoHeaders {
		lines = lines[1:]
	}
	return new(table).format(lines)
}

// GetKinds prints all things of several kinds. A structured format has one list for each kind, as a
// manifest does.
func (s Session) GetKinds(ctx context.Context, kinds []*Kind) error {
	lists, items := map[string]any{}, []any{}
	var parts []string
	for _, k := range kinds {
		rows, err := s.rows(ctx, k)
		if err == nil {
			err = s.sort(k, rows)
		}
		switch {
		case err != nil:
			return err
		case s.Format.structured():
			lists[k.wrapper], items = values(rows), append(items, values(rows)...)
		case len(rows) == 0:
		case s.Format == Name:
			parts = append(parts, k.names(rows))
		default: // the first column names the kind, as in kubectl
			for i := range rows {
				rows[i].cells[0] = k.Singular + "/" + rows[i].cells[0]
			}
			parts = append(parts, s.table(k, rows))
		}
	}
	switch {
	case s.Format == JSONPath:
		lists["items"] = items
		return s.printValue(lists)
	case s.Format.structured():
		return s.printValue(lists)
	case s.Format == Name || s.NoHeaders:
		return s.print(strings.Join(parts, ""))
	case len(parts) == 0:
		fmt.Fprintln(s.Err, "No objects found.")
	}
	return s.print(strings.Join(parts, "\n"))
}

func values(rows []row) []any {
	out := make([]any, len(rows))
	for i, r := range rows {
		out[i] = r.value
	}
	return out
}

func (k *Kind) names(rows []row) string {
	var p page
	for _, r := range rows {
		p.line("%s", objectID{k, r.key}.name())
	}
	return p.String()
}
