package rulefields

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"

	"kvnet/internal/dedup"
)

// handlers.NetworkOf copies only some fields, and any other would silently read as zero.
func TestNoHandlerReadsAFieldThatNetworkOfLeavesOut(t *testing.T) {
	s := loadSource(t)
	copied := map[types.Object]bool{}
	for node := range ast.Preorder(s.declarations[s.lookup(t, "kvnet/handlers", "networks")]) {
		if pair, ok := node.(*ast.KeyValueExpr); ok {
			copied[s.named(pair.Key)] = true
		}
	}
	// holders are that function, and the variables, parameters and fields that get its result.
	holders := []types.Object{s.lookup(t, "kvnet/handlers", "NetworkOf")}
	uses := s.uses()
	reads := 0
	for i := 0; i < len(holders); i++ {
		for _, u := range uses[holders[i]] {
			at := s.positions.Position(u.value.Pos())
			if field, ok := s.named(u.parent).(*types.Var); ok {
				reads++
				if !copied[field] {
					t.Errorf("%s reads %s, which NetworkOf does not set", at, field.Name())
				}
				continue
			}
			next, known := s.destinations(u)
			if !known {
				t.Errorf("%s: this test cannot follow the result of NetworkOf; pass on the fields that are needed", at)
			}
			holders = dedup.List(append(holders, next...))
		}
	}
	if reads == 0 {
		t.Error("no read of a result of NetworkOf was found")
	}
}

// use is an expression with the value of a variable or the result of a function.
type use struct {
	value  ast.Expr
	parent ast.Node
}

func (s *source) uses() map[types.Object][]use {
	uses := map[types.Object][]use{}
	for _, declaration := range s.declarations {
		ast.PreorderStack(declaration, nil, func(node ast.Node, stack []ast.Node) bool {
			name, ok := node.(*ast.Ident)
			if !ok || s.Uses[name] == nil {
				return true
			}
			u := use{value: name}
			for _, u.parent = range slices.Backward(stack) {
				if selector, ok := u.parent.(*ast.SelectorExpr); ok && selector.Sel == u.value {
					u.value = selector
				} else if call, ok := u.parent.(*ast.CallExpr); ok && call.Fun == u.value {
					u.value = call
				} else {
					break
				}
			}
			uses[s.named(name)] = append(uses[s.named(name)], u)
			return true
		})
	}
	return uses
}

// destinations returns the variables that a use passes the value to.
func (s *source) destinations(u use) (variables []types.Object, known bool) {
	var to types.Object
	switch parent := u.parent.(type) {
	case *ast.BinaryExpr:
		return nil, true
	case *ast.SelectorExpr:
		if s.declarations[s.named(parent)] != nil {
			to = receiver(s.named(parent))
		}
	case *ast.KeyValueExpr:
		if field, ok := s.named(parent.Key).(*types.Var); ok && field.IsField() {
			to = field
		}
	case *ast.CompositeLit:
		if literal, ok := s.TypeOf(parent).Underlying().(*types.Struct); ok {
			to = literal.Field(slices.Index(parent.Elts, u.value))
		}
	case *ast.AssignStmt:
		if slices.Contains(parent.Lhs, u.value) {
			return nil, true
		}
		to = s.named(parent.Lhs[slices.Index(parent.Rhs, u.value)])
	case *ast.CallExpr:
		variables = s.parameters(parent.Fun, slices.Index(parent.Args, u.value))
	}
	if to != nil {
		variables = append(variables, to)
	}
	return variables, len(variables) > 0
}

// parameters returns a parameter of each function that an expression may call. A variable may hold any function of its type.
func (s *source) parameters(called ast.Expr, index int) (parameters []types.Object) {
	_, isVariable := s.named(called).(*types.Var)
	for o := range s.declarations {
		f, ok := o.(*types.Func)
		if !ok || f.Signature().Variadic() {
			continue
		}
		if o == s.named(called) || isVariable && types.Identical(f.Type(), s.TypeOf(called)) {
			parameters = append(parameters, f.Signature().Params().At(index))
		}
	}
	return parameters
}
