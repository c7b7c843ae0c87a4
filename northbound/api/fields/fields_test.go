package fields

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// Without the tag, import would erase the field. Without the sentence, Swagger would present it as one of ONOS's.
func TestExtensionsAreTaggedAndDocumented(t *testing.T) {
	files, _ := filepath.Glob("../*.go")
	tagged := 0
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			f, ok := node.(*ast.Field)
			if !ok || f.Tag == nil {
				continue
			}
			hasTag := strings.Contains(f.Tag.Value, `onos:"-"`)
			if hasTag {
				tagged++
			}
			if documented := strings.Contains(strings.Join(strings.Fields(f.Doc.Text()), " "), "ONOS has no such field."); hasTag != documented {
				t.Errorf(`%s: %s needs both the tag onos:"-" and the sentence "ONOS has no such field.", or neither`, name, f.Names)
			}
		}
	}
	if tagged == 0 {
		t.Error("no field is tagged")
	}
}
