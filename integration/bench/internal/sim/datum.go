package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"kvnet/southbound/ovsdb"
)

// Schema is the schema of Open vSwitch's database.
type Schema struct {
	text   []byte
	Tables map[string]struct {
		Columns map[string]struct{ Type any }
	}
}

// LoadSchema reads the schema that is installed with Open vSwitch, so that servers pay for parsing a real one.
func LoadSchema() (*Schema, error) {
	text, err := os.ReadFile("/usr/share/openvswitch/vswitch.ovsschema")
	if err != nil {
		return nil, fmt.Errorf("read the OVSDB schema (make deps installs it): %w", err)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, text); err != nil {
		return nil, fmt.Errorf("parse the OVSDB schema: %w", err)
	}
	s := &Schema{text: compact.Bytes()}
	return s, json.Unmarshal(text, s)
}

// shape reports whether a column is a map, and whether it may have several elements.
func (s *Schema) shape(table, column string) (isMap, several bool) {
	t, _ := s.Tables[table].Columns[column].Type.(map[string]any)
	return t["value"] != nil, t["max"] != nil && t["max"] != 1.0
}

// element is a pair of a map, or with a nil value a member of a set. An atom is a string, float64, bool or ovsdb.UUID.
type element struct{ key, value any }

// datum is the value of a column. It is replaced, never changed.
type datum []element

func scalar(atom any) datum { return datum{{key: atom}} }

// first returns the first atom, or the zero value.
func first[A any](d datum) (atom A) {
	if len(d) > 0 {
		atom, _ = d[0].key.(A)
	}
	return atom
}

func (d datum) index(key any) int {
	return slices.IndexFunc(d, func(e element) bool { return e.key == key })
}

// with adds the elements whose keys are new.
func (d datum) with(other datum) datum {
	d = slices.Clip(d)
	for _, e := range other {
		if d.index(e.key) < 0 {
			d = append(d, e)
		}
	}
	return d
}

// without removes elements, or the pairs with a set of keys.
func (d datum) without(other datum) datum {
	return slices.DeleteFunc(slices.Clone(d), func(e element) bool {
		return slices.Contains(other, e) || slices.Contains(other, element{key: e.key})
	})
}

// encode returns the notation of RFC 7047, section 5.1.
func (d datum) encode(isMap bool) any {
	list := make([]any, len(d))
	for i, e := range d {
		list[i] = encodeAtom(e.key)
		if isMap {
			list[i] = []any{list[i], encodeAtom(e.value)}
		}
	}
	switch {
	case isMap:
		return []any{"map", list}
	case len(list) == 1:
		return list[0]
	}
	return []any{"set", list}
}

func encodeAtom(atom any) any {
	if id, ok := atom.(ovsdb.UUID); ok {
		return []string{"uuid", string(id)}
	}
	return atom
}

// decode is the reverse of encode. It resolves the names of new rows.
func (t *transaction) decode(v any) (d datum) {
	tagged, ok := v.([]any)
	switch {
	case !ok:
		return scalar(v)
	case tagged[0] == "uuid":
		return scalar(ovsdb.UUID(tagged[1].(string)))
	case tagged[0] == "named-uuid":
		return scalar(t.named(tagged[1].(string)))
	}
	for _, e := range tagged[1].([]any) {
		if tagged[0] == "map" {
			pair := e.([]any)
			d = append(d, element{t.decode(pair[0])[0].key, t.decode(pair[1])[0].key})
		} else {
			d = append(d, t.decode(e)...)
		}
	}
	return d
}
