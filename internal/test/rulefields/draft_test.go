package rulefields

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A draft that is not finished compiles, and writes no rule. If that was to drop packets, they pass.
func TestEveryDraftIsFinished(t *testing.T) {
	s := loadSource(t)
	for at, finding := range unfinishedDrafts(t, s) {
		t.Errorf("%s: %s; finish a rule with Do, Goto or Drop", s.positions.Position(at), finding)
	}
}

func TestPlantedUnfinishedDraftsAreFound(t *testing.T) {
	planted := loadSource(t).extension()
	if err := planted.add("planted", "testdata", []string{"drafts.go"}); err != nil {
		t.Fatal(err)
	}
	got := map[int]string{}
	for at, finding := range unfinishedDrafts(t, planted) {
		got[planted.positions.Position(at).Line] = finding
	}
	text, err := os.ReadFile("testdata/drafts.go")
	if err != nil {
		t.Fatal(err)
	}
	expectation := regexp.MustCompile(`// want: (.*)`)
	for i, line := range strings.Split(string(text), "\n") {
		want := ""
		if m := expectation.FindStringSubmatch(line); m != nil {
			want = m[1]
		}
		if got[i+1] != want {
			t.Errorf("line %d, %s: got %q", i+1, strings.TrimSpace(line), got[i+1])
		}
	}
}

// extension returns an empty source whose packages may import those of s.
func (s *source) extension() *source {
	return &source{
		Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{},
		positions:    s.positions,
		packages:     maps.Clone(s.packages),
		others:       s.others,
		declarations: map[types.Object]ast.Node{},
	}
}

// draftCheck finds the drafts that nothing uses. One that is passed to a function is that function's to finish. Branches
// are not followed, because many rules exist only under a condition.
type draftCheck struct {
	*source
	draft    types.Type
	findings map[token.Pos]string
	// The fields that hold drafts, by whether anything reads them.
	fields map[*types.Var]bool
}

func unfinishedDrafts(t *testing.T, s *source) map[token.Pos]string {
	c := draftCheck{
		source:   s,
		draft:    s.lookup(t, "kvnet/handlers/internal/rule", "Draft").Type(),
		findings: map[token.Pos]string{},
		fields:   map[*types.Var]bool{},
	}
	for _, declaration := range s.declarations {
		c.checkExpressions(declaration)
		c.checkVariables(declaration)
	}
	for _, o := range s.Defs {
		if v, ok := o.(*types.Var); ok && v.IsField() && !v.Embedded() && c.holdsDraft(v.Type()) && !c.fields[v] {
			c.findings[v.Pos()] = "the field is never read"
		}
	}
	return c.findings
}

// holdsDraft reports whether a type is a draft, a list of drafts, or the results of a call that include such a type.
func (c draftCheck) holdsDraft(t types.Type) bool {
	switch t := t.(type) {
	case nil:
		return false
	case *types.Tuple:
		return slices.ContainsFunc(slices.Collect(t.Variables()), func(v *types.Var) bool { return c.holdsDraft(v.Type()) })
	case interface{ Elem() types.Type }:
		return c.holdsDraft(t.Elem())
	case *types.Named:
		if t.Obj().Pkg() != nil && t.Obj().Pkg().Path() == "iter" {
			return slices.ContainsFunc(slices.Collect(t.TypeArgs().Types()), c.holdsDraft)
		}
	}
	return types.Identical(t, c.draft)
}

// checkExpressions finds the drafts that are discarded at once, and records which fields are read.
func (c draftCheck) checkExpressions(declaration ast.Node) {
	ast.PreorderStack(declaration, nil, func(node ast.Node, stack []ast.Node) bool {
		var discarded ast.Expr
		switch n := node.(type) {
		case *ast.ExprStmt:
			discarded = n.X
		case *ast.DeferStmt:
			discarded = n.Call
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				if name, ok := target.(*ast.Ident); ok && name.Name == "_" && c.holdsDraft(c.assignedType(n, i)) {
					c.findings[name.Pos()] = "the draft is discarded"
				}
			}
		case *ast.SelectorExpr:
			c.checkSelector(n, stack[len(stack)-1])
		}
		if discarded != nil && c.holdsDraft(c.TypeOf(discarded)) {
			c.findings[node.Pos()] = "the draft is discarded"
		}
		return true
	})
}

