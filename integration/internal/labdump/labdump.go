// Package labdump saves the logs and rules of a lab whose test has failed. A seed replays only a lab's inputs, so the
// failure may not come back.
package labdump

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"kvnet/internal/test/testenv"
)

// directory is relative to the repository. integration/kernel/run shares it with its machine.
const directory = "bin/failed-labs"

// saved has the directories that this process has filled.
var saved sync.Map

// SaveIfFailed calls Save if the test has failed.
func SaveIfFailed(t testing.TB, labDir string) {
	t.Helper()
	if t.Failed() {
		Save(t, labDir)
	}
}

// Save copies the logs and databases below a lab's directory, and dumps its bridges. Only a test's first call for a
// lab does so. Call it before anything is cleaned up.
func Save(t testing.TB, labDir string) {
	t.Helper()
	suite := strings.TrimSuffix(filepath.Base(os.Args[0]), ".test")
	to := filepath.Join(testenv.Repository(t), directory, suite, unusual.ReplaceAllString(t.Name(), "_"), filepath.Base(labDir))
	if _, again := saved.LoadOrStore(to, true); again {
		return
	}
	t.Logf("the lab's logs and rules are in %s", to)
	if err := save(labDir, to); err != nil {
		t.Logf("some are missing: %v", err)
	}
}

// unusual matches the characters of a test's name that a shell or an archive could mistake.
var unusual = regexp.MustCompile(`[^\w/-]+`)

func save(from, to string) error {
	var errs []error
	err := fs.WalkDir(os.DirFS(from), ".", func(name string, _ fs.DirEntry, err error) error {
		var content []byte
		switch {
		case err != nil:
		case filepath.Ext(name) == ".log" || filepath.Base(name) == "conf.db":
			content, err = os.ReadFile(filepath.Join(from, name))
		case filepath.Ext(name) == ".mgmt":
			content, err = dumpBridge(filepath.Join(from, name))
			name = strings.TrimSuffix(name, ".mgmt") + ".rules"
		}
		errs = append(errs, err)
		if len(content) == 0 {
			return nil
		}
		file := filepath.Join(to, name)
		return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, content, 0o644))
	})
	return errors.Join(append(errs, err)...)
}

func dumpBridge(socket string) (text []byte, err error) {
	for _, command := range []string{"dump-ports-desc", "dump-flows", "dump-groups", "dump-meters", "meter-stats"} {
		// The timeout is for a switch that the test has paused.
		out, err := exec.Command("ovs-ofctl", "--timeout=5", "-O", "OpenFlow13,OpenFlow15", command, "unix:"+socket).CombinedOutput()
		text = append(text, out...)
		if err != nil {
			return text, fmt.Errorf("%s of %s: %w", command, socket, err)
		}
	}
	return text, nil
}
