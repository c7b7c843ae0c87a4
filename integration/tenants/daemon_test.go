package tenants

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"kvnet/integration/netns"
)

// writeFile writes a file into the lab's directory and returns its path.
func (s *site) writeFile(name, content string) string {
	s.t.Helper()
	path := filepath.Join(s.Lab.Dir, name)
	s.must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

// startDaemon runs a program in a host until the test ends or kill is called. A test that fails
// shows its output.
func (s *site) startDaemon(h *host, name string, args ...string) (kill func()) {
	s.t.Helper()
	log, err := os.Create(filepath.Join(s.Lab.Dir, h.name+".log"))
	s.must(err)
	defer log.Close()
	cmd := h.Command(context.Background(), name, args...)
	cmd.Stdout, cmd.Stderr = log, log
	s.must(netns.Spawn(cmd))
	kill = sync.OnceFunc(func() {
		// Spawn gave it a process group of its own, which includes its children.
		if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); err != nil {
			s.t.Errorf("kill %s in %s: %v", name, h.name, err)
		}
		_ = cmd.Wait() // reports the signal
	})
	s.t.Cleanup(func() {
		kill()
		if out, err := os.ReadFile(log.Name()); err == nil && s.t.Failed() {
			s.t.Logf("output of %s in %s:\n%s", name, h.name, out)
		}
	})
	return kill
}