func (c draftCheck) assignedType(a *ast.AssignStmt, i int) types.Type {
	if len(a.Lhs) == len(a.Rhs) {
		return c.TypeOf(a.Rhs[i])
	}
	return c.TypeOf(a.Rhs[0]).(*types.Tuple).At(i).Type()
}

func (c draftCheck) checkSelector(selector *ast.SelectorExpr, parent ast.Node) {
	switch selected := c.Uses[selector.Sel].(type) {
	case *types.Var:
		if a, ok := parent.(*ast.AssignStmt); !ok || !slices.Contains(a.Lhs, ast.Expr(selector)) {
			c.fields[selected.Origin()] = true
		}
	case *types.Func:
		call, ok := parent.(*ast.CallExpr)
		called := ok && call.Fun == selector
		finishes := selected.Signature().Results().Len() == 0
		if operand := c.Types[selector.X]; !called && finishes && operand.IsValue() && types.Identical(operand.Type, c.draft) {
			c.findings[selector.Sel.Pos()] = "the method is not called"
		}
	}
}

// mention is a place where a variable with drafts gets a value, or is read.
type mention struct {
	pos token.Pos
	// assignment is the statement that assigns to the variable, if the mention is in one.
	assignment *ast.AssignStmt
	writes     bool
	// repeats is the outermost loop or function literal around the mention that does not declare the variable.
	repeats ast.Node
}

// checkVariables finds the variables and parameters that get a draft, which nothing reads afterwards.
func (c draftCheck) checkVariables(declaration ast.Node) {
	mentions := map[*types.Var][]mention{}
	ast.PreorderStack(declaration, nil, func(node ast.Node, stack []ast.Node) bool {
		if name, ok := node.(*ast.Ident); ok {
			v, ok := c.ObjectOf(name).(*types.Var)
			if ok && (v.Kind() == types.LocalVar || v.Kind() == types.ParamVar) && c.holdsDraft(v.Type()) && !inFunctionType(stack) {
				mentions[v] = append(mentions[v], c.mentionOf(v, name, stack))
			}
		}
		return true
	})
	for v, all := range mentions {
		for _, write := range all {
			if write.writes && v.Name() != "_" && !slices.ContainsFunc(all, write.isReadBy) {
				c.findings[write.pos] = "the draft is never used"
			}
		}
	}
}

// inFunctionType reports whether a name is that of a parameter in a type, which has no body that could use it.
func inFunctionType(stack []ast.Node) bool {
	for i, node := range slices.Backward(stack) {
		if _, ok := node.(*ast.FuncType); ok {
			_, declared := stack[i-1].(*ast.FuncDecl)
			_, literal := stack[i-1].(*ast.FuncLit)
			return !declared && !literal
		}
	}
	return false
}

func (c draftCheck) mentionOf(v *types.Var, name *ast.Ident, stack []ast.Node) mention {
	m := mention{pos: name.Pos(), writes: c.Defs[name] != nil}
	for _, outer := range stack {
		switch n := outer.(type) {
		case *ast.AssignStmt:
			if slices.ContainsFunc(n.Lhs, func(e ast.Expr) bool { return c.named(e) == v }) {
				m.assignment = n
				m.writes = slices.Contains(n.Lhs, ast.Expr(name))
			}
		case *ast.ForStmt, *ast.RangeStmt, *ast.FuncLit:
			if m.repeats == nil && v.Pos() < n.Pos() {
				m.repeats = n
			}
		}
	}
	return m
}

// isReadBy reports whether another mention may read what m has written. Narrowing a variable in place does not count:
// the result has to be read.
func (m mention) isReadBy(other mention) bool {
	if other.writes || other.assignment != nil {
		return false
	}
	_, inClosure := other.repeats.(*ast.FuncLit)
	return other.pos > m.pos || inClosure || m.repeats != nil && m.repeats == other.repeats
}
