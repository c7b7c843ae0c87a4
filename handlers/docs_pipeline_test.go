package handlers_test

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const pipelinePage = "../docs/pipeline.md"

// tablesOf returns the tables that a file of southbound/flow numbers, by name.
func tablesOf(t *testing.T, file string) map[string]uint8 {
	t.Helper()
	tables := map[string]uint8{}
	for _, m := range regexp.MustCompile(`(?m)^\t(Table\w+)\s+uint8 = (\d+)`).FindAllStringSubmatch(readFile(t, "../southbound/flow/"+file), -1) {
		n, err := strconv.ParseUint(m[2], 10, 8)
		if err != nil {
			t.Fatal(err)
		}
		tables[m[1]] = uint8(n)
	}
	if len(tables) < 10 {
		t.Fatalf("%d tables found in %s", len(tables), file)
	}
	return tables
}

func TestThePipelinePageHasARowForEachTable(t *testing.T) {
	text := readFile(t, pipelinePage)
	tables := tablesOf(t, "stages.go")
	for name, n := range tablesOf(t, "pipeline.go") {
		if regexp.MustCompile(`^TableGw`).MatchString(name) { // the others are those of ONOS's workers
			tables[name] = n
		}
	}
	for name, n := range tables {
		if !regexp.MustCompile(fmt.Sprintf("(?m)^\\| %d `%s` \\|", n, name)).MatchString(text) {
			t.Errorf("the page has no row for %s, table %d", name, n)
		}
	}
	for _, m := range regexp.MustCompile("`(Table[A-Z]\\w+)`").FindAllStringSubmatch(text, -1) {
		if _, ok := tables[m[1]]; !ok {
			t.Errorf("the page names %s, which is no table", m[1])
		}
	}
}

func TestThePipelinePageRefersToWhatExists(t *testing.T) {
	text, deviations := readFile(t, pipelinePage), readFile(t, "../docs/deviations.md")
	rows := regexp.MustCompile(`row ([A-Z]-\w+)`).FindAllStringSubmatch(text, -1)
	if len(rows) == 0 {
		t.Error("the page names no rows")
	}
	for _, m := range rows {
		if !regexp.MustCompile(`(?m)^(\| ` + m[1] + ` \||Rows? ` + m[1] + ` )`).MatchString(deviations) {
			t.Errorf("the page names row %s, which is not in docs/deviations.md", m[1])
		}
	}
	for _, m := range regexp.MustCompile("`((?:docs|handlers|model|southbound)/[\\w/.]+)`").FindAllStringSubmatch(text, -1) {
		if _, err := os.Stat("../" + m[1]); err != nil {
			t.Errorf("the page names a path that is not there: %v", err)
		}
	}
}
