package rulefields

import (
	"flag"
	"go/ast"
	"go/types"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
)

var update = flag.Bool("update", false, "rewrite fields.txt")

// ruleFunctions returns the constructors of handlers, and the functions that give the upstream router its routes.
func (s *source) ruleFunctions(t *testing.T) []types.Object {
	roots := []types.Object{s.lookup(t, "kvnet/handlers", "FloatingIPRoute"), s.lookup(t, "kvnet/model/decide", "UpstreamRoutes")}
	handler := s.lookup(t, "kvnet/southbound/desired", "Handler").Type()
	for o := range s.declarations {
		f, ok := o.Type().(*types.Signature)
		isConstructor := ok && f.Results().Len() == 1 && types.Identical(f.Results().At(0).Type(), handler)
		if isConstructor || o.Name() == "init" { // which sets the facts that refer to themselves
			roots = append(roots, o)
		}
	}
	return roots
}

// selectedFrom returns the fields and methods that are selected in some declarations, or in any that they lead to.
func (s *source) selectedFrom(roots []types.Object) map[types.Object]bool {
	selected := map[types.Object]bool{}
	// One index has all references of an object. Rules look up only those whose fields they also read themselves.
	visited := map[types.Object]bool{s.packages["kvnet/model/relation"].Scope().Lookup("Of"): true}
	var visit func(types.Object)
	visit = func(o types.Object) {
		if o == nil || visited[o] {
			return
		}
		visited[o] = true
		for _, method := range s.implementations(o) {
			visit(method)
		}
		if s.declarations[o] == nil {
			return
		}
		for node := range ast.Preorder(s.declarations[o]) {
			if _, ok := node.(*ast.SelectorExpr); ok {
				selected[s.named(node)] = true
			}
			visit(s.named(node))
		}
	}
	for _, root := range roots {
		visit(root)
	}
	return selected
}

// implementations returns the methods that have the name of o, if that is a method of an interface.
func (s *source) implementations(o types.Object) (methods []types.Object) {
	if r := receiver(o); r == nil || !types.IsInterface(r.Type()) {
		return nil
	}
	for other := range s.declarations {
		if other.Id() == o.Id() && receiver(other) != nil {
			methods = append(methods, other)
		}
	}
	return methods
}

// receiver returns nil unless o is a method.
func receiver(o types.Object) *types.Var {
	if f, ok := o.(*types.Func); ok {
		return f.Signature().Recv()
	}
	return nil
}

func TestGeneratedListHasTheFieldsThatRulesRead(t *testing.T) {
	s := loadSource(t)
	selected := s.selectedFrom(s.ruleFunctions(t))
	var paths []string
	for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		object := reflect.ValueOf(model.New(kind)).Elem()
		read := map[string]bool{object.Type().Name(): true}
		walk(object.Type().Name(), object, func(path string, owner reflect.Type, f reflect.StructField, _ bool) {
			field, _, _ := types.LookupFieldOrMethod(s.lookup(t, owner.PkgPath(), owner.Name()).Type(), false, nil, f.Name)
			isRevision := owner == reflect.TypeFor[model.Meta]() // the store sets those
			if selected[field] && read[strings.TrimSuffix(path, "."+f.Name)] && !isRevision {
				read[path] = true
				paths = append(paths, path)
				if f.Tag.Get("rules") == "-" {
					t.Errorf(`rules read %s, but its tag rules:"-" keeps them from following its changes`, path)
				}
			}
		})
	}
	slices.Sort(paths)
	want := strings.Join(paths, "\n") + "\n"
	if *update {
		if err := os.WriteFile("fields.txt", []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if fields != want {
		t.Error("rules read other fields than fields.txt lists: run make generate")
	}
}
