// Package fields reads the struct tags of the types in northbound/api. They are the one description of a kind's
// fields, from which REST, the command line, import and Kubernetes take their lists.
package fields

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"kvnet/internal/spelling"
)

// Field describes a field of a REST body.
type Field struct {
	// Name is the name in JSON, and Index the position in the struct.
	Name  string
	Index int
	// Validate has the rules of the tag validate, and Format is the Swagger format.
	Validate, Format string
	// ReadOnly (read:"-") says that only responses have the field.
	ReadOnly bool
	// Exact (read:"exact") refuses values of another JSON type, which ONOS's fields coerce.
	Exact bool
	// Extension (onos:"-") says that ONOS lacks the field, so import keeps its stored value.
	Extension bool
	// Restricts (restricts:"true") says that more traffic may be allowed without the field, so a file must not leave it blank.
	Restricts bool
	// Column (wide:"HEADING") is the field's heading in `kvnet get -o wide`.
	Column string
	// Unit (unit:"s" or unit:"kbit/s") is that of a number, which a file may write with another unit.
	Unit string
	// Teams (teams:"NAME NAME") has the field's other names in the teams' kinds.
	Teams []string
}

// Required reports whether a request must have the field.
func (f Field) Required() bool { return strings.HasPrefix(f.Validate, "required") }

// Keywords returns the values that the field may have, if they are a closed set.
func (f Field) Keywords() []string {
	_, list, _ := strings.Cut(f.Validate, "oneof=")
	return strings.Fields(list)
}

var byType sync.Map // reflect.Type → []Field

// Of returns the fields of a struct type in their order. The caller must not modify the result.
func Of(t reflect.Type) []Field {
	if all, ok := byType.Load(t); ok {
		return all.([]Field)
	}
	var all []Field
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		all = append(all, Field{
			Name: name, Index: f.Index[0], Validate: f.Tag.Get("validate"), Format: f.Tag.Get("format"),
			ReadOnly: f.Tag.Get("read") == "-", Exact: f.Tag.Get("read") == "exact",
			Extension: f.Tag.Get("onos") == "-", Restricts: f.Tag.Get("restricts") == "true", Column: f.Tag.Get("wide"),
			Unit: f.Tag.Get("unit"), Teams: strings.Fields(f.Tag.Get("teams")),
		})
	}
	byType.Store(t, all)
	return all
}

// otherForms are the teams' fields that REST has in another form, and not just under another name. beside is a field
// that tells the kind.
var otherForms = map[string][]struct{ beside, hint string }{
	"ipv4Mode":          {{"dhcp", "for External, write dhcp: false"}},
	"cidr6From":         {{"cidr6", "write the prefix as cidr6"}},
	"external":          {{"ipPool", "name the network in a router's external"}},
	"routerBandwidth":   {{"ipPool", "write each router's bandwidth"}},
	"externalAddress":   {{"peerRouter", "write external.ip"}},
	"vmSelector":        {{"audit", "name the group in each port's securityGroups"}, {"action", "list the MACs in ports"}},
	"cidrs":             {{"remoteIpPrefix", "write a rule with remoteIpPrefix for each prefix"}},
	"selector":          {{"action", "list the ids of networks in networks, or MACs in ports"}},
	"namespaceSelector": {{"action", "list the ids of the networks in networks"}},
}

// Hint returns "; did you mean NAME?" for a name that is misspelt or belongs to the teams' kinds, other advice, or "".
func Hint(known []Field, name string) string {
	var names []string
	for _, f := range known {
		if f.ReadOnly {
			continue
		}
		if strings.HasPrefix(name, f.Name+":") { // YAML reads {a:b} as one key
			return "; put a space after the colon"
		}
		for _, other := range otherForms[name] {
			if other.beside == f.Name {
				return "; " + other.hint
			}
		}
		names = append(names, f.Name)
		if slices.Contains(f.Teams, name) {
			name = f.Name
		}
	}
	return spelling.Hint(name, slices.Values(names))
}

// WithExtensions returns a copy of body in which the fields that ONOS lacks have their values from other. Both point
// to structs of one type.
func WithExtensions[P any](body, other P) P {
	from := reflect.ValueOf(other).Elem()
	out := reflect.New(from.Type())
	out.Elem().Set(reflect.ValueOf(body).Elem())
	for _, f := range Of(from.Type()) {
		if f.Extension {
			out.Elem().Field(f.Index).Set(from.Field(f.Index))
		}
	}
	return out.Interface().(P)
}
