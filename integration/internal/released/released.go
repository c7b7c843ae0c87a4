// Package released gives tests the binaries of earlier releases.
package released

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// Binary returns the kvnet of a release, and makes the test a long one. The target releases of .ci/suites.mk must
// build it, because a test has no network to download its modules. Only the test of a skipped release needs another than Last.
func Binary(t testing.TB, version string) string {
	t.Helper()
	harness.Long(t)
	build := exec.CommandContext(t.Context(), filepath.Join(testenv.Repository(t), ".ci/earlier"), version)
	build.Stderr = t.Output()
	out, err := build.Output()
	if err != nil {
		t.Fatalf("build %s: %v", version, err)
	}
	return strings.TrimSpace(string(out))
}

// Last is Binary for the last release, unless KVNET_EARLIER_BINARY names another binary.
func Last(t testing.TB) string {
	t.Helper()
	if binary := server.EarlierBinary(); binary != "" {
		return binary
	}
	return Binary(t, "last")
}
