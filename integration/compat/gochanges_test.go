package compat

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// moduleOf loads a module from the declarations of the packages p, q and internal/r, which are separated by "---".
func moduleOf(t *testing.T, source string) *module {
	root := t.TempDir()
	check(t, os.WriteFile(filepath.Join(root, "go.mod"), []byte("module kvnet\n"), 0o644))
	for i, text := range strings.Split(source, "---") {
		dir := filepath.Join(root, []string{"p", "q", "internal/r"}[i])
		check(t, os.MkdirAll(dir, 0o755))
		check(t, os.WriteFile(filepath.Join(dir, "x.go"), []byte("package "+filepath.Base(dir)+"\n"+text), 0o644))
	}
	return loadModule(t, root)
}

func TestGoChangesAreJudgedByType(t *testing.T) {
	t.Parallel()
	const (
		movable = `type T struct{ A int }; func (T) M(int) {}; func F([]T) *T`
		q, r    = `import "kvnet/q"; `, `import "kvnet/internal/r"; `
	)
	// lost is the name and the fact of a line that must be missed. If it is empty, none may be.
	for name, c := range map[string]struct{ before, after, lost string }{
		"removed name":            {`func F()`, ``, "p.F func"},
		"parameter":               {`func F(int)`, `func F(int64)`, "p.F func"},
		"result":                  {`func F() int`, `func F() (int, error)`, "p.F func"},
		"variadic":                {`func F(...int)`, `func F([]int)`, "p.F func"},
		"type of another module":  {`import "io"; func F(io.Reader)`, `import "io"; func F(io.Writer)`, "p.F func"},
		"constraint":              {`func F[T ~int | ~uint](T) {}`, `func F[T ~int](T) {}`, "p.F func"},
		"named constraint":        {`type C interface{ ~int | ~uint }`, `type C interface{ ~int }`, "p.C underlying"},
		"constraint of a type":    {`type T[E any] []E`, `type T[E comparable] []E`, "p.T type-parameters"},
		"method":                  {`type T int; func (T) M()`, `type T int; func (T) M(int)`, "p.T.M method"},
		"receiver to pointer":     {`type T int; func (T) M()`, `type T int; func (*T) M()`, "p.T.M method"},
		"field":                   {`type T struct{ A int }`, `type T struct{ A uint }`, "p.T.A field"},
		"field to embedded":       {`type T struct{ A int }`, `type T struct{ e }; type e struct{ A int }`, "p.T.A field"},
		"JSON name":               {"type T struct{ A int `json:\"a\"` }", "type T struct{ A int `json:\"b\"` }", "p.T.A json"},
		"constant":                {`const C uint8 = 1`, `const C uint16 = 1`, "p.C const"},
		"untyped constant":        {`const C = 1`, `const C int = 1`, "p.C const"},
		"constant to variable":    {`const C int = 1`, `var C int`, "p.C const"},
		"variable":                {`var V = map[string]int{}`, `var V = map[string]bool{}`, "p.V var"},
		"variable to function":    {`var F func()`, `func F()`, "p.F var"},
		"channel direction":       {`var V chan int`, `var V <-chan int`, "p.V var"},
		"underlying type":         {`type T string`, `type T int`, "p.T underlying"},
		"interface to struct":     {`type T interface{ m() }`, `type T struct{}`, "p.T underlying"},
		"interface gains":         {`type I interface{ A() }`, `type I interface{ A(); B() }`, "p.I implemented-by"},
		"interface is sealed":     {`type I interface{ A() }`, `type I interface{ A(); b() }`, "p.I implemented-by"},
		"not comparable":          {`type T struct{ A int }`, `type T struct{ A int; b []int }`, "p.T comparable"},
		"not comparable inside":   {`type T struct{}`, `import "bytes"; type T struct{ b bytes.Buffer }`, "p.T comparable"},
		"alias to own type":       {`type A int; type B = A`, `type A int; type B A`, "p.B type"},
		"member of a hidden type": {`type t int; func (t) M(); func F() t`, `type t int; func F() t`, "p.F._1.M method"},
		"moved and changed":       {`type T struct{ A int }`, q + `type T = q.T --- type T struct{ A bool }`, "p.T.A field"},

		"additions":           {`type T struct{ A int }`, `type T struct{ A, B int }; func (T) M(); func F()`, ""},
		"other spellings":     {`func F[T any](a byte, b any, c T) {}`, `type B = uint8; func F[U any](x B, y interface{}, z U) {}`, ""},
		"sealed gains":        {`type I interface{ a() }`, `type I interface{ a(); B() }`, ""},
		"interface is split":  {`type I interface{ A(); B() }`, `type J interface{ B() }; type I interface{ J; A() }`, ""},
		"receiver to value":   {`type T int; func (*T) M()`, `type T int; func (T) M()`, ""},
		"hidden type renamed": {`type t struct{ Next *t }; func F() t`, `type u struct{ Next *u }; func F() u`, ""},
		"moved":               {movable, q + `type T = q.U; var F = q.F --- ` + strings.ReplaceAll(movable, "T", "U"), ""},
		"moved to internal":   {movable, r + `type T = r.T; var F = r.F --- --- ` + movable, ""},
		"moved with parameters": {
			`type T[E any] struct{ A E }; func F(T[int])`, q + `type T[E any] = q.T[E]; func F(q.T[int]) --- type T[X any] struct{ A X }`, "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			after := moduleOf(t, c.after)
			current := after.goAPI()
			lost := slices.DeleteFunc(slices.Sorted(maps.Keys(moduleOf(t, c.before).goAPI())), func(line string) bool {
				return after.keeps(current, line)
			})
			if c.lost == "" && len(lost) > 0 || c.lost != "" && !slices.ContainsFunc(lost, removal{prefix: "go " + c.lost}.covers) {
				t.Errorf("lost %q, want %q", lost, c.lost)
			}
		})
	}
}
