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
	if err != nil {
		return "", err
	}
	return rows[0].key, nil
}

// Get prints the things of a kind that some names mean, or all.
func (s Session) Get(ctx context.Context, k *Kind, names []string) error {
	rows, err := s.find(ctx, k, names)
	switch {
	case err != nil:
		return err
	case s.Format.structured() && len(names) == 1 && len(rows) == 1:
		return s.printValue(rows[0].value)
	case s.Format.structured():
		return s.printValue(k.wrapped(rows))
	case s.Format == Name:
		return s.print(k.names(rows))
	case len(rows) == 0:
		fmt.Fprintf(s.Err, "No %s found.\n", k.Plural)
		return nil
	}
	return s.print(new(table).format(k.lines(s.Format, rows)))
}

// wrapped returns rows as REST has a list.
func (k *Kind) wrapped(rows []row) any {
	values := []any{}
	for _, r := range rows {
		values = append(values, r.value)
	}
	return map[string]any{k.wrapper: values}
}

func (k *Kind) names(rows []row) string {
	var p page
	for _, r := range rows {
		p.line("%s/%s", k.Singular, r.key)
	}
	return p.String()
}
