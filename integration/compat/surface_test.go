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

func (s surface) has(line string) bool { return s[line] }

// sourceSurface returns the metrics, CRD fields and chart values of the source tree at root.
func sourceSurface(t *testing.T, root string) surface {
	s := crdFields(t, root)
	maps.Copy(s, chartValues(t, root))
	maps.Copy(s, declaredMetrics(t, root))
	return s
}

func TestReleasedNamesRemain(t *testing.T) {
	t.Parallel()
	current := sourceSurface(t, "../..")
	for _, r := range releases(t) {
		requireSurface(t, r, current, "metric", "crd", "chart")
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
	report(t, compareSurface(t, r, current.has, categories...))
}

// compareSurface lists what r had in the given categories and is not kept, and the entries
// of removed.txt that name r as their last release and excuse nothing in it.
func compareSurface(t *testing.T, r release, kept func(line string) bool, categories ...string) (problems []string) {
	otherCategory := func(line string) bool {
		category, _, _ := strings.Cut(line, " ")
		return !slices.Contains(categories, category)
	}
	lost := slices.DeleteFunc(r.surface(t), func(line string) bool { return otherCategory(line) || kept(line) })
	excused := removals(t, r)
	for _, entry := range excused {
		if entry.last == r.String() && !otherCategory(entry.prefix) && !slices.ContainsFunc(lost, entry.covers) {
			problems = append(problems, "listed in removed.txt, but not lost since "+r.String()+": "+entry.prefix)
		}
	}
	for _, line := range lost {
		if !slices.ContainsFunc(excused, func(entry removal) bool { return entry.covers(line) }) {
			problems = append(problems, "gone or changed since "+r.String()+": "+line)
			// What follows from this needs no lines of its own.
			owner, _, _ := strings.Cut(line, " type ")
			excused = append(excused, removal{prefix: owner})
		}
	}
	return problems
}

// removal is an entry of removed.txt.
type removal struct {
	// last is the newest release to which it applies.
	last   string
	prefix string
}

// covers reports whether a line of a surface is about the entry or one of its members.
func (r removal) covers(line string) bool {
	return strings.HasPrefix(line+" ", r.prefix+" ") || strings.HasPrefix(line, r.prefix+".")
}

// removals returns the entries of removed.txt that apply to r.
func removals(t *testing.T, r release) (entries []removal) {
	all := releases(t)
	for _, line := range readLines(t, "removed.txt") {
		last, prefix, _ := strings.Cut(line, " ")
		i := slices.IndexFunc(all, func(r release) bool { return r.String() == last })
		if i < 0 {
			t.Fatalf("removed.txt: %q does not start with a version of releases.txt", line)
		}
		if slices.Contains(all[:i+1], r) {
			entries = append(entries, removal{last, prefix})
		}
	}
	return entries
}
