package compat

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// surface is a set of things that programs rely on. Each is one line, whose first word
// is its category.
type surface map[string]bool

func (s surface) add(words ...string) { s[strings.Join(words, " ")] = true }

// sourceSurface returns the Go names, metrics and CRD fields of the source tree at root.
func sourceSurface(t *testing.T, root string) surface {
	m := parseModule(t, root)
	s := crdFields(t, root)
	maps.Copy(s, m.exportedNames())
	maps.Copy(s, m.declaredMetrics())
	return s
}

func TestReleasedNamesRemain(t *testing.T) {
	t.Parallel()
	current := sourceSurface(t, "../..")
	for _, r := range releases(t) {
		requireSurface(t, r, current, "go", "metric", "crd")
	}
}

func TestReleasedCommandsRemain(t *testing.T) {
	t.Parallel()
	current := commands(t, currentBinary(t))
	for _, r := range releases(t) {
		requireSurface(t, r, current, "command")
	}
}

func requireSurface(t *testing.T, r release, current surface, categories ...string) {
	t.Helper()
	report(t, compareSurface(t, r, current, categories...))
}

// compareSurface lists what r had in the given categories and current lacks, and the
// entries of removed.txt that exist after all.
func compareSurface(t *testing.T, r release, current surface, categories ...string) (problems []string) {
	removed := readLines(t, "removed.txt")
	for _, entry := range removed {
		if current[entry] {
			problems = append(problems, "exists, but is listed in removed.txt: "+entry)
		}
	}
	for _, line := range readLines(t, r.file("surface.txt")) {
		category, _, _ := strings.Cut(line, " ")
		covers := func(entry string) bool {
			return strings.HasPrefix(line+" ", entry+" ") || strings.HasPrefix(line, entry+".")
		}
		if slices.Contains(categories, category) && !current[line] && !slices.ContainsFunc(removed, covers) {
			problems = append(problems, "gone since "+r.String()+": "+line)
			removed = append(removed, line) // its members need no lines of their own
		}
	}
	return problems
}
