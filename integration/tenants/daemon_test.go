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
	s.T.Helper()
	path := filepath.Join(s.Lab.Dir, name)
	s.NoError(os.WriteFile(path, []byte(content), 0o600))
	return path
}

// startDaemon runs a program in a host until the test ends or kill is called. A test that fails
// shows its output.
func (s *site) startDaemon(h *host, name string, args ...string) (kill func()) {
	s.T.Helper()
	log, err := os.Create(filepath.Join(s.Lab.Dir, h.Name+".log"))
	s.NoError(err)
	defer log.Close()
	cmd := h.Command(context.Background(), name, args...)
	cmd.Stdout, cmd.Stderr = log, log
	s.NoError(netns.Spawn(cmd))
	kill = sync.OnceFunc(func() {
		// Spawn gave it a process group of its own, which includes its children.
		if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); err != nil {
			s.T.Errorf("kill %s in %s: %v", name, h.Name, err)
		}
		_ = cmd.Wait() // reports the signal
	})
	s.T.Cleanup(func() {
		kill()
		if out, err := os.ReadFile(log.Name()); err == nil && s.T.Failed() {
			s.T.Logf("output of %s in %s:\n%s", name, h.Name, out)
		}
	})
	return kill
}

// confine runs a command with the folders of $1 in the place of the machine's. A read-only /sys also tells network managers
// not to wait for udev. The shell stays the first process, so that its death ends those that change their user.
const confine = `
for dir in etc var/lib run; do mount -n --bind "$1/$dir" "/$dir"; done
for dir in / /sys; do mount -n -o remount,bind,ro $dir; done
shift
"$@" &
wait $!`

// startConfined is startDaemon for a program that configures its machine. It gets its own host name, processes, /run and
// /var/lib, an /etc with only the given files, and a read-only root. Its folders are under the returned one.
func (s *site) startConfined(h *host, etc map[string]string, command ...string) (root string) {
	s.T.Helper()
	root = filepath.Join(s.Lab.Dir, h.Name+".root")
	for _, dir := range []string{"etc", "var/lib", "run/systemd"} {
		s.NoError(os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	for name, content := range etc {
		path := filepath.Join(root, "etc", name)
		s.NoError(os.MkdirAll(filepath.Dir(path), 0o755))
		s.NoError(os.WriteFile(path, []byte(content), 0o755)) // some are scripts
	}
	s.Output(h, "chmod", "-R", "a+rX", root) // whatever the umask is
	s.startDaemon(h, "unshare", append([]string{"--mount", "--uts", "--ipc", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", confine, "confine", root}, command...)...)
	return root
}
