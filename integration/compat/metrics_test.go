package compat

import (
	"go/ast"
	"go/token"
	"go/types"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"kvnet/integration/server"
)

// scrapedMetrics returns the names and types of the metrics that srv exports now. It
// notices a metric that is still declared but no longer registered.
func scrapedMetrics(t *testing.T, srv *server.Server) surface {
	response, err := (&http.Client{Timeout: timeout}).Get("http://" + srv.Metrics + "/metrics")
	check(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	check(t, err)
	s := surface{}
	for line := range strings.Lines(string(text)) {
		metric, ok := strings.CutPrefix(strings.TrimSpace(line), "# TYPE ")
		// The runtime's metrics vary with the versions of Go and Linux.
		if ok && !strings.HasPrefix(metric, "go_") && !strings.HasPrefix(metric, "process_") {
			s.add("scraped", metric)
		}
	}
	return s
}

// declaredMetrics returns the names and labels of the metrics in the source. Many appear
// in a scrape only with switches, peers or failures.
func declaredMetrics(t *testing.T, root string) surface {
	s := surface{}
	for _, files := range parsePackages(t, root) {
		globals, helpers := bindings{}, map[string]*ast.FuncDecl{}
		for _, file := range files {
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncDecl:
					if n.Recv == nil {
						helpers[n.Name.Name] = n
					}
					return false
				case *ast.ValueSpec:
					for i, value := range n.Values {
						globals[n.Names[i].Name] = globals.eval(value)
					}
				}
				return true
			})
		}
		for _, file := range files {
			for _, imported := range file.Imports {
				if strings.HasSuffix(imported.Path.Value, `/prometheus"`) {
					s.addMetrics(file, globals, helpers)
				}
			}
		}
	}
	return s
}

// addMetrics adds the metrics that are constructed under root, or in a helper called from there.
func (s surface) addMetrics(root ast.Node, b bindings, helpers map[string]*ast.FuncDecl) {
	for n := range ast.Preorder(root) {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 {
			continue
		}
		callee := types.ExprString(call.Fun)
		if helper := helpers[callee]; helper != nil {
			s.addMetrics(helper, b.enter(helper, call.Args), nil)
		}
		if !strings.HasPrefix(callee, "prometheus.New") {
			continue
		}
		name, labels := b.eval(option(call.Args[0], "Name")), b.eval(option(call.Args[0], "ConstLabels"))
		if callee == "prometheus.NewDesc" {
			name, labels = b.eval(call.Args[0]), b.eval(call.Args[2])
		} else if strings.HasSuffix(callee, "Vec") {
			labels = append(labels, b.eval(call.Args[1])...)
		}
		if len(name) == 1 {
			s.add("metric", name[0])
			for _, label := range labels {
				s.add("metric", name[0], "label", label)
			}
		}
	}
}

// option returns the value of a field in a struct literal, or nil.
func option(e ast.Expr, field string) ast.Expr {
	if literal, ok := e.(*ast.CompositeLit); ok {
		for _, element := range literal.Elts {
			if kv, ok := element.(*ast.KeyValueExpr); ok && types.ExprString(kv.Key) == field {
				return kv.Value
			}
		}
	}
	return nil
}

// bindings holds the strings that identifiers stand for.
type bindings map[string][]string

// enter returns the bindings inside a call of f.
func (b bindings) enter(f *ast.FuncDecl, args []ast.Expr) bindings {
	inner := maps.Clone(b)
	for _, group := range f.Type.Params.List {
		for _, name := range group.Names {
			if len(args) > 0 {
				inner[name.Name], args = b.eval(args[0]), args[1:]
			}
		}
	}
	return inner
}

// eval returns the value of a string, the items of a slice or the keys of a map, if known.
func (b bindings) eval(e ast.Expr) (values []string) {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return []string{text}
		}
	case *ast.Ident:
		return b[e.Name]
	case *ast.BinaryExpr:
		if x, y := b.eval(e.X), b.eval(e.Y); e.Op == token.ADD && len(x) == 1 && len(y) == 1 {
			return []string{x[0] + y[0]}
		}
	case *ast.KeyValueExpr:
		return b.eval(e.Key)
	case *ast.CompositeLit:
		for _, element := range e.Elts {
			values = append(values, b.eval(element)...)
		}
	}
	return values
}
