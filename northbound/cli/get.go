package cli

import (
	"context"
	"fmt"
)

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
