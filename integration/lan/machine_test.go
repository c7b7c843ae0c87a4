package lan

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// machine is a network namespace with its own /etc, /run, /tmp and /var.
type machine struct {
	*netns.NS
	name string
	root string
	// usr, if set, is a directory that confined programs see on top of /usr.
	usr string
}

func addMachine(t *testing.T, l *lab.Lab, name string) *machine {
	t.Helper()
	ns, err := l.AddNamespace(t.Context(), name)
	must(t, err)
	return machineIn(t, l, ns, name)
}

func machineIn(t *testing.T, l *lab.Lab, ns *netns.NS, name string) *machine {
	t.Helper()
	m := &machine{NS: ns, name: name, root: filepath.Join(l.Dir, name+".root")}
	m.mkdir(t, "etc", "run", "tmp", "var")
	must(t, os.Symlink("/run", filepath.Join(m.root, "var/run")))
	m.write(t, "etc/passwd", "root:x:0:0::/tmp:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n")
	m.write(t, "etc/group", "root:x:0:\nusers:x:100:\nnogroup:x:65534:\n")
	m.write(t, "etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: dns\n")
	// A namespace inherits these from the host.
	m.sysctl(t, "ipv4/ip_forward=0", "ipv4/conf/all/rp_filter=0", "ipv4/conf/default/rp_filter=0")
	m.sysctl(t, "ipv6/conf/default/accept_dad=0")
	return m
}

func (m *machine) mkdir(t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		path := filepath.Join(m.root, dir)
		must(t, os.MkdirAll(path, 0o755))
		must(t, os.Chmod(path, 0o755)) // whatever the umask is
	}
}

func (m *machine) write(t *testing.T, name, content string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(m.root, name), []byte(content), 0o644))
}

// sysctl applies settings of the form path=value below /proc/sys/net.
func (m *machine) sysctl(t *testing.T, settings ...string) {
	t.Helper()
	for _, setting := range settings {
		path, value, _ := strings.Cut(setting, "=")
		must(t, m.Do(func() error { return os.WriteFile("/proc/sys/net/"+path, []byte(value), 0) }))
	}
}

// ipf runs commands of ip(8), one on each line.
func (m *machine) ipf(t *testing.T, format string, args ...any) {
	t.Helper()
	must(t, m.Batch(context.Background(), fmt.Sprintf(format, args...)+"\n"))
}

// command keeps the host's environment, such as its proxy, from a program.
func (m *machine) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := m.Command(ctx, args[0], args[1:]...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	return cmd
}

// The shell stays the first process, so that its death also ends those that change their user.
const confine = `
cd "$1"
echo "$2" >/proc/sys/kernel/hostname
[ -z "$3" ] || mount -n -t overlay -o "ro,lowerdir=$3:/usr" usr /usr
for dir in etc run tmp var; do mount -n --no-canonicalize --bind $dir /$dir; done
mount -n -o remount,bind,ro /
cd /tmp
shift 3
"$@" &
wait $!`

// confined returns a command line that has the machine's directories and host name, its own processes and a read-only root.
func (m *machine) confined(args ...string) []string {
	return append([]string{
		"unshare", "--mount", "--uts", "--ipc", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", confine, "confine", m.root, m.name, m.usr,
	}, args...)
}

// run returns the standard output of a program.
func (m *machine) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := m.command(ctx, args...)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err := netns.Spawn(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return "", fmt.Errorf("in %s: %w: %q", m.name, err, tail(stdout.String()+stderr.String()))
	}
	return strings.TrimSpace(stdout.String()), nil
}

func tail(output string) string { return output[max(0, len(output)-1500):] }

func (m *machine) runConfined(args ...string) (string, error) { return m.run(m.confined(args...)...) }

// start runs a confined daemon until the test ends or kill is called.
func (m *machine) start(t *testing.T, args ...string) (kill func()) {
	t.Helper()
	return startDaemon(t, args[0]+" in "+m.Name, m.command(context.Background(), m.confined(args...)...))
}

// startDaemon shows the end of a daemon's output if the test fails.
func startDaemon(t *testing.T, name string, cmd *exec.Cmd) (kill func()) {
	t.Helper()
	var log bytes.Buffer
	cmd.Stdout = &log
	cmd.Stderr = &log
	cmd.WaitDelay = harness.Timeout
	must(t, netns.Spawn(cmd))
	kill = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have ended
		_ = cmd.Wait()                                      // reports the signal
	})
	t.Cleanup(func() {
		kill()
		if strings.Contains(log.String(), "DATA RACE") {
			t.Errorf("output of %s:\n%s", name, &log)
		} else if t.Failed() {
			t.Logf("end of the output of %s:\n%s", name, tail(log.String()))
		}
	})
	return kill
}

func (m *machine) startDnsmasq(t *testing.T, config ...string) {
	t.Helper()
	m.write(t, "etc/dnsmasq.conf", strings.Join(config, "\n")+"\n")
	m.start(t, "dnsmasq", "--keep-in-foreground", "--log-facility=-", "--user=root", "--no-resolv", "--no-hosts", "--no-ping", "--dhcp-leasefile=/run/leases")
}
