// Package testsample checks the samples of stored formats.
package testsample

import (
	"maps"
	"reflect"
	"slices"
	"testing"
)

// RequireAllFields fails the test if the type of the decoded samples has a JSON field that none of them sets.
func RequireAllFields[T any](t testing.TB, samples ...T) {
	t.Helper()
	RequireAllFieldsExcept(t, nil, samples...)
}

// RequireAllFieldsExcept is RequireAllFields for a type with fields that are never stored. Each is named as Type.Field.
func RequireAllFieldsExcept[T any](t testing.TB, unstored []string, samples ...T) {
	t.Helper()
	set := map[string]bool{}
	markFields(set, reflect.ValueOf(samples))
	maps.DeleteFunc(set, func(name string, ok bool) bool { return ok || slices.Contains(unstored, name) })
	if len(set) > 0 {
		t.Errorf("no sample has %s: add one, and leave the others as they are", slices.Sorted(maps.Keys(set)))
	}
}

func markFields(set map[string]bool, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		markFields(set, v.Elem())
	case reflect.Slice, reflect.Map:
		for _, item := range v.Seq2() {
			markFields(set, item)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && field.Tag.Get("json") != "-" {
				name := v.Type().Name() + "." + field.Name
				set[name] = set[name] || !value.IsZero()
				markFields(set, value)
			}
		}
	}
}
