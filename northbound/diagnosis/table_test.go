package diagnosis

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"kvnet/northbound/api/lint"
)

var update = flag.Bool("update", false, "write the manual's list of checks")

func TestGeneratedListOfChecks(t *testing.T) {
	const (
		path  = "../../docs/reference/warnings.md"
		start = "<!-- The rest is written by `make generate`. -->\n"
	)
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want, _, _ := strings.Cut(string(page), start)
	want += start + "\n| Name | Severity | Meaning |\n|---|---|---|\n"
	for _, c := range slices.SortedFunc(slices.Values(Checks), func(a, b *lint.Check) int { return cmp.Compare(a.Name, b.Name) }) {
		if Checks.Named(c.Name) != c {
			t.Errorf("two checks are named %s", c.Name)
		}
		want += fmt.Sprintf("| `%s` | %s | %s |\n", c.Name, c.Severity, c.Summary)
	}
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is stale: run make generate", path)
	}
}
