package doctest

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryTaskHasAnExampleAndACheck(t *testing.T) {
	pages, err := fs.Glob(repository, "docs/tasks/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("there are no tasks: %v", err)
	}
	for _, page := range pages {
		if !codeBlock.MatchString(read(t, page)) {
			t.Errorf("%s has no example", page)
		}
		if !slices.Contains(anchors(prose(t, page)), "check-it") {
			t.Errorf("%s has no section #check-it", page)
		}
	}
}

func TestTheLimitsAreOnOnePage(t *testing.T) {
	const limits = "docs/reference/limits.md"
	eachReference(t, regexp.MustCompile(`(?m)^#+ (Limits)$`), func(page, _ string) {
		forUsers := strings.HasPrefix(page, "docs/") && !strings.HasPrefix(page, "docs/develop/")
		if forUsers && page != limits {
			t.Errorf("%s has a section Limits; move it to %s, and link to that", page, limits)
		}
	})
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
