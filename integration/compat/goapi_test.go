package compat

import (
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// goAPI returns what another module can rely on, as lines of "go NAME FACT [TYPE]". The values of constants are not among them.
//
// golang.org/x/exp/apidiff cannot do this job: it reports a type that moved to another package and left an alias as a break,
// in every signature that has it, and no longer compares its members.
func (m *module) goAPI() surface {
	a := goLines{m, surface{}, nil}
	for _, o := range m.exported() {
		name := strings.TrimPrefix(o.Pkg().Path(), modulePrefix) + "." + o.Name()
		switch o := o.(type) {
		case *types.Const:
			a.addTyped(name, "const", o.Type())
		case *types.Var:
			a.addTyped(name, "var", o.Type())
		case *types.Func:
			a.addTyped(name, "func", o.Type())
		case *types.TypeName:
			a.add("go", name, "type", m.spell(o))
			if generic, ok := o.Type().(interface{ TypeParams() *types.TypeParamList }); ok && generic.TypeParams().Len() > 0 {
				a.add("go", name, "type-parameters", (&typeWriter{module: m}).typeParams(generic.TypeParams()))
			}
			a.addMembers(name, o.Type())
		}
	}
	return a.surface
}

// strongerFacts maps a fact to one that allows all of its uses.
var strongerFacts = map[string]string{"func": "var", "pointer-method": "method", "promoted-field": "field"}

// keeps reports whether current, the surface of m, has a line of a release or something that serves for it.
func (m *module) keeps(current surface, line string) bool {
	if !strings.HasPrefix(line, "go ") {
		return current[line]
	}
	words := strings.SplitN(m.respell(line), " ", 4)
	if current[strings.Join(words, " ")] {
		return true
	}
	words[2] = strongerFacts[words[2]]
	return current[strings.Join(words, " ")]
}

type goLines struct {
	module *module
	surface
	// inside lists the hidden types whose members are being added, and ends recursion.
	inside []*types.TypeName
}

// addTyped adds a fact with its type. A program can use the members of a type that it cannot name, so these
// are added too: under NAME._1 for the first such type, which is free to be renamed.
func (a goLines) addTyped(name, fact string, t types.Type) {
	w := typeWriter{module: a.module}
	a.add("go", name, fact, w.text(t))
	for i, hidden := range w.hidden {
		if !slices.Contains(a.inside, hidden.Obj()) {
			inner := goLines{a.module, a.surface, append(slices.Clone(a.inside), hidden.Obj())}
			inner.addMembers(fmt.Sprintf("%s._%d", name, i+1), hidden)
		}
	}
}

func (a goLines) addMembers(name string, t types.Type) {
	switch underlying := t.Underlying().(type) {
	case *types.Struct:
		a.add("go", name, "underlying struct")
		a.addFields(name, t, underlying)
	case *types.Interface:
		a.add("go", name, strings.TrimSpace("underlying interface "+(&typeWriter{module: a.module}).typeSet(underlying)))
		// Another module can implement an interface without unexported methods, so that must gain none.
		if methods := slices.Collect(underlying.Methods()); !slices.ContainsFunc(methods, func(f *types.Func) bool { return !f.Exported() }) {
			a.add("go", name, "implemented-by", "{"+join(methods, " ", (*types.Func).Name)+"}")
		}
	default:
		a.addTyped(name, "underlying", underlying)
	}
	if !types.IsInterface(t) && types.Comparable(t) {
		a.add("go", name, "comparable")
	}
	a.addMethods(name, t)
}

func (a goLines) addMethods(owner string, t types.Type) {
	ofValue := types.NewMethodSet(t)
	for method := range ofValue.Methods() {
		if method.Obj().Exported() {
			a.addTyped(owner+"."+method.Obj().Name(), "method", method.Type())
		}
	}
	for method := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if name := method.Obj().Name(); method.Obj().Exported() && ofValue.Lookup(nil, name) == nil {
			a.addTyped(owner+"."+name, "pointer-method", method.Type())
		}
	}
}

// addFields adds the fields that can be selected from outer, with their JSON names. parents are the structs that embed this one.
func (a goLines) addFields(owner string, outer types.Type, fields *types.Struct, parents ...*types.Struct) {
	if slices.Contains(parents, fields) {
		return
	}
	fact := "field"
	if len(parents) > 0 {
		fact = "promoted-field" // which a composite literal cannot set
	}
	for i := range fields.NumFields() {
		field := fields.Field(i)
		t := field.Type()
		if pointer, ok := t.Underlying().(*types.Pointer); ok {
			t = pointer.Elem()
		}
		if embedded, ok := t.Underlying().(*types.Struct); ok && field.Embedded() {
			a.addFields(owner, outer, embedded, append(slices.Clone(parents), fields)...)
		}
		if selected, _, _ := types.LookupFieldOrMethod(outer, true, nil, field.Name()); !field.Exported() || selected != field {
			continue
		}
		a.addTyped(owner+"."+field.Name(), fact, field.Type())
		if key, _, _ := strings.Cut(reflect.StructTag(fields.Tag(i)).Get("json"), ","); key != "" && key != "-" {
			a.add("go", owner+"."+field.Name(), "json", key)
		}
	}
}
