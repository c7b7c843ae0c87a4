package compat

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// openPackages are those that other programs need, and so may gain exported names.
var openPackages = []string{"model", "northbound/api", "northbound/client"}

// goNames returns the exported declarations, fields and methods among the lines of a surface.
func goNames(lines []string) map[string]bool {
	names := map[string]bool{}
	for _, line := range lines {
		// A promoted field is another type's declaration.
		if words := strings.Fields(line); words[0] == "go" && words[2] != "promoted-field" {
			names[words[1]] = true
		}
	}
	return names
}

// unexplainedNames lists the exported names that neither a release had nor an entry of added.txt explains, and the
// entries that explain nothing.
func unexplainedNames(current surface, released, entries []string) (problems []string) {
	old := goNames(released)
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(goNames(slices.Collect(maps.Keys(current))))), func(name string) bool {
		pkg, _, _ := strings.Cut(name, ".")
		return old[name] || slices.Contains(openPackages, pkg)
	})
	remove := func(name string) {
		added = slices.DeleteFunc(added, func(other string) bool { return other == name || strings.HasPrefix(other, name+".") })
	}
	for _, entry := range entries {
		name, reason, _ := strings.Cut(entry, ":")
		switch {
		case strings.TrimSpace(reason) == "":
			problems = append(problems, "added.txt gives no reason for "+name)
		case !slices.Contains(added, name):
			problems = append(problems, "listed in added.txt, but not a new exported name: "+name)
			continue
		}
		remove(name)
	}
	for len(added) > 0 {
		problems = append(problems, "new exported name; hide it, or give the reason in integration/compat/added.txt: "+added[0])
		remove(added[0])
	}
	return problems
}

func TestUnexplainedNames(t *testing.T) {
	released := []string{"go handlers.Site type kvnet/handlers.Site", "go handlers.Site.MAC field string"}
	for name, c := range map[string]struct{ line, entry, want string }{
		"a function":           {line: "go handlers.New func func()", want: "handlers.New"},
		"a field":              {line: "go handlers.Site.IP field string", want: "handlers.Site.IP"},
		"a package of model":   {line: "go model/state.New func func()", want: "model/state.New"},
		"an open package":      {line: "go northbound/api.New func func()"},
		"a new fact":           {line: "go handlers.Site comparable"},
		"a metric":             {line: "metric kvnet_new gauge"},
		"a reason":             {line: "go handlers.New func func()", entry: "handlers.New: the server needs it"},
		"no reason":            {line: "go handlers.New func func()", entry: "handlers.New", want: "no reason for handlers.New"},
		"an entry for the old": {line: "go handlers.Site.MAC field string", entry: "handlers.Site: why not", want: "not a new exported name: handlers.Site"},
	} {
		current := surface{c.line: true}
		for _, line := range released {
			current.add(line)
		}
		got := unexplainedNames(current, released, slices.DeleteFunc([]string{c.entry}, func(e string) bool { return e == "" }))
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.HasSuffix(got[0], c.want)) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
