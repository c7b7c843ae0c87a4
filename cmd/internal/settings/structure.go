package settings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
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
	text, err := structureJSON(f.Name, f.Value, fl.Value.(structure).target)
	return []string{string(text)}, err
}

// DecodeStructure reads the text of a flag of StructureVar by the rules for a file. name stands for it in errors.
func DecodeStructure[T any](name, text string) (out T, err error) {
	documents, err := document.Parse([]byte(text))
	if err != nil {
		return out, err
	}
	if len(documents) != 1 {
		return out, fmt.Errorf("%s must be one JSON or YAML document", name)
	}
	encoded, err := structureJSON(name, documents[0], reflect.TypeFor[T]())
	if err == nil {
		err = json.Unmarshal(encoded, &out)
	}
	return out, err
}

func structureJSON(name string, n *document.Node, t reflect.Type) ([]byte, error) {
	v, err := plain(name, n, t)
	if err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

// plain converts n for encoding/json. It refuses a blank value: a selector that a template left empty would match everything.
func plain(name string, n *document.Node, t reflect.Type) (v any, err error) {
	number, isNumber := document.Int(n.Text)
	switch b, isBool := document.Bool(n.Text); {
	case n.Kind == document.Blank:
		return nil, document.Errorf(n.Line, "%s has no value: give it one, or remove it", model.Shown(name))
	case n.Kind == document.Null:
		return nil, nil
	case t.Kind() == reflect.Pointer:
		return plain(name, n, t.Elem())
	case isNumber && t.Kind() == reflect.Int64:
		return number, nil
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
			member := memberType(t, f.Name)
			if member == nil {
				return nil, document.Errorf(f.Line, "there is no field %q: the fields are %s", model.Shown(f.Name), strings.Join(memberNames(t), ", "))
			}
			if fields[f.Name], err = plain(f.Name, f.Value, member); err != nil {
				return nil, err
			}
		}
		return fields, nil
	}
	shapes := map[reflect.Kind]string{reflect.String: "a single value", reflect.Bool: "true or false", reflect.Int64: "a whole number", reflect.Slice: "a list"}
	return nil, document.Errorf(n.Line, "%s must be %s%s", model.Shown(name), cmp.Or(shapes[t.Kind()], "a mapping"), asdotHint(name, n.Text))
}

// asdotHint converts an AS number with a dot (RFC 5396). That form is refused, because tools that rewrite YAML
// turn 64512.100 into 64512.1, which is another AS.
func asdotHint(name, text string) string {
	first, second, _ := strings.Cut(text, ".")
	high, highErr := strconv.ParseUint(first, 10, 16)
	low, lowErr := strconv.ParseUint(second, 10, 16)
	if name != "asn" || highErr != nil || lowErr != nil {
		return ""
	}
	return fmt.Sprintf(": for %s in asdot notation, write %d", text, high<<16|low)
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

// memberNames returns the JSON names of a struct's fields.
func memberNames(t reflect.Type) (names []string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}
