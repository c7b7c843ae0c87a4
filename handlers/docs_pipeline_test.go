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

// tablesOf returns the tables that a file of southbound/flow numbers, by name.
func tablesOf(t *testing.T, file string) map[string]uint8 {
	t.Helper()
	tables := map[string]uint8{}
	for _, m := range regexp.MustCompile(`(?m)^(?:\t|const )(Table\w+)\s+uint8 = (\d+)`).FindAllStringSubmatch(readFile(t, "../southbound/flow/"+file), -1) {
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

func TestThePipelinePagesNameEachTable(t *testing.T) {
	text := readFile(t, "../docs/develop/pipeline.md") + readFile(t, "../docs/develop/pipeline-worker.md") + readFile(t, "../docs/develop/pipeline-gateway.md")
	tables := tablesOf(t, "stages.go")
	for name, n := range tablesOf(t, "pipeline.go") {
		if regexp.MustCompile(`^TableGw`).MatchString(name) { // the others are those of ONOS's workers
			tables[name] = n
		}
	}
	for name, n := range tables {
		if !regexp.MustCompile(fmt.Sprintf(" %d `%s`", n, name)).MatchString(text) {
			t.Errorf("no page names table %s, number %d", name, n)
		}
	}
	for _, m := range regexp.MustCompile("`(Table[A-Z]\\w+)`").FindAllStringSubmatch(text, -1) {
		if _, ok := tables[m[1]]; !ok {
			t.Errorf("a page names %s, which is no table", m[1])
		}
	}
}
