// Package browser lets a Go test run tests of integration/ui against its own server.
package browser

import (
	"context"
	"flag"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

var enabled = flag.Bool("browser", false, "run the tests that need Chromium and the packages of integration/ui")

// Need skips a test unless the browser is set up.
func Need(t testing.TB) {
	t.Helper()
	if !*enabled {
		testenv.SkipUntilRelease(t, "make test-release PARTS=browser")
	}
}

// Run runs the test of a name in integration/ui/steps.test.mjs.
func Run(ctx context.Context, t testing.TB, s *server.Server, name string) {
	t.Helper()
	front := httptest.NewServer(s.Proxy())
	defer front.Close()
	defer front.CloseClientConnections() // event streams do not end by themselves
	cmd := exec.CommandContext(ctx, "node", "--test", "--test-reporter=tap", "--test-name-pattern=^"+name+"$", "steps.test.mjs")
	cmd.Dir = filepath.Join(testenv.Repository(t), "integration/ui")
	cmd.Env = append(os.Environ(), "UI_LAB_URL="+front.URL)
	// Node succeeds if no test has the name.
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), " - "+name+"\n") {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}
