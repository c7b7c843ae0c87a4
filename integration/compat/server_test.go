package compat

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"kvnet/integration/server"
	"kvnet/internal/pause"
)

// timeout bounds every wait. Only a failing test takes that long.
const timeout = time.Minute

func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// eventually repeats f until it finds no problems or time is up, and returns the last ones.
func eventually(t *testing.T, f func() []string) []string {
	for ctx := bounded(t); ; {
		if problems := f(); len(problems) == 0 || !pause.For(ctx, 100*time.Millisecond) {
			return problems
		}
	}
}

func currentBinary(t *testing.T) string {
	t.Helper()
	binary, err := server.Binary()
	check(t, err)
	return binary
}

func run(t *testing.T, binary string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(bounded(t), binary, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", binary, args, err, out)
	}
	return string(out)
}

// restore returns a server, not yet started, whose binary has restored the backup of r.
func restore(t *testing.T, binary string, r release) *server.Server {
	t.Helper()
	s, err := server.New(server.Config{Binary: binary, Dir: t.TempDir(), Name: "kvnet", SecurityGroups: server.Default})
	check(t, err)
	file := filepath.Join(s.Dir, "backup")
	check(t, os.WriteFile(file, readCompressed(t, r.file("backup.gz")), 0o600))
	run(t, binary, "cluster", "restore", file, "--data-dir", s.DataDir(), "--name", s.Name)
	return s
}

// start runs s until the test ends, and waits until it leads.
func start(t *testing.T, s *server.Server) {
	t.Helper()
	t.Cleanup(func() { check(t, errors.Join(s.Stop(), s.CheckLog())) })
	check(t, s.Start(bounded(t)))
	for ctx := bounded(t); ; pause.For(ctx, 20*time.Millisecond) {
		leading, ok, err := s.Metric(ctx, "kvnet_leading")
		check(t, err)
		if !ok {
			t.Fatal("the metric kvnet_leading is gone")
		}
		if leading == 1 {
			return
		}
	}
}
