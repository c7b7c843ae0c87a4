package testcluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
)

// commandLimit bounds one script. A rollout on a busy machine takes longest.
var commandLimit = 10 * time.Minute

// Shell runs bash scripts somewhere in a cluster, in the root of the repository. A script stops
// at its first failing command.
type Shell struct {
	root   string   // of the repository
	dir    string   // RUN of the cluster script
	prefix []string // arguments of the cluster script that select the place
	// families is FAMILIES of the cluster script.
	families string
}

// Run returns a script's trimmed output, and fails the test if the script fails.
func (s Shell) Run(t testing.TB, script string) string {
	t.Helper()
	out, err := s.Try(script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Try returns a script's trimmed output. The error includes its standard error.
func (s Shell) Try(script string) (string, error) { return s.Feed("", script) }

// Feed is Try with standard input.
func (s Shell) Feed(input, script string) (string, error) {
	out, err := s.script(input, slices.Concat(s.prefix, []string{"bash", "-euo", "pipefail", "-c", script})...)
	if err != nil {
		return out, fmt.Errorf("%s: %w", script, err)
	}
	return out, nil
}

// Apply applies Kubernetes manifests.
func (s Shell) Apply(t testing.TB, manifests string) {
	t.Helper()
	if _, err := s.Feed(manifests, "kubectl apply -f -"); err != nil {
		t.Fatal(err)
	}
}

// JSON decodes a script's output into to.
func (s Shell) JSON(t testing.TB, script string, to any) {
	t.Helper()
	if err := json.Unmarshal([]byte(s.Run(t, script)), to); err != nil {
		t.Fatalf("decode the output of %s: %v", script, err)
	}
}

// script runs the cluster script. It does not use the test's context, because cleanups call it too.
func (s Shell) script(input string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, s.root+"/integration/kubernetes/cluster", args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = s.root, strings.NewReader(input), &stdout, &stderr
	cmd.Env = append(os.Environ(), "RUN="+s.dir, "FAMILIES="+s.families, fmt.Sprint("OWNER=", os.Getpid()))
	cmd.WaitDelay = time.Minute
	err := cmd.Run()
	out := strings.TrimSpace(stdout.String())
	if err != nil {
		return out, fmt.Errorf("%w\n%s\n%s", err, out, &stderr)
	}
	return out, nil
}

// Limit is how long a test waits for a state on a busy machine. It is longer with emulated nodes.
var Limit = 3 * time.Minute

// Eventually repeats check until it returns nil, and fails the test after Limit.
func Eventually(t testing.TB, what string, check func() error) {
	t.Helper()
	harness.Eventually(t, Limit, what, check)
}

// Until repeats a script until it succeeds and its output contains all of want, and returns that output.
func (s Shell) Until(t testing.TB, script string, want ...string) (out string) {
	t.Helper()
	Eventually(t, script, func() (err error) {
		if out, err = s.Try(script); err != nil {
			return err
		}
		for _, w := range want {
			if !strings.Contains(out, w) {
				return fmt.Errorf("no %q in:\n%s", w, out)
			}
		}
		return nil
	})
	return out
}
