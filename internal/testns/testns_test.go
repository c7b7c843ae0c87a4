package testns

import (
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestMain(m *testing.M) { Main(m) }

func TestOnlyLoopbackIsUp(t *testing.T) {
	current, err := os.Readlink("/proc/self/ns/net")
	if outer := os.Getenv(outerVariable); err != nil || outer == "" || current == outer {
		t.Fatalf("running in %q, started in %q: %v", current, outer, err)
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	var up []string
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 {
			up = append(up, i.Name)
		}
	}
	if !slices.Equal(up, []string{"lo"}) {
		t.Errorf("interfaces %v are up, want only lo", up)
	}
}

func TestEveryTestThatCanStartAServerIsConfined(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-test", "-f",
		`{{if eq .Name "main"}}{{.ImportPath}}|{{join .Deps " "}}{{end}}`, "kvnet/...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	servers := []string{"kvnet/integration/server", "kvnet/internal/server", "kvnet/northbound/kubernetes"}
	found := 0
	for line := range strings.Lines(string(out)) {
		program, imports, _ := strings.Cut(line, "|")
		deps := strings.Fields(imports)
		isTest := strings.HasSuffix(program, ".test") || strings.HasPrefix(program, "kvnet/integration/")
		if !isTest || !slices.ContainsFunc(servers, func(s string) bool { return slices.Contains(deps, s) }) {
			continue
		}
		found++
		if !slices.Contains(deps, "kvnet/internal/testns") {
			t.Errorf("%s can start a server and does not call testns.Enter", program)
		}
	}
	if found == 0 {
		t.Errorf("no test imports any of %v", servers)
	}
}
