package doctest

import (
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
)

// movedPages are the former paths, below docs, that messages of released versions name. Each has the place where
// the page is now, and the sections that those messages name.
var movedPages = map[string]struct {
	part     string
	sections []string
}{
	"agent.md":            {part: "reference"},
	"bandwidth.md":        {"reference", []string{"Refused meters"}},
	"cluster.md":          {"reference", []string{"Switch ownership"}},
	"files.md":            {part: "reference"},
	"install.md":          {part: "tasks"},
	"kubernetes.md":       {part: "tasks"},
	"moving-from-onos.md": {part: "tasks"},
	"node-egress.md":      {part: "reference"},
	"server.md":           {part: "reference"},
	"teams.md":            {"reference", []string{"VMs on the pod network too"}},
	"troubleshooting.md":  {"reference", []string{"Unsupported hosts"}},
	"uplinks.md":          {"reference", []string{"One interface"}},
}

// TestLinksResolve checks that the links of these pages lead somewhere.
func TestPathsInReleasedMessagesLeadToTheirPages(t *testing.T) {
	for name, moved := range movedPages {
		text, target := read(t, path.Join("docs", name)), path.Join(moved.part, name)
		if !strings.Contains(text, "]("+target+")") {
			t.Errorf("docs/%s does not link to %s", name, target)
		}
		for _, section := range moved.sections {
			if !strings.Contains(text, "["+section+"](") {
				t.Errorf("docs/%s does not link to the section %q", name, section)
			}
		}
	}
}

func TestEveryPageIsInAPartOfTheManual(t *testing.T) {
	pages, err := fs.Glob(repository, "docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		name := path.Base(page)
		if _, moved := movedPages[name]; !moved && !slices.Contains([]string{"README.md", "concepts.md"}, name) {
			t.Errorf("%s belongs in tasks, reference or develop", page)
		}
	}
}
