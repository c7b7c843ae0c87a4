package vswitch

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"kvnet/southbound/ovsdb"
)

// setting names what a row says: a column, or a key of a column that is a map. It is
// written as ovs-vsctl does: other_config:datapath-id.
type setting string

func (s setting) split() (column, key string) {
	column, key, _ = strings.Cut(string(s), ":")
	return column, key
}

// settings say what a row must hold. A key of a map holds one string, or nothing.
type settings map[setting]ovsdb.Set

// scalars are the columns that always have a value. The database leaves the value
// below out of what it sends.
var scalars = map[string]any{"type": "", "mcast_snooping_enable": false, "protected": false}

// of returns what a row holds.
func (s setting) of(r *ovsdb.Record) ovsdb.Set {
	column, key := s.split()
	if key != "" {
		if v, ok := r.Key(column, key); ok {
			return ovsdb.Of(v)
		}
		return ovsdb.Set{}
	}
	if v, _ := r.Value(column).(ovsdb.Set); len(v) > 0 {
		return v
	}
	if d, ok := scalars[column]; ok {
		return ovsdb.Of(d)
	}
	return ovsdb.Set{}
}

// differences are the settings that a row doesn't hold.
func (s settings) differences(r *ovsdb.Record) settings {
	out := settings{}
	for name, v := range s {
		if !name.of(r).Equal(v) {
			out[name] = v
		}
	}
	return out
}

// row writes the settings as the columns of a new row.
func (s settings) row() ovsdb.Row {
	out := ovsdb.Row{}
	for name, v := range s {
		column, key := name.split()
		if key == "" {
			out[column] = v
			continue
		}
		m, _ := out[column].(ovsdb.Map)
		if m == nil {
			m = ovsdb.Map{}
			out[column] = m
		}
		if len(v) > 0 {
			m[key] = v[0]
		}
	}
	return out
}

// change collects what becomes of a row that exists.
type change struct {
	table     string
	row       *ovsdb.Record
	columns   ovsdb.Row
	mutations []ovsdb.Mutation
}

// set makes the row hold the settings. Those that it holds already cost nothing.
func (c *change) set(s settings) {
	s = s.differences(c.row)
	gone, come := map[string]ovsdb.Set{}, map[string]ovsdb.Map{}
	for _, name := range slices.Sorted(maps.Keys(s)) {
		column, key := name.split()
		if key == "" {
			if c.columns == nil {
				c.columns = ovsdb.Row{}
			}
			c.columns[column] = s[name]
			continue
		}
		// An insert doesn't replace the value of a key.
		if _, there := c.row.Key(column, key); there {
			gone[column] = append(gone[column], key)
		}
		if len(s[name]) > 0 {
			if come[column] == nil {
				come[column] = ovsdb.Map{}
			}
			come[column][key] = s[name][0]
		}
	}
	for _, column := range slices.Sorted(maps.Keys(gone)) {
		c.mutations = append(c.mutations, ovsdb.Mutation{Column: column, Mutator: "delete", Value: gone[column]})
	}
	for _, column := range slices.Sorted(maps.Keys(come)) {
		c.mutations = append(c.mutations, ovsdb.Mutation{Column: column, Mutator: "insert", Value: come[column]})
	}
}

// refer adds references to a column, or takes them out.
func (c *change) refer(column, mutator string, refs ovsdb.Set) {
	if len(refs) > 0 {
		c.mutations = append(c.mutations, ovsdb.Mutation{Column: column, Mutator: mutator, Value: refs})
	}
}

// operations are what the change takes: none if the row is right.
func (c *change) operations() []ovsdb.Operation {
	var out []ovsdb.Operation
	if len(c.columns) > 0 {
		out = append(out, ovsdb.Update(c.table, c.columns, ovsdb.IsRow(c.row.ID)))
	}
	if len(c.mutations) > 0 {
		out = append(out, ovsdb.Mutate(c.table, c.mutations, ovsdb.IsRow(c.row.ID)))
	}
	return out
}

// former is what an adopted row held before kvnet changed it, by settings.
type former map[setting][]any

func parseFormer(text string) former {
	f := former{}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if d.Decode(&f) != nil {
		return former{} // somebody has edited it: what stood there stays unknown
	}
	return f
}

func (f former) String() string {
	b, err := json.Marshal(f)
	if err != nil {
		return "{}" // there is nothing in it that JSON can't hold
	}
	return string(b)
}

// settings are those that bring back what the row held.
func (f former) settings() settings {
	out := settings{}
	for name, atoms := range f {
		v := make(ovsdb.Set, len(atoms))
		for i, a := range atoms {
			if n, ok := a.(json.Number); ok {
				a, _ = n.Int64()
			}
			v[i] = a
		}
		out[name] = v
	}
	return out
}
