package main

import (
	"maps"
	"reflect"
	"slices"
)

// unsetFields returns the stored fields, as Type.Field, that are zero in all values.
func unsetFields(stored values) []string {
	set := map[string]bool{}
	for _, value := range stored {
		markFields(set, reflect.ValueOf(value))
	}
	maps.DeleteFunc(set, func(_ string, ok bool) bool { return ok })
	return slices.Sorted(maps.Keys(set))
}

// markFields notes for each stored field under v whether any object has set it.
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
				set[name] = set[name] || field.Anonymous || !value.IsZero()
				markFields(set, value)
			}
		}
	}
}
