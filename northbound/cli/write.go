package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Apply creates or replaces the objects of a manifest. It stops at the first that the server refuses.
func (s Session) Apply(ctx context.Context, m Manifest) error {
	for _, o := range m.objects {
		if err := o.checkLegacyRules(ctx, s.Client); err != nil {
			return fmt.Errorf("apply %s %q: %w; nothing was changed", o.kind.Singular, o.key, err)
		}
	}
	for _, o := range m.objects {
		result, warnings, err := o.apply(ctx, s.Client)
		if err != nil {
			return fmt.Errorf("apply %s %q: %w", o.kind.Singular, o.key, err)
		}
		if err := s.report(o, result, warnings); err != nil {
			return err
		}
	}
	return nil
}

// Delete deletes the objects that some names mean. It deletes none unless each name means exactly one.
func (s Session) Delete(ctx context.Context, k *Kind, names []string) error {
	rows, err := s.findEach(ctx, k, names)
	if err != nil {
		return err
	}
	for _, r := range rows {
		if err := s.delete(ctx, object{kind: k, key: r.key}); err != nil {
			return err
		}
	}
	return nil
}

// DeleteAll deletes the objects of a manifest. Those that don't exist are an error in the end.
func (s Session) DeleteAll(ctx context.Context, m Manifest) (err error) {
	var absent []error
	var listed *Kind
	var rows []row
	for _, o := range slices.Backward(m.objects) {
		if o.kind != listed {
			if rows, err = s.rows(ctx, o.kind); err != nil {
				return err
			}
			listed = o.kind
		}
		if !slices.ContainsFunc(rows, func(r row) bool { return r.key == o.key }) {
			absent = append(absent, fmt.Errorf("there is no %s %q", o.kind.Singular, o.key))
		} else if err := s.delete(ctx, o); err != nil {
			return err
		}
	}
	return errors.Join(absent...)
}

func (s Session) delete(ctx context.Context, o object) error {
	warnings, err := o.kind.store.Delete(ctx, s.Client, o.key)
	if err != nil {
		return fmt.Errorf("delete %s %q: %w", o.kind.Singular, o.key, err)
	}
	return s.report(o, "deleted", warnings)
}

func (s Session) report(o object, result string, warnings []string) error {
	name := o.kind.Singular + "/" + printable(o.key)
	for _, w := range warnings {
		fmt.Fprintf(s.Err, "Warning: %s: %s\n", name, printable(w))
	}
	switch {
	case s.Format == Name:
		return s.print(name + "\n")
	case s.Format.structured():
		return s.printDocument(map[string]string{"kind": o.kind.Singular, "key": o.key, "result": result})
	}
	return s.print(name + " " + result + "\n")
}
