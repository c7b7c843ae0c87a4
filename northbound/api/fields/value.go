package fields

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Show returns the value of a field for a message: a list in brackets, and the set fields of an object in braces.
func Show(v reflect.Value) string {
	var parts []string
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for _, item := range v.Seq2() {
			parts = append(parts, Show(item))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case reflect.Struct:
		for _, f := range Of(v.Type()) {
			if value := v.Field(f.Index); !value.IsZero() {
				parts = append(parts, f.Name+": "+Show(value))
			}
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return fmt.Sprint(v)
}

// Omitted returns by path the extensions that one body has, and that the next one of its type leaves out. It skips the
// body's own restricting fields.
func Omitted(before, next any) map[string]reflect.Value {
	out := map[string]reflect.Value{}
	addOmitted(out, "", reflect.ValueOf(before), reflect.ValueOf(next))
	return out
}

func addOmitted(out map[string]reflect.Value, path string, before, next reflect.Value) {
	before = reflect.Indirect(before)
	next = reflect.Indirect(next)
	switch {
	case !before.IsValid() || !next.IsValid():
	case before.Kind() == reflect.Slice:
		for i := range min(before.Len(), next.Len()) {
			if isSameItem(before.Index(i), next.Index(i)) {
				addOmitted(out, fmt.Sprintf("%s[%d]", path, i), before.Index(i), next.Index(i))
			}
		}
	case before.Kind() == reflect.Struct:
		for _, f := range Of(before.Type()) {
			name := strings.TrimPrefix(path+"."+f.Name, ".")
			switch had, has := before.Field(f.Index), next.Field(f.Index); {
			case f.ReadOnly, f.Restricts && path == "", had.IsZero(), had.Kind() == reflect.Slice && had.Len() == 0:
			case f.Extension && has.IsZero():
				out[name] = had
			default:
				addOmitted(out, name, had, has)
			}
		}
	}
}

// isSameItem reports whether two items of a list differ at most in their extensions. Items have no other identity.
func isSameItem(a, b reflect.Value) bool {
	return a.Kind() == reflect.Struct && !slices.ContainsFunc(Of(a.Type()), func(f Field) bool {
		return !f.Extension && !reflect.DeepEqual(a.Field(f.Index).Interface(), b.Field(f.Index).Interface())
	})
}
