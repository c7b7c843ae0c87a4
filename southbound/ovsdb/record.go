package ovsdb

import (
	"encoding/json"
	"fmt"
	"slices"
	"unique"
)

// Record is a row of the database. It never changes.
type Record struct {
	ID     UUID
	values []columnValue // a map of so few would take several times the memory
	size   int
}

type columnValue struct {
	column unique.Handle[string]
	value  Value
}

// with returns the row after a change; r is nil if the row is new.
func (r *Record) with(id UUID, changes map[string]json.RawMessage, types map[string]columnType) (*Record, error) {
	var values []columnValue
	if r != nil {
		values = slices.Clone(r.values)
	}
	for c, raw := range changes {
		t, ok := types[c]
		if !ok {
			return nil, fmt.Errorf("column %s was not asked for", quote([]byte(c)))
		}
		v, err := t.decode(raw)
		if err != nil {
			return nil, fmt.Errorf("column %s: %w", c, err)
		}
		if r != nil && t.several {
			v = change(r.Value(c), v)
		}
		column := unique.Make(c)
		values = slices.DeleteFunc(values, func(x columnValue) bool { return x.column == column })
		values = append(values, columnValue{column, v})
	}
	out := &Record{ID: id, values: slices.Clone(values), size: valueSize + len(id)}
	for _, x := range values {
		out.size += valueSize + x.value.size()
	}
	return out, nil
}

// change applies a difference to a value. A value that is absent is empty.
func change(old, difference Value) Value {
	switch d := difference.(type) {
	case Map:
		m, _ := old.(Map)
		return m.diff(d)
	case Set:
		s, _ := old.(Set)
		return s.diff(d)
	}
	return difference
}

// Value returns a column: nil if it is empty or the database doesn't have it.
func (r *Record) Value(column string) Value {
	for _, x := range r.values {
		if x.column.Value() == column {
			return x.value
		}
	}
	return nil
}

// Atoms returns the atoms of a column that have type A.
func Atoms[A any](r *Record, column string) []A {
	s, _ := r.Value(column).(Set)
	out := make([]A, 0, len(s))
	for _, a := range s {
		if a, ok := a.(A); ok {
			out = append(out, a)
		}
	}
	return out
}

// Atom returns the first atom of a column, or the zero value if there is none.
func Atom[A any](r *Record, column string) (a A) {
	if s, _ := r.Value(column).(Set); len(s) > 0 {
		a, _ = s[0].(A)
	}
	return a
}

// Refers reports whether a column of references holds the row.
func (r *Record) Refers(column string, id UUID) bool {
	s, _ := r.Value(column).(Set)
	return slices.Contains(s, any(id))
}

// Key returns what a map of strings holds under a key.
func (r *Record) Key(column, key string) (value string, ok bool) {
	m, _ := r.Value(column).(Map)
	value, ok = m[key].(string)
	return value, ok
}

// HasExternalID reports whether the column external_ids has a key.
func (r *Record) HasExternalID(key string) bool {
	_, ok := r.Key("external_ids", key)
	return ok
}
