package compat

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// module is the parsed source of kvnet without tests. Its maps are keyed by directory.
type module struct {
	positions *token.FileSet
	files     map[string][]*ast.File
	checked   map[string]*types.Package
}

func parseModule(t *testing.T, root string) *module {
	m := &module{token.NewFileSet(), map[string][]*ast.File{}, map[string]*types.Package{}}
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
	return m
}

// Import type-checks the declarations of one of kvnet's packages. Other modules are not
// loaded, which would take minutes. Their types stay invalid, and only the members that a
// struct or interface inherits from them are missed.
func (m *module) Import(importPath string) (*types.Package, error) {
	dir, ok := strings.CutPrefix(importPath, "kvnet/")
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return m.typeCheck(dir), nil
}

func (m *module) typeCheck(dir string) *types.Package {
	if m.checked[dir] == nil {
		config := types.Config{Importer: m, IgnoreFuncBodies: true, Error: func(error) {}}
		m.checked[dir], _ = config.Check("kvnet/"+dir, m.positions, m.files[dir], nil) // see Import
	}
	return m.checked[dir]
}

// exportedNames returns the names in all importable packages, with methods, fields and JSON tags.
func (m *module) exportedNames() surface {
	s := surface{}
	for dir, files := range m.files {
		if files[0].Name.Name == "main" || slices.Contains(strings.Split(dir, "/"), "internal") {
			continue
		}
		scope := m.typeCheck(dir).Scope()
		for _, name := range scope.Names() {
			if !token.IsExported(name) {
				continue
			}
			line := "go " + dir + "." + name
			s.add(line)
			if typeName, ok := scope.Lookup(name).(*types.TypeName); ok {
				s.addMethods(line, typeName.Type())
				s.addFields(line, typeName.Type())
			}
		}
	}
	return s
}

func (s surface) addMethods(owner string, t types.Type) {
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		if method.Obj().Exported() {
			s.add(owner + "." + method.Obj().Name())
		}
	}
}

// addFields adds the fields of t, promoted ones too. parents ends recursive embedding.
func (s surface) addFields(owner string, t types.Type, parents ...*types.Struct) {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	fields, ok := t.Underlying().(*types.Struct)
	if !ok || slices.Contains(parents, fields) {
		return
	}
	for i := range fields.NumFields() {
		field := fields.Field(i)
		if field.Embedded() {
			s.addFields(owner, field.Type(), append(slices.Clone(parents), fields)...)
		}
		if !field.Exported() {
			continue
		}
		s.add(owner + "." + field.Name())
		if key, _, _ := strings.Cut(reflect.StructTag(fields.Tag(i)).Get("json"), ","); key != "" && key != "-" {
			s.add(owner+"."+field.Name(), "json", key)
		}
	}
}
