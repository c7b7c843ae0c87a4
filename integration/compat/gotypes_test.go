package compat

import (
	"fmt"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// typeWriter spells types so that identical types have one text. Unlike types.TypeString it
// resolves aliases, and leaves out the names of parameters and type parameters.
type typeWriter struct {
	*module
	// hidden collects the types that are written as _, because another module cannot name them.
	hidden []*types.Named
}

func (w *typeWriter) text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return types.Typ[t.Kind()].String() // byte is uint8
	case *types.Pointer:
		return "*" + w.text(t.Elem())
	case *types.Slice:
		return "[]" + w.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), w.text(t.Elem()))
	case *types.Map:
		return "map[" + w.text(t.Key()) + "]" + w.text(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan", types.SendOnly: "chan<-", types.RecvOnly: "<-chan"}[t.Dir()] + "(" + w.text(t.Elem()) + ")"
	case *types.TypeParam:
		return fmt.Sprint("$", t.Index())
	case *types.Signature:
		return "func" + w.signature(t)
	case *types.Struct:
		return "struct{" + join(slices.Collect(t.Fields()), "; ", func(f *types.Var) string { return f.Name() + " " + w.text(f.Type()) }) + "}"
	case *types.Interface:
		methods := join(slices.Collect(t.Methods()), "; ", func(f *types.Func) string { return f.Name() + w.signature(f.Signature()) })
		return "interface{" + strings.Trim(w.typeSet(t)+"; "+methods, "; ") + "}"
	case *types.Union:
		return join(slices.Collect(t.Terms()), "|", func(term *types.Term) string {
			if term.Tilde() {
				return "~" + w.text(term.Type())
			}
			return w.text(term.Type())
		})
	case *types.Named:
		name := w.name(t.Obj())
		if name == "_" {
			w.hidden = append(w.hidden, t)
		}
		if t.TypeArgs().Len() > 0 {
			name += "[" + join(slices.Collect(t.TypeArgs().Types()), ", ", w.text) + "]"
		}
		return name
	default:
		panic(fmt.Sprintf("unknown kind of type: %T", t))
	}
}

func (w *typeWriter) signature(s *types.Signature) string {
	variable := func(v *types.Var) string { return w.text(v.Type()) }
	text := w.typeParams(s.TypeParams()) + "(" + join(slices.Collect(s.Params().Variables()), ", ", variable)
	if s.Variadic() {
		text += "..."
	}
	if s.Results().Len() > 0 {
		text += ") (" + join(slices.Collect(s.Results().Variables()), ", ", variable)
	}
	return text + ")"
}

func (w *typeWriter) typeParams(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	return "[" + join(slices.Collect(list.TypeParams()), ", ", func(p *types.TypeParam) string { return w.text(p.Constraint()) }) + "]"
}

// typeSet spells what a constraint demands besides methods.
func (w *typeWriter) typeSet(t *types.Interface) string {
	return join(slices.DeleteFunc(slices.Collect(t.EmbeddedTypes()), func(e types.Type) bool {
		embedded, ok := e.Underlying().(*types.Interface)
		return ok && embedded.IsMethodSet()
	}), "; ", w.text)
}

func join[T any](items []T, separator string, text func(T) string) string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = text(item)
	}
	return strings.Join(texts, separator)
}

// name returns the name by which another module knows a defined type, or _.
func (m *module) name(o *types.TypeName) string {
	switch {
	case o.Pkg() == nil:
		return o.Name()
	case m.publicNames[o] != nil:
		o = m.publicNames[o]
	case isHidden(o):
		return "_"
	}
	return o.Pkg().Path() + "." + o.Name()
}

func isHidden(o *types.TypeName) bool {
	return o.Pkg() != nil && (!o.Exported() || isInternal(o.Pkg().Path()))
}

func (m *module) findPublicNames() {
	m.publicNames = map[*types.TypeName]*types.TypeName{}
	for _, o := range m.exported() {
		if alias, ok := o.(*types.TypeName); ok {
			if target := definedType(alias); target != nil && isHidden(target) && m.publicNames[target] == nil {
				m.publicNames[target] = alias
			}
		}
	}
}

// definedType returns the defined type of which o is a name. It is nil for an alias of anything else, such as []T or List[T].
func definedType(o *types.TypeName) *types.TypeName {
	named, ok := types.Unalias(o.Type()).(*types.Named)
	if !ok {
		return nil
	}
	for argument := range named.TypeArgs().Types() {
		if _, passedOn := argument.(*types.TypeParam); !passedOn {
			return nil
		}
	}
	return named.Obj()
}

// spell returns the text of the type that o names.
func (m *module) spell(o *types.TypeName) string {
	if target := definedType(o); target != nil {
		return m.name(target)
	}
	return (&typeWriter{module: m}).text(o.Type())
}

var typeName = regexp.MustCompile(modulePrefix + `([\w/-]+)\.(\w+)`)

// respell gives the types in a release's line the names that they have now. A type that moved and left an alias is the same type.
func (m *module) respell(line string) string {
	return typeName.ReplaceAllStringFunc(line, func(name string) string {
		parts := typeName.FindStringSubmatch(name)
		if p := m.checked[parts[1]]; p != nil {
			if o, ok := p.Scope().Lookup(parts[2]).(*types.TypeName); ok {
				return m.spell(o)
			}
		}
		return name
	})
}
