package doctest

import (
	"io/fs"
	"path"
	"slices"
	"testing"
)

func TestEveryPageIsInAPartOfTheManual(t *testing.T) {
	pages, err := fs.Glob(repository, "docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if !slices.Contains([]string{"README.md", "concepts.md"}, path.Base(page)) {
			t.Errorf("%s belongs in tasks, reference or develop", page)
		}
	}
}
