package ovsdb

import (
	"encoding/json"
	"fmt"
)

// Record is a row of the database. It never changes.
type Record struct {
	ID      UUID
	columns packed
	size    int // of the unpacked values
}

// with returns the row after a change; r is nil if the row is new.
func (r *Record) with(id UUID, changes map[string]json.RawMessage, types map[string]columnType) (*Record, error) {
	out := &Record{ID: id, size: valueSize + len(id)}
	columns := make([]byte, 0, 1024)
	if r != nil {
		out.size = r.size
		for name, value := range r.columns.pairs {
			if _, changed := changes[name.text]; !changed {
				columns = appendItem(appendItem(columns, name.tag, name.text), value.tag, value.text)
			}
		}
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
		if r != nil {
			old := r.Value(c)
			if old != nil {
				out.size -= valueSize + old.size()
			}
			if t.several {
				v = change(old, v)
			}
		}
		out.size += valueSize + v.size()
		columns = appendColumn(columns, c, v)
	}
	out.columns = packed(columns)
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
	if _, isSet := r.atoms(column, tagSet); isSet {
		return Set(Atoms[any](r, column))
	}
	atoms, isMap := r.atoms(column, tagMap)
	if !isMap {
		return nil
	}
	m := Map{}
	for key, value := range atoms.pairs {
		m[key.atom()] = value.atom()
	}
	return m
}

// atoms returns those of a column, if the row has it and it is of the given kind.
func (r *Record) atoms(column string, setOrMap itemTag) (atoms packed, ok bool) {
	for name, value := range r.columns.pairs {
		if name.text == column && value.tag == setOrMap {
			return packed(value.text), true
		}
	}
	return "", false
}

// Atoms returns the atoms of a column that have type A.
func Atoms[A any](r *Record, column string) []A {
	out := []A{}
	for rest, _ := r.atoms(column, tagSet); rest != ""; {
		if a, ok := atomAs[A](rest.next()); ok {
			out = append(out, a)
		}
	}
	return out
}

// Atom returns the first atom of a column, or the zero value if there is none.
func Atom[A any](r *Record, column string) (a A) {
	if atoms, _ := r.atoms(column, tagSet); atoms != "" {
		a, _ = atomAs[A](atoms.next())
	}
	return a
}

// Refers reports whether a column of references holds the row.
func (r *Record) Refers(column string, id UUID) bool {
	for rest, _ := r.atoms(column, tagSet); rest != ""; {
		if rest.next() == (item{tagUUID, string(id)}) {
			return true
		}
	}
	return false
}

// Key returns what a map of strings holds under a key.
func (r *Record) Key(column, key string) (value string, ok bool) {
	atoms, _ := r.atoms(column, tagMap)
	for k, v := range atoms.pairs {
		if k == (item{tagString, key}) {
			return atomAs[string](v)
		}
	}
	return "", false
}

// HasExternalID reports whether the column external_ids has a key.
func (r *Record) HasExternalID(key string) bool {
	_, ok := r.Key("external_ids", key)
	return ok
}
