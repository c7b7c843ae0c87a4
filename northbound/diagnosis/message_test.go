package diagnosis

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// readsForeignMessages are the files that have only a text to go by.
var readsForeignMessages = map[string]string{
	"cluster/etcd/enginelog.go":    "etcd's log entries have no codes",
	"northbound/client/objects.go": "ONOS's response to the deletion of a missing network is a plain 400",
	"server/bgp/failurelog.go":     "GoBGP says only in its log why a connection fails",
}

var searchesText = regexp.MustCompile(`^strings\.(Contains|Has|Cut|Index|EqualFold)|\.(Match|Find)\w*String`)

// examined returns the expressions whose text a node compares or searches.
func examined(node ast.Node) []ast.Expr {
	switch n := node.(type) {
	case *ast.SwitchStmt:
		return []ast.Expr{n.Tag}
	case *ast.BinaryExpr:
		if (n.Op == token.EQL || n.Op == token.NEQ) && types.ExprString(n.Y) != `""` {
			return []ast.Expr{n.X, n.Y}
		}
	case *ast.CallExpr:
		if searchesText.MatchString(types.ExprString(n.Fun)) {
			return n.Args
		}
	}
	return nil
}

// A message is for people, and may be reworded. Code reads Problem.Code.
func TestNoCodeReadsAMessage(t *testing.T) {
	repository, files := os.DirFS("../.."), token.NewFileSet()
	err := fs.WalkDir(repository, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || readsForeignMessages[path] != "" {
			return err
		}
		if strings.HasPrefix(path, "integration/") || strings.HasPrefix(path, ".") {
			return nil
		}
		source, err := fs.ReadFile(repository, path)
		if err != nil || !strings.Contains(string(source), ".Message") {
			return err
		}
		file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			for _, e := range examined(node) {
				if field, ok := e.(*ast.SelectorExpr); ok && field.Sel.Name == "Message" {
					t.Errorf("%s depends on the text of %s", files.Position(e.Pos()), types.ExprString(e))
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
