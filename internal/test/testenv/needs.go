// Package testenv is how tests deal with the machine: what they need of it, which of them need it to themselves,
// and how they wait for a state whatever its speed.
package testenv

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// modeVariable says what happens to a test that needs more than Go. Without it, the test runs if it can.
const modeVariable = "KVNET_TEST_MODE"

const (
	modeUnit = "unit" // it is skipped, even if it could run
	modeAll  = "all"  // it fails if it cannot run
)

// NeedRoot ends a test unless root runs it.
func NeedRoot(t testing.TB) {
	t.Helper()
	if os.Getenv(modeVariable) == modeUnit || os.Geteuid() != 0 {
		Missing(t, "root")
	}
}

// NeedPrograms ends a test unless the programs are installed. Name them to .ci/deps in the Makefile too.
func NeedPrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil || os.Getenv(modeVariable) == modeUnit {
			Missing(t, name)
		}
	}
}

// NeedSwitch ends a test unless it can start Open vSwitch in a network namespace.
func NeedSwitch(t testing.TB) {
	t.Helper()
	NeedRoot(t)
	NeedPrograms(t, "ovs-vswitchd", "ovs-ofctl", "ip")
}

// Missing ends a test that needs what this machine lacks.
func Missing(t testing.TB, what string) {
	t.Helper()
	if !maySkip(what) {
		t.Fatalf("this test needs %s", what)
	}
	t.Skipf("skipped: needs %s", what)
}

// MissingForPackage is Missing for all tests of the process, which it ends.
func MissingForPackage(what string) {
	if !maySkip(what) {
		fmt.Printf("these tests need %s\n", what)
		os.Exit(1)
	}
	fmt.Printf("skipped: needs %s\n", what)
	os.Exit(0)
}

var reported sync.Map

// maySkip also tells the terminal of the skip, because a plain go test hides all output of a package that passes.
func maySkip(what string) bool {
	if mode := os.Getenv(modeVariable); mode != "" {
		return mode != modeAll
	}
	if _, again := reported.LoadOrStore(what, true); again {
		return true
	}
	if terminal, err := os.OpenFile("/dev/tty", os.O_WRONLY, 0); err == nil {
		defer terminal.Close()
		fmt.Fprintf(terminal, "skip\t%s: the tests that need %s\n", strings.TrimSuffix(filepath.Base(os.Args[0]), ".test"), what)
	}
	return true
}

// DependOnSources keeps Go's test cache from reusing a result after a Go file below root has changed.
// The cache does not see what a child process, such as the go command, reads.
func DependOnSources(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "bin"):
			return fs.SkipDir
		case filepath.Ext(path) == ".go":
			_, err = os.Stat(path)
		}
		return err
	})
}

// Repository finds the root of the repository above the test's directory.
func Repository(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		if _, missing := os.Stat(dir + "/go.mod"); missing == nil {
			return dir
		}
	}
	t.Fatalf("no go.mod above the working directory: %v", err)
	return ""
}
