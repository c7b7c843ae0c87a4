// Package routing runs Debian's FRR and BIRD in a network namespace, for tests of BGP. They write no file of the
// machine, and end with the test.
package routing

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
)

// zebraLine gives the default VRF a VNI. All other lines of a configuration are bgpd's.
var zebraLine = regexp.MustCompile(`(?m)^vni .*\n`)

// StartFRR runs FRR with a configuration. restart kills bgpd and starts it again.
func StartFRR(t testing.TB, ns *netns.NS, config string) (restart func()) {
	t.Helper()
	_, restart = startFRR(t, ns, config)
	return restart
}

func startFRR(t testing.TB, ns *netns.NS, config string) (h host, restart func()) {
	t.Helper()
	dir, err := filepath.Abs("../../bin/frr") // of make deps
	if err != nil {
		t.Fatal(err)
	}
	daemon := func(name string, args ...string) []string {
		testenv.NeedPrograms(t, "mount", filepath.Join(dir, name))
		return append([]string{filepath.Join(dir, name), "--vty_port=0", "--log=stdout"}, args...)
	}
	h = newHost(t, ns, map[string]string{"mgmtd.conf": zebraLine.FindString(config), "bgpd.conf": zebraLine.ReplaceAllString(config, "")})
	h.start(daemon("mgmtd")...)
	h.waitForSocket("frr/mgmtd_be.sock")
	h.start(daemon("zebra", "--v6-rr-semantics")...) // or it updates an IPv6 route by deleting and adding it
	h.waitForSocket("frr/zserv.api")
	command := daemon("bgpd")
	kill := h.start(command...)
	return h, func() {
		kill()
		kill = h.start(command...)
	}
}

// StartBIRD runs BIRD with a configuration. restart kills it, and starts it again for a graceful recovery.
func StartBIRD(t testing.TB, ns *netns.NS, config string) (restart func()) {
	t.Helper()
	testenv.NeedPrograms(t, "mount", "bird")
	h := newHost(t, ns, map[string]string{"bird.conf": "log stderr all;\n" + config})
	command := []string{"bird", "-f", "-c", "/run/bird.conf", "-s", "/run/bird.ctl"}
	kill := h.start(command...)
	return func() {
		kill()
		kill = h.start(append(command, "-R")...)
	}
}

// host is a namespace, and the directory that its daemons see as /run.
type host struct {
	t   testing.TB
	ns  *netns.NS
	dir string
}

func newHost(t testing.TB, ns *netns.NS, files map[string]string) host {
	t.Helper()
	h := host{t, ns, t.TempDir()}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(h.dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

// waitForSocket spares the next daemon the seconds after which it would retry.
func (h host) waitForSocket(name string) {
	h.t.Helper()
	testenv.Eventually(h.t, name+" exists", func() error {
		_, err := os.Stat(filepath.Join(h.dir, name))
		return err
	})
}

// confine stays the first process of its namespace, because FRR changes its user, and so would outlive a test that dies.
const confine = `
mount -n --bind "$1" /run
mkdir -p /run/frr
chmod a+rwX /run /run/frr /run/*.conf
for dir in /var/tmp/frr /var/lib/frr; do mount -n -t tmpfs -o X-mount.mkdir tmpfs $dir; done
[ ! -d /etc/frr ] || mount -n --bind /run /etc/frr
shift
"$@" &
wait $!`

// start runs a daemon until the test ends or kill is called. A test that fails shows its output.
func (h host) start(command ...string) (kill func()) {
	h.t.Helper()
	unshare := []string{"--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", confine, "confine", h.dir}
	cmd := h.ns.Command(context.Background(), "unshare", append(unshare, command...)...)
	var output strings.Builder // behind a pipe, so Wait also waits for the daemon
	cmd.Stdout = &output
	cmd.Stderr = &output
	if err := netns.Spawn(cmd); err != nil {
		h.t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); err != nil {
			h.t.Errorf("kill %s: %v", command[0], err)
		}
		_ = cmd.Wait() // reports the signal
	})
	h.t.Cleanup(func() {
		kill()
		if h.t.Failed() {
			h.t.Logf("output of %s:\n%s", command[0], output.String())
		}
	})
	return kill
}
