package ovsdb

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"sync/atomic"
)

// kind is the type of an atom.
type kind string

const (
	kindInteger kind = "integer"
	kindReal    kind = "real"
	kindBoolean kind = "boolean"
	kindString  kind = "string"
	kindUUID    kind = "uuid"
)

// columnType is the type of a column.
type columnType struct {
	key, value  kind // value is empty if the column is not a map
	several     bool // more than one element is allowed
	maxElements int  // 0 if the schema has no number
}

// schema holds the types of the columns of each table.
type schema map[string]map[string]columnType

type parsedSchema struct {
	text   string
	schema schema
}

// lastSchema spares a new leader from parsing and keeping the same schema for every host.
var lastSchema atomic.Pointer[parsedSchema]

// parseSchema returns a schema that must not be modified.
func parseSchema(text []byte) (schema, error) {
	if last := lastSchema.Load(); last != nil && last.text == string(text) {
		return last.schema, nil
	}
	var s schema
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, err
	}
	lastSchema.Store(&parsedSchema{string(text), s})
	return s, nil
}

// UnmarshalJSON reads the answer to get_schema (RFC 7047, section 3.2).
func (s *schema) UnmarshalJSON(b []byte) error {
	var raw struct {
		Tables map[string]struct {
			Columns map[string]struct {
				Type columnType `json:"type"`
			} `json:"columns"`
		} `json:"tables"`
	}
	if err := json.Unmarshal(b, &raw); err != nil {
		return err
	}
	*s = make(schema, len(raw.Tables))
	for table, t := range raw.Tables {
		columns := make(map[string]columnType, len(t.Columns))
		for name, c := range t.Columns {
			columns[name] = c.Type
		}
		(*s)[table] = columns
	}
	return nil
}

// UnmarshalJSON reads the type of a column: the name of a type, or an object.
func (t *columnType) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		return json.Unmarshal(b, &t.key)
	}
	var raw struct {
		Key, Value baseType
		Max        json.RawMessage
	}
	if err := json.Unmarshal(b, &raw); err != nil {
		return err
	}
	if raw.Key == "" {
		return fmt.Errorf("%s is not a type of a column", quote(b))
	}
	*t = columnType{key: kind(raw.Key), value: kind(raw.Value), several: len(raw.Max) > 0 && string(raw.Max) != "1"}
	t.maxElements, _ = strconv.Atoi(string(raw.Max)) // it may be absent, or "unlimited"
	return nil
}

// UnmarshalJSON checks the name of a type.
func (k *kind) UnmarshalJSON(b []byte) error {
	var name string
	if err := json.Unmarshal(b, &name); err != nil {
		return err
	}
	switch *k = kind(name); *k {
	case kindInteger, kindReal, kindBoolean, kindString, kindUUID:
		return nil
	}
	return fmt.Errorf("%s is not a type of OVSDB", quote([]byte(name)))
}

// baseType is the type of keys or values: a name, or an object with its limits.
type baseType kind

func (t *baseType) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		return (*kind)(t).UnmarshalJSON(b)
	}
	var raw struct{ Type kind }
	err := json.Unmarshal(b, &raw)
	*t = baseType(raw.Type)
	return err
}

// decode reads a value of the column from valid JSON.
func (t columnType) decode(b json.RawMessage) (Value, error) {
	b = bytes.TrimSpace(b)
	var tagged [2]json.RawMessage
	tag := ""
	if len(b) > 0 && b[0] == '[' {
		if err := unmarshalPair(b, &tagged); err != nil {
			return nil, err
		}
		var ok bool
		if tag, ok = decodeString(tagged[0]); !ok {
			return nil, fmt.Errorf("%s doesn't begin with a string", quote(b))
		}
	}
	switch {
	case t.value != "":
		if tag != "map" {
			return nil, fmt.Errorf("%s is not a map", quote(b))
		}
		return t.decodeMap(tagged[1])
	case tag == "set":
		return t.decodeSet(tagged[1])
	default:
		a, err := t.key.decode(b)
		return Set{a}, err
	}
}

func (t columnType) decodeSet(b json.RawMessage) (Value, error) {
	raw, ok := appendElements(make([]json.RawMessage, 0, 8), b)
	if !ok {
		return nil, fmt.Errorf("%s is not a list of elements", quote(b))
	}
	if len(raw) > 1 && !t.several {
		return nil, fmt.Errorf("%d elements where one is allowed", len(raw))
	}
	out := make(Set, len(raw))
	for i, r := range raw {
		var err error
		if out[i], err = t.key.decode(r); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (t columnType) decodeMap(b json.RawMessage) (Value, error) {
	raw, ok := appendElements(make([]json.RawMessage, 0, 8), b)
	if !ok {
		return nil, fmt.Errorf("%s is not a list of pairs", quote(b))
	}
	out := make(Map, len(raw))
	for _, r := range raw {
		var pair [2]json.RawMessage
		if err := unmarshalPair(r, &pair); err != nil {
			return nil, err
		}
		k, err := t.key.decode(pair[0])
		if err != nil {
			return nil, err
		}
		if out[k], err = t.value.decode(pair[1]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// decode reads an atom.
func (k kind) decode(b json.RawMessage) (any, error) {
	var err error
	switch k {
	case kindInteger:
		var n int64
		if n, err = strconv.ParseInt(string(b), 10, 64); err == nil {
			return n, nil
		}
	case kindReal:
		var x float64
		if x, err = strconv.ParseFloat(string(b), 64); err == nil {
			return x, nil
		}
	case kindBoolean:
		if s := string(b); s == "true" || s == "false" {
			return s == "true", nil
		}
	case kindString:
		if s, ok := decodeString(b); ok {
			return s, nil
		}
	case kindUUID:
		return decodeUUID(b)
	}
	return nil, fmt.Errorf("%s is not of type %s", quote(b), k)
}

func decodeUUID(b json.RawMessage) (any, error) {
	var tagged [2]string
	var pair [2]json.RawMessage
	if err := unmarshalPair(b, &pair); err != nil {
		return nil, err
	}
	for i := range pair {
		var ok bool
		if tagged[i], ok = decodeString(pair[i]); !ok {
			return nil, fmt.Errorf("%s is not a UUID", quote(b))
		}
	}
	if tagged[0] != "uuid" || !isUUID(tagged[1]) {
		return nil, fmt.Errorf("%s is not a UUID", quote(b))
	}
	return UUID(tagged[1]), nil
}

// isUUID reports whether s has the form 8-4-4-4-12 in hexadecimal digits.
func isUUID(s string) bool {
	if len(s) != 36 {
		return false
	}
	for i := range len(s) {
		switch c := s[i]; {
		case i == 8 || i == 13 || i == 18 || i == 23:
			if c != '-' {
				return false
			}
		case (c < '0' || c > '9') && (c < 'a' || c > 'f'):
			return false
		}
	}
	return true
}

// unmarshalPair reads an array of exactly two elements: encoding/json would drop
// others and fill in missing ones.
func unmarshalPair(b json.RawMessage, pair *[2]json.RawMessage) error {
	all, _ := appendElements(make([]json.RawMessage, 0, 2), b)
	if len(all) != 2 {
		return fmt.Errorf("%s is not an array of two elements", quote(b))
	}
	*pair = [2]json.RawMessage(all)
	return nil
}

// quote shows the beginning of what a server sent.
func quote(b []byte) string {
	const limit = 60
	if len(b) > limit {
		return strconv.QuoteToASCII(string(b[:limit])) + "…"
	}
	return strconv.QuoteToASCII(string(b))
}
