package team

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const crds = "../../../../deploy/crds"

// schema is a CRD's schema. Keywords has everything but the nested schemas.
type schema struct {
	Properties           map[string]*schema
	Items                *schema
	AdditionalProperties *schema
	Required             []string
	Rules                []struct{ Rule string } `json:"x-kubernetes-validations"`
	Keywords             map[string]any          `json:"-"`
}

func (s *schema) UnmarshalJSON(raw []byte) error {
	type plain schema
	if err := json.Unmarshal(raw, (*plain)(s)); err != nil {
		return err
	}
	err := json.Unmarshal(raw, &s.Keywords)
	if all, ok := s.Keywords["allOf"].([]any); ok { // a nullable enum, whose length only bounds the cost of CEL
		s.Keywords["enum"] = all[0].(map[string]any)["enum"]
		delete(s.Keywords, "maxLength")
	}
	for _, name := range []string{"allOf", "properties", "items", "additionalProperties", "required", "x-kubernetes-validations"} {
		delete(s.Keywords, name)
	}
	return err
}

// readSchema returns the schema of a CRD file without the fields that every object has.
func readSchema(t *testing.T, file string) *schema {
	t.Helper()
	var crd struct {
		Spec struct {
			Versions []struct {
				Schema struct{ OpenAPIV3Schema *schema }
			}
		}
	}
	content, err := os.ReadFile(file)
	if err == nil {
		err = yaml.Unmarshal(content, &crd)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := crd.Spec.Versions[0].Schema.OpenAPIV3Schema
	maps.DeleteFunc(s.Properties, func(name string, _ *schema) bool { return name != "spec" && name != "status" })
	return s
}

func TestSchemasAreCurrentDescribedAndBounded(t *testing.T) {
	var check func(path string, s *schema, typ reflect.Type)
	check = func(path string, s *schema, typ reflect.Type) {
		for typ.Kind() == reflect.Pointer {
			typ = typ.Elem()
		}
		switch k := s.Keywords; k["type"] {
		case "string":
			if k["maxLength"] == nil && k["enum"] == nil && k["format"] != "date-time" {
				t.Errorf("%s has no maximum length", path)
			}
		case "array":
			if k["maxItems"] == nil {
				t.Errorf("%s has no maximum length", path)
			}
			check(path+"[]", s.Items, typ.Elem())
		case "object":
			if typ.Kind() == reflect.Map {
				return
			}
			unused := maps.Clone(s.Properties)
			for _, f := range reflect.VisibleFields(typ) {
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				if name == "" || name == "-" || name == "metadata" || strings.HasSuffix(typ.Field(f.Index[0]).Name, "Meta") {
					continue
				}
				if delete(unused, name); s.Properties[name] == nil {
					t.Errorf("%s lacks %s: run make generate", path, name)
					continue
				}
				if s.Properties[name].Keywords["description"] == nil {
					t.Errorf("%s.%s has no description", path, name)
				}
				check(path+"."+name, s.Properties[name], f.Type)
			}
			for name := range unused {
				t.Errorf("%s.%s is no field of %s: run make generate", path, name, typ)
			}
		}
	}
	for _, kind := range []any{ProviderNetwork{}, Network{}, Router{}, FloatingIP{}, SecurityGroup{}, FirewallPolicy{}, Port{}, AvailableNetwork{}} {
		typ := reflect.TypeOf(kind)
		plural := strings.Replace(strings.ToLower(typ.Name())+"s", "policys", "policies", 1)
		check(typ.Name(), readSchema(t, filepath.Join(crds, Group+"_"+plural+".yaml")), typ)
	}
}

// relaxedRules maps a CEL rule to the released one that it replaces, and whose objects it still accepts.
var relaxedRules = map[string]string{
	"self == oldSelf || isCIDR(self) && cidr(self).containsIP(cidr(oldSelf).ip()) && cidr(oldSelf).containsIP(cidr(self).ip())": "self == oldSelf",

	"isCIDR(self) && cidr(self) in [cidr(self).masked()]":                                  "isCIDR(self) && cidr(self).ip().family() == 4 && cidr(self) == cidr(self).masked()",
	"isCIDR(self) && cidr(self).ip().family() == 4 && cidr(self) in [cidr(self).masked()]": "isCIDR(self) && cidr(self).ip().family() == 4 && cidr(self) == cidr(self).masked()",
}

// plainRules hold for every Network that has a cidr and lacks plain, as all released ones do.
var plainRules = []string{
	"has(self.cidr) || has(self.plain) && self.plain",
	"(has(self.plain) && self.plain) == (has(oldSelf.plain) && oldSelf.plain)",
}

// restrictions says where next may refuse, prune or change what released accepts.
func restrictions(path string, released, next *schema) (out []string) {
	add := func(format string, args ...any) { out = append(out, path+": "+fmt.Sprintf(format, args...)) }
	switch {
	case released == nil:
		return nil
	case next == nil:
		return []string{path + " is gone"}
	}
	inSelector := strings.Contains(path, "Selector") // which refuses the keys that were dropped, and so made it select more
	for name, value := range next.Keywords {
		old := released.Keywords[name]
		was, bounded := old.(float64)
		is, _ := value.(float64)
		oldValues, _ := old.([]any)
		switch {
		case name == "description", reflect.DeepEqual(old, value):
		case name == "nullable":
		case inSelector && (name == "anyOf" || name == "x-kubernetes-preserve-unknown-fields"):
		case name == "default" && old == nil && strings.HasSuffix(path, ".yaml.status"): // no manifest sets a status
		case bounded && strings.HasPrefix(name, "max") && is > was, bounded && strings.HasPrefix(name, "min") && is < was:
		case name == "enum" && old != nil && !slices.ContainsFunc(oldValues, func(v any) bool { return !slices.Contains(value.([]any), v) }):
		default:
			add("%s is %v, and was %v", name, value, old)
		}
	}
	for name := range released.Keywords {
		if next.Keywords[name] == nil && (name == "default" || strings.HasPrefix(name, "x-kubernetes-")) {
			add("%s is gone", name)
		}
	}
	for _, name := range next.Required {
		if !slices.Contains(released.Required, name) {
			add("%s is required", name)
		}
	}
	for _, r := range next.Rules {
		kept := slices.ContainsFunc(released.Rules, func(old struct{ Rule string }) bool { return old.Rule == r.Rule || old.Rule == relaxedRules[r.Rule] })
		kept = kept || r.Rule == "isIP(self)" && released.Keywords["format"] == "ipv4"
		kept = kept || strings.Contains(r.Rule, "oldSelf.status.cidr")           // it passes if cidr stays, as it had to
		kept = kept || strings.Contains(r.Rule, "oldSelf.value().spec.peerings") // a Router that peers with itself was Invalid, and may stay so
		kept = kept || slices.Contains(plainRules, r.Rule)
		kept = kept || slices.Contains(released.Rules, struct{ Rule string }{strings.Replace(r.Rule, "!has(self.cidr) || ", "", 1)})
		kept = kept || inSelector && strings.Contains(r.Rule, "dyn(self")
		for name := range next.Properties { // a rule about a new field passes without that field
			kept = kept || released.Properties[name] == nil && strings.HasPrefix(r.Rule, "!has(self."+name+") || ")
		}
		if !kept {
			add("the rule %q is new", r.Rule)
		}
	}
	for name, old := range released.Properties {
		out = append(out, restrictions(path+"."+name, old, next.Properties[name])...)
	}
	return slices.Concat(out, restrictions(path+"[]", released.Items, next.Items), restrictions(path+"{}", released.AdditionalProperties, next.AdditionalProperties))
}

func TestSchemasAcceptWhatReleasedOnesAccept(t *testing.T) {
	files, _ := filepath.Glob("testdata/v*/*.yaml")
	if len(files) == 0 {
		t.Fatal("testdata has no released CRDs")
	}
	for _, file := range files {
		for _, text := range restrictions(file, readSchema(t, file), readSchema(t, filepath.Join(crds, filepath.Base(file)))) {
			t.Error(text)
		}
	}
}

func TestRestrictionsAreFound(t *testing.T) {
	const released = `{type: object, properties: {a: {type: string, maxLength: 5, enum: [p, q]}}}`
	for next, want := range map[string]int{
		`{type: object, properties: {a: {type: string, maxLength: 6, enum: [p, q, r]}, b: {}}, x-kubernetes-validations: [{rule: "!has(self.b) || false"}]}`: 0,
		`{type: object}`: 1,
		`{type: object, properties: {a: {type: string, maxLength: 4, enum: [p], pattern: p}}}`:                                        3,
		`{type: object, required: [a], properties: {a: {type: string}}, x-kubernetes-validations: [{rule: "!has(self.a) || false"}]}`: 2,
	} {
		var a, b schema
		if yaml.Unmarshal([]byte(released), &a) != nil || yaml.Unmarshal([]byte(next), &b) != nil {
			t.Fatal("bad YAML:", next)
		}
		if got := restrictions("", &a, &b); len(got) != want {
			t.Errorf("%s: %q, want %d restrictions", next, got, want)
		}
	}
}
