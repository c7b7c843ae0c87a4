package compat

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const modulePrefix = "kvnet/"

// module is the source of kvnet without tests. Its maps are keyed by directory.
type module struct {
	positions *token.FileSet
	files     map[string][]*ast.File
	// public lists the packages that another module can import.
	public []string
	// checked holds the declarations of those, and of the packages that they import.
	checked map[string]*types.Package
	others  types.Importer
	// publicNames maps a type that another module cannot name to an alias that it can.
	publicNames map[*types.TypeName]*types.TypeName
}

// loadModule type-checks the declarations in the tree at root, without compiling it.
func loadModule(t *testing.T, root string) *module {
	m := &module{positions: token.NewFileSet(), files: map[string][]*ast.File{}, checked: map[string]*types.Package{}}
	check(t, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "bin" || entry.Name() == "testdata" || name != "." && name[0] == '.'):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		dir := path.Dir(name)
		if built, err := build.Default.MatchFile(filepath.Join(root, dir), entry.Name()); !built {
			return err
		}
		file, err := parser.ParseFile(m.positions, filepath.Join(root, name), nil, parser.SkipObjectResolution)
		m.files[dir] = append(m.files[dir], file)
		return err
	}))
	for _, dir := range slices.Sorted(maps.Keys(m.files)) {
		if m.files[dir][0].Name.Name != "main" && !isInternal(dir) {
			m.public = append(m.public, dir)
		}
	}
	m.others = compiledPackages(t, root, m.externalImports())
	for _, dir := range m.public {
		_, err := m.Import(modulePrefix + dir)
		check(t, err)
	}
	m.findPublicNames()
	return m
}

func isInternal(dir string) bool { return slices.Contains(strings.Split(dir, "/"), "internal") }

// externalImports returns the packages of other modules and of the standard library that the public packages need.
func (m *module) externalImports() (external []string) {
	seen := map[string]bool{}
	var visit func(dir string)
	visit = func(dir string) {
		for _, file := range m.files[dir] {
			for _, spec := range file.Imports {
				imported := strings.Trim(spec.Path.Value, `"`)
				if seen[imported] {
					continue
				}
				seen[imported] = true
				if dir, own := strings.CutPrefix(imported, modulePrefix); own {
					visit(dir)
				} else {
					external = append(external, imported)
				}
			}
		}
	}
	for _, dir := range m.public {
		visit(dir)
	}
	return external
}

// compiledPackages reads packages from the build cache, where building kvnet has left them.
func compiledPackages(t *testing.T, root string, paths []string) types.Importer {
	files := map[string]string{}
	if len(paths) > 0 {
		list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)
		list.Dir, list.Env = root, append(os.Environ(), "CGO_ENABLED=0", "GOPROXY=off")
		out, err := list.Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Fatalf("go list: %v; if a module is missing, run go mod download\n%s", err, exit.Stderr)
		}
		check(t, err)
		for line := range strings.Lines(string(out)) {
			imported, file, _ := strings.Cut(strings.TrimSpace(line), " ")
			files[imported] = file
		}
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(imported string) (io.ReadCloser, error) { return os.Open(files[imported]) })
}

// Import implements types.Importer.
func (m *module) Import(importPath string) (*types.Package, error) {
	dir, own := strings.CutPrefix(importPath, modulePrefix)
	if !own {
		return m.others.Import(importPath)
	}
	if m.checked[dir] == nil {
		config := types.Config{Importer: m, IgnoreFuncBodies: true}
		checked, err := config.Check(importPath, m.positions, m.files[dir], nil)
		if err != nil {
			return nil, fmt.Errorf("type-check %s: %w", dir, err)
		}
		m.checked[dir] = checked
	}
	return m.checked[dir], nil
}

// exported returns the exported declarations of the public packages, in a fixed order.
func (m *module) exported() (objects []types.Object) {
	for _, dir := range m.public {
		scope := m.checked[dir].Scope()
		for _, name := range scope.Names() {
			if token.IsExported(name) {
				objects = append(objects, scope.Lookup(name))
			}
		}
	}
	return objects
}
