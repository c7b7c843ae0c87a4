package rulefields

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kvnet/internal/test/testenv"
)

// source has the handlers and the packages of kvnet that they import, with their types.
type source struct {
	types.Info
	positions *token.FileSet
	packages  map[string]*types.Package
	others    types.Importer
	// declarations are those of functions, methods and package variables.
	declarations map[types.Object]ast.Node
}

var loadOnce = sync.OnceValues(load)

func loadSource(t *testing.T) *source {
	t.Helper()
	s, err := loadOnce()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func load() (*source, error) {
	if err := testenv.DependOnSources("../../../handlers"); err != nil {
		return nil, err
	}
	list := exec.Command("go", "list", "-deps", "-export", "-json=ImportPath,Dir,GoFiles,Export", "kvnet/handlers/all")
	list.Env = append(os.Environ(), "CGO_ENABLED=0", "GOPROXY=off")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	s := &source{
		Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{},
		positions: token.NewFileSet(), packages: map[string]*types.Package{}, declarations: map[types.Object]ast.Node{},
	}
	exports := map[string]string{}
	s.others = importer.ForCompiler(s.positions, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for listed := json.NewDecoder(bytes.NewReader(out)); listed.More(); { // each comes after its imports
		var p struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		if err := listed.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		exports[p.ImportPath] = p.Export
		if strings.HasPrefix(p.ImportPath, "kvnet/") {
			if err := s.add(p.ImportPath, p.Dir, p.GoFiles); err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

// Import implements types.Importer.
func (s *source) Import(path string) (*types.Package, error) {
	if p := s.packages[path]; p != nil {
		return p, nil
	}
	return s.others.Import(path)
}

func (s *source) add(path, dir string, names []string) error {
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(s.positions, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	checked, err := (&types.Config{Importer: s}).Check(path, s.positions, files, &s.Info)
	if err != nil {
		return err
	}
	s.packages[path] = checked
	for _, file := range files {
		ast.Inspect(file, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.FuncDecl:
				s.declarations[s.Defs[n.Name]] = n
			case *ast.ValueSpec:
				for _, name := range n.Names {
					s.declarations[s.Defs[name]] = n
				}
			default:
				return true
			}
			return false
		})
	}
	return nil
}

func (s *source) lookup(t *testing.T, path, name string) types.Object {
	t.Helper()
	o := s.packages[path].Scope().Lookup(name)
	if o == nil {
		t.Fatalf("%s has no %s", path, name)
	}
	return o
}

// named returns what a name or a selector stands for, or nil.
func (s *source) named(node ast.Node) types.Object {
	switch n := node.(type) {
	case *ast.SelectorExpr:
		return s.named(n.Sel)
	case *ast.Ident:
		if f, ok := s.ObjectOf(n).(*types.Func); ok {
			return f.Origin()
		}
		return s.ObjectOf(n)
	}
	return nil
}
