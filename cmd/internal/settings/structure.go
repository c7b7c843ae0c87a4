package settings

import (
	"cmp"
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

func structureTexts(fl *pflag.Flag, f document.Field) ([]string, error) {
	v, err := plain(f.Name, f.Value, fl.Value.(structure).target)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(v)
	return []string{string(text)}, err
}

// plain converts n for encoding/json. It refuses a blank value: a selector that a template left empty would match everything.
func plain(name string, n *document.Node, t reflect.Type) (v any, err error) {
	switch b, isBool := document.Bool(n.Text); {
	case t == nil:
		return nil, document.Errorf(n.Line, "there is no field %q", model.Shown(name))
	case n.Kind == document.Blank:
		return nil, document.Errorf(n.Line, "%s has no value: give it one, or remove it", model.Shown(name))
	case n.Kind == document.Null:
		return nil, nil
	case isBool && t.Kind() == reflect.Bool:
		return b, nil
	case n.Kind == document.Scalar && t.Kind() == reflect.String:
		return n.Text, nil
	case n.Kind == document.List && t.Kind() == reflect.Slice:
		items := make([]any, len(n.Items))
		for i, item := range n.Items {
			if items[i], err = plain("an item of "+name, item, t.Elem()); err != nil {
				return nil, err
			}
		}
		return items, nil
	case n.Kind == document.Object && (t.Kind() == reflect.Map || t.Kind() == reflect.Struct):
		fields := map[string]any{}
		for _, f := range n.Fields {
			if fields[f.Name], err = plain(f.Name, f.Value, memberType(t, f.Name)); err != nil {
				return nil, err
			}
		}
		return fields, nil
	}
	shapes := map[reflect.Kind]string{reflect.String: "a single value", reflect.Bool: "true or false", reflect.Slice: "a list"}
	return nil, document.Errorf(n.Line, "%s must be %s", model.Shown(name), cmp.Or(shapes[t.Kind()], "a mapping"))
}

// memberType returns the type of a map's values, or of a struct's field with a JSON name. It is nil for an unknown field.
func memberType(t reflect.Type, name string) reflect.Type {
	if t.Kind() == reflect.Map {
		return t.Elem()
	}
	for f := range t.Fields() {
		if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); strings.EqualFold(tag, name) {
			return f.Type
		}
	}
	return nil
}
