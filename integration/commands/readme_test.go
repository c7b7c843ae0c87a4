package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/checkup"
	"kvnet/integration/server"
)

func TestTheFirstNetworkOfTheManualWorks(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile("../../docs/tasks/first-network.md")
	must(err)
	binary, err := server.Binary()
	must(err)
	ctx, l := harness.Context(t, 5*time.Minute), harness.Lab(t)
	n, err := l.AddNode(ctx, "w1")
	must(err)
	harness.StartServers(ctx, t, server.Config{Binary: binary, Dir: filepath.Join(l.Dir, "server"), Name: "n1", NS: n.NS, Host: "127.0.0.1",
		ManageBridges: true, SecurityGroups: server.Default})

	// The script has a /run of its own, with the lab's switch, and repeats what a person would.
	script := fmt.Sprintf(`mount -t tmpfs none /run
ln -s "$OVS_RUNDIR" /run/openvswitch
again() { for try in $(seq 30); do "$@" && return; sleep 1; done; false; }
kvnet() { GORACE=atexit_sleep_ms=0 again %q "$@"; }
ip() { again command ip "$@"; }
`, binary)
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		script += string(block[1])
	}
	cmd := n.NS.Command(ctx, "bash", "-euc", script)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "OVS_RUNDIR="+n.Dir)
	out, err := cmd.CombinedOutput()
	shown := regexp.MustCompile("=> dropped .*").Find(page)
	if err != nil || shown == nil {
		t.Fatalf("%v, and the page shows %q:\n%s", err, shown, out)
	}
	// The outside has no route to the VMs, so its replies prove the translation.
	for _, want := range []string{string(shown), "hello from web2", "bytes from 172.16.0.1:", "bytes from 172.16.0.170:"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if !checkup.Healthy(0).Match(out) {
		t.Error("kvnet check has findings")
	}
	t.Logf("%s", out)
}
