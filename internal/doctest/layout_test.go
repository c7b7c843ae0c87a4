package doctest

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryTaskHasAnExampleACheckAndItsLimits(t *testing.T) {
	pages, err := fs.Glob(repository, "docs/tasks/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("there are no tasks: %v", err)
	}
	for _, page := range pages {
		if !codeBlock.MatchString(read(t, page)) {
			t.Errorf("%s has no example", page)
		}
		for _, section := range []string{"check-it", "limits"} {
			if !slices.Contains(anchors(prose(t, page)), section) {
				t.Errorf("%s has no section #%s", page, section)
			}
		}
	}
}

func TestNoCellOfTheOperatorsManualIsAParagraph(t *testing.T) {
	const maxWords = 40
	eachReference(t, regexp.MustCompile(`(?m)^\|(.*)`), func(page, row string) {
		if strings.HasPrefix(page, "docs/develop/") || page == "CHANGELOG.md" {
			return
		}
		for cell := range strings.SplitSeq(row, "|") {
			// A generated cell is also the whole help text of its field.
			if words := len(strings.Fields(cell)); words > maxWords && !strings.HasPrefix(read(t, page), generatedNote) {
				t.Errorf("%s has a cell of %d words; split the row, or move the text below the table:%s", page, words, cell)
			}
		}
	})
}
