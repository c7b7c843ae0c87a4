package api

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api/fields"
)

// failingClosed is implemented by types in which any field that is not read as it was meant may let traffic pass.
// No client of ONOS writes them, so they need none of its leniency.
type failingClosed interface{ failsClosed() }

// portNumbers matches a JSON list that begins with a port number or a range of them.
var portNumbers = regexp.MustCompile(`^\[\s*"?\d{1,5}(-\d{1,5})?"?\s*[,\]]`)

// checkMembers refuses the unknown, repeated and blank fields of an object, and reports whether it has none.
// It marks the lists of v that are given, so that Check can tell an empty one from an absent one.
func (d *decoder) checkMembers(raw json.RawMessage, v reflect.Value, path string) bool {
	info := infoOf(v.Type())
	before := len(d.Faults)
	seen := map[string]bool{}
	members(raw, func(name string, value json.RawMessage) {
		at := joinPath(path, model.Shown(name))
		switch i, known := info.named[name]; {
		case d.Full():
			return
		case slices.Contains(info.refused, name):
			d.Add("%s %s", at, fields.OnlyInKubernetes)
		case !known:
			d.Add("%s is unknown%s", at, info.hint(name))
		case seen[name]:
			d.Add("%s is given twice", at)
		case info.fields[i].Restricts && (isNull(value) || string(value) == `""`):
			d.Add("%s is blank: give it a value, or leave the field out", at)
		case at == "ports" && portNumbers.Match(value):
			d.Add("ports selects VMs by their MACs: write a TCP or UDP port as portRangeMin in a rule")
		default:
			if list, ok := v.Field(info.fields[i].Index).Addr().Interface().(*[]string); ok {
				*list = []string{}
			}
		}
		seen[name] = true
	})
	return len(d.Faults) == before
}

// hint suggests a field for an unknown name, or else lists all.
func (t *typeInfo) hint(unknown string) string {
	if hint := fields.Hint(t.fields, unknown); hint != "" {
		return hint
	}
	var names []string
	for _, f := range t.fields {
		names = append(names, f.Name)
	}
	return "; there are " + strings.Join(names, ", ")
}
