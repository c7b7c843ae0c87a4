package cli

import (
	"fmt"
	"reflect"

	"kvnet/northbound/internal/fields"
)

// taggedColumns returns the headings and the cells of those fields of a REST body that have the tag wide.
func taggedColumns(body any) (headings, cells []string) {
	v := reflect.ValueOf(body)
	for _, f := range fields.Of(v.Type()) {
		if f.Column != "" {
			headings, cells = append(headings, f.Column), append(cells, cellOf(v.Field(f.Index)))
		}
	}
	return headings, cells
}

// cellOf writes a field's value as one cell. An object is name=value for each field that is set.
func cellOf(v reflect.Value) string {
	var parts []string
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return ""
		}
		return cellOf(v.Elem())
	case reflect.Slice:
		for _, item := range v.Seq2() {
			parts = append(parts, cellOf(item))
		}
	case reflect.Struct:
		for _, f := range fields.Of(v.Type()) {
			if cell := cellOf(v.Field(f.Index)); cell != "" {
				parts = append(parts, f.Name+"="+cell)
			}
		}
	default:
		return fmt.Sprint(v)
	}
	return commas(parts)
}
