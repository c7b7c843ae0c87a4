package onos

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// flattened has the fields of an object as JSON, by their path. Lists are in an order of their
// own, because ONOS's have none.
type flattened map[string]string

func fieldsOf(form any) (flattened, error) {
	b, err := json.Marshal(form)
	if err != nil {
		return nil, err
	}
	var v map[string]any
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	out := flattened{}
	out.add("", v)
	return out, nil
}

func (f flattened) add(path string, v any) {
	if o, ok := v.(map[string]any); ok {
		for name, x := range o {
			f.add(strings.TrimPrefix(path+"."+name, "."), x)
		}
		return
	}
	f[path] = text(v)
}

// text is the JSON of a value whose lists are sorted.
func text(v any) string {
	switch v := v.(type) {
	case []any:
		all := make([]string, len(v))
		for i := range v {
			all[i] = text(v[i])
		}
		slices.Sort(all)
		return "[" + strings.Join(all, ",") + "]"
	case map[string]any:
		var all []string
		for _, name := range slices.Sorted(maps.Keys(v)) {
			all = append(all, fmt.Sprintf("%q:%s", name, text(v[name])))
		}
		return "{" + strings.Join(all, ",") + "}"
	}
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// differences says which fields of b aren't as in a. Empty: none.
func differences(a, b any) (string, error) {
	x, err := fieldsOf(a)
	if err != nil {
		return "", err
	}
	y, err := fieldsOf(b)
	if err != nil {
		return "", err
	}
	all := maps.Clone(x)
	maps.Copy(all, y)
	var out []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if x[name] != y[name] {
			out = append(out, fmt.Sprintf("%s is %s, %s in ONOS", name, shown(x, name), shown(y, name)))
		}
	}
	return strings.Join(out, "; "), nil
}

func shown(f flattened, name string) string {
	if s, ok := f[name]; ok {
		return s
	}
	return "absent"
}
