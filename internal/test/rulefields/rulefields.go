// Package rulefields lets a random test check that it draws every field of the model that rules read.
// The tests of this package find those fields in the source of the handlers, and write fields.txt.
package rulefields

import (
	_ "embed"
	"reflect"
	"slices"
	"strings"
	"testing"
)

//go:embed fields.txt
var fields string

// Drawn says for each field of some objects whether it ever had another value than zero.
// A key is a path such as Router.Routes.Nexthop.
type Drawn map[string]bool

// Add records an object of the model.
func (d Drawn) Add(object any) {
	v := reflect.ValueOf(object).Elem()
	walk(v.Type().Name(), v, func(path string, _ reflect.Type, _ reflect.StructField, isSet bool) {
		d[path] = d[path] || isSet
	})
}

// Check fails for each field of the recorded kinds that rules read and that was never drawn.
// except gives the reasons for leaving fields out, each with all that it contains.
func (d Drawn) Check(t testing.TB, except map[string]string) {
	t.Helper()
	missing := slices.DeleteFunc(strings.Fields(fields), func(path string) bool {
		drawn, recorded := d[path]
		return drawn || !recorded
	})
	for exception := range except {
		before := len(missing)
		missing = slices.DeleteFunc(missing, func(path string) bool { return strings.HasPrefix(path+".", exception+".") })
		if len(missing) == before {
			t.Errorf("%s needs no exception: it is drawn, or no rule reads it", exception)
		}
	}
	for _, path := range missing {
		t.Errorf("rules read %s, but it is never drawn", path)
	}
}

// walk visits the fields of the model's types in v, also those behind a nil pointer or an empty list.
func walk(path string, v reflect.Value, visit func(path string, owner reflect.Type, f reflect.StructField, isSet bool)) {
	switch kind := v.Kind(); {
	case (kind == reflect.Pointer || kind == reflect.Slice) && !isSet(v):
		walk(path, reflect.Zero(v.Type().Elem()), visit)
	case kind == reflect.Pointer:
		walk(path, v.Elem(), visit)
	case kind == reflect.Slice:
		for i := range v.Len() {
			walk(path, v.Index(i), visit)
		}
	case kind == reflect.Struct && v.Type().PkgPath() == "kvnet/model":
		for f, value := range v.Fields() {
			inner := path
			if !f.Anonymous {
				inner += "." + f.Name
				visit(inner, v.Type(), f, isSet(value))
			}
			walk(inner, value, visit)
		}
	}
}

func isSet(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero()
}
