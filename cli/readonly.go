package cli

import (
	"reflect"

	"kvnet/internal/document"
)

// readOnlyWarnings names the read-only fields for which a file has another value than the stored object, which may be nil.
func readOnlyWarnings[T any](n *document.Node, stored *T) (warnings []string) {
	if stored == nil {
		stored = new(T)
	}
	for _, member := range n.Fields {
		f, _ := fieldNamed(reflect.TypeFor[T](), member.Name)
		read := func(v reflect.Value) error { return new(fieldReader).value(member.Value, v, f, member.Name) }
		if w := f.IgnoredWarning(reflect.ValueOf(stored).Elem(), read); w != "" && !member.Value.Absent() {
			warnings = append(warnings, w)
		}
	}
	return warnings
}
