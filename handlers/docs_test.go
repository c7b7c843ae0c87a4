package handlers_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// source is all Go text below the root of the repository.
func source(t *testing.T, root string) string {
	var b strings.Builder
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		b.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestDocumentsNameWhatExists(t *testing.T) {
	const root = ".."
	code := source(t, root)
	functions := map[string]bool{}
	for _, m := range regexp.MustCompile(`func (?:\([^)]*\) )?(\w+)\(`).FindAllStringSubmatch(code, -1) {
		functions[m[1]] = true
	}
	const file = "docs/develop/port-map.md"
	for _, names := range []*regexp.Regexp{
		regexp.MustCompile("`(Test\\w+)`"),
		regexp.MustCompile("`(?:[a-zA-Z]+\\.|\\(\\*[a-zA-Z]+\\)\\.)([A-Za-z]+)`"),
	} {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		found := names.FindAllStringSubmatch(string(text), -1)
		if len(found) < 20 {
			t.Errorf("%s names %d functions", file, len(found))
		}
		for _, m := range found {
			if m[1] == "setRule" { // of ONOS
				continue
			}
			if !functions[m[1]] && !strings.Contains(code, "\t"+m[1]+" ") {
				t.Errorf("%s names %s, which is nowhere", file, m[0])
			}
		}
		paths := regexp.MustCompile("`((?:agent|cli|cmd|cluster|handlers|model|northbound|server|southbound|integration)/[\\w/.]+)`")
		for _, m := range paths.FindAllStringSubmatch(string(text), -1) {
			if _, err := os.Stat(filepath.Join(root, m[1])); err != nil {
				t.Errorf("%s names a path that is not there: %v", file, err)
			}
		}
	}
}

func TestTheArchitecturePageQuotesRealRulesAndCode(t *testing.T) {
	read := func(pattern string) (text string) {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			text += string(b)
		}
		return text
	}
	originals := read("testdata/rules/*.txt") + read("switching/port.go")
	quotes := regexp.MustCompile(`(?m)^(table=|a\.output).*\n`).FindAllString(read("../docs/develop/architecture.md"), -1)
	if len(quotes) == 0 {
		t.Error("the page quotes nothing")
	}
	for _, quote := range quotes {
		if !strings.Contains(originals, quote) {
			t.Errorf("no dump or handler has %s", quote)
		}
	}
}
