package settings

import (
	"encoding/json"
	"reflect"
	"strings"

	"github.com/spf13/pflag"

	"kvnet/internal/document"
	"kvnet/model"
)

// structure is the text of a flag, and the type into which that text is decoded.
type structure struct {
	pflag.Value
	target reflect.Type
}

// StructureVar defines a flag that takes a T as JSON or YAML. A file may have that structure itself, instead of a text.
// It then arrives as JSON in which every scalar has the type that T has in its place.
func StructureVar[T any](f *pflag.FlagSet, p *string, name, help string) {
	f.StringVar(p, name, "", help)
	fl := f.Lookup(name)
	fl.Value = structure{fl.Value, reflect.TypeFor[T]()}
}

// isStructure reports whether v is a structure for a flag of StructureVar. As for any flag, a list of one text is that text.
func isStructure(fl *pflag.Flag, v *document.Node) bool {
	_, takes := fl.Value.(structure)
	return takes && (v.Kind == document.Object || v.Kind == document.List && (len(v.Items) != 1 || v.Items[0].Kind != document.Scalar))
}

func structureText(fl *pflag.Flag, f document.Field) (string, error) {
	v, err := plain(f.Name, f.Value, fl.Value.(structure).target)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(v)
	return string(text), err
}

// plain converts n for encoding/json. It refuses a blank value: a selector that a template left empty would match everything.
func plain(name string, n *document.Node, t reflect.Type) (v any, err error) {
	switch n.Kind {
	case document.Blank:
		return nil, document.Errorf(n.Line, "%s has no value: give it one, or remove it", model.Shown(name))
	case document.Scalar:
		if b, ok := document.Bool(n.Text); ok && t.Kind() == reflect.Bool {
			return b, nil
		}
		return n.Text, nil
	case document.List:
		items := make([]any, len(n.Items))
		for i, item := range n.Items {
			if items[i], err = plain("an item of "+name, item, partType(t, "")); err != nil {
				return nil, err
			}
		}
		return items, nil
	case document.Object:
		fields := map[string]any{}
		for _, f := range n.Fields {
			if fields[f.Name], err = plain(f.Name, f.Value, partType(t, f.Name)); err != nil {
				return nil, err
			}
		}
		return fields, nil
	}
	return nil, nil
}

// partType returns the type of t's elements, or of its field with a JSON name. An unknown part is a string, which the decoder refuses.
func partType(t reflect.Type, name string) reflect.Type {
	switch t.Kind() {
	case reflect.Slice, reflect.Map:
		return t.Elem()
	case reflect.Struct:
		for f := range t.Fields() {
			if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); strings.EqualFold(tag, name) {
				return f.Type
			}
		}
	}
	return reflect.TypeFor[string]()
}
