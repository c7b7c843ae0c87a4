package settings

import (
	"encoding/json"

	"github.com/spf13/pflag"

	"kvnet/internal/document"
	"kvnet/model"
)

const structureAnnotation = "structure"

// StructureVar defines a flag that takes JSON or YAML. A file may have that structure itself, instead of a text.
// It then arrives as JSON in which every scalar is a string.
func StructureVar(f *pflag.FlagSet, p *string, name, help string) {
	f.StringVar(p, name, "", help)
	f.Lookup(name).Annotations = map[string][]string{structureAnnotation: nil}
}

// isStructure reports whether v is a structure for a flag of StructureVar. As for any flag, a list of one text is that text.
func isStructure(fl *pflag.Flag, v *document.Node) bool {
	_, takes := fl.Annotations[structureAnnotation]
	return takes && (v.Kind == document.Object || v.Kind == document.List && (len(v.Items) != 1 || v.Items[0].Kind != document.Scalar))
}

func structureText(f document.Field) (string, error) {
	v, err := plain(f.Name, f.Value)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(v)
	return string(text), err
}

// plain converts n for encoding/json. It refuses a blank value: a selector that a template left empty would match everything.
func plain(name string, n *document.Node) (v any, err error) {
	switch n.Kind {
	case document.Blank:
		return nil, document.Errorf(n.Line, "%s has no value: give it one, or remove it", model.Shown(name))
	case document.Scalar:
		return n.Text, nil
	case document.List:
		items := make([]any, len(n.Items))
		for i, item := range n.Items {
			if items[i], err = plain("an item of "+name, item); err != nil {
				return nil, err
			}
		}
		return items, nil
	case document.Object:
		fields := map[string]any{}
		for _, f := range n.Fields {
			if fields[f.Name], err = plain(f.Name, f.Value); err != nil {
				return nil, err
			}
		}
		return fields, nil
	}
	return nil, nil
}
