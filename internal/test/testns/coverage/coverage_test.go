// Package coverage checks that every test that needs testns uses it. It does not enter a namespace
// itself, because the go command may have to download modules.
package coverage

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/test/testenv"
)

func TestEveryTestThatCanStartAServerIsConfined(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-test", "-f",
		`{{if eq .Name "main"}}{{.ImportPath}}|{{join .Deps " "}}{{end}}`, "./...")
	list.Dir = "../../../.."
	if err := testenv.DependOnSources(list.Dir); err != nil {
		t.Fatal(err)
	}
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	servers := []string{"kvnet/integration/server", "kvnet/server", "kvnet/northbound/kubernetes"}
	found := 0
	for line := range strings.Lines(string(out)) {
		program, imports, _ := strings.Cut(line, "|")
		deps := strings.Fields(imports)
		isTest := strings.HasSuffix(program, ".test") || strings.HasPrefix(program, "kvnet/integration/")
		if !isTest || !slices.ContainsFunc(servers, func(s string) bool { return slices.Contains(deps, s) }) {
			continue
		}
		found++
		if !slices.Contains(deps, "kvnet/internal/test/testns") {
			t.Errorf("%s can start a server and does not call testns.Enter", program)
		}
	}
	if found == 0 {
		t.Errorf("no test imports any of %v", servers)
	}
}
