package install

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
)

var enabled = flag.Bool("install", false, "run the tests, which need the packages in bin/")

// run runs a script on a machine that has Open vSwitch and no kvnet, and returns its output.
func run(t *testing.T, script string) string {
	t.Helper()
	if !*enabled {
		testenv.SkipUntilRelease(t, "make test-release PARTS=packages")
	}
	ctx := harness.Context(t, 20*time.Minute)
	ns, err := harness.Lab(t).AddNamespace(ctx, "w1")
	if err != nil {
		t.Fatal(err)
	}
	repository, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	// The PID namespace ends the daemons with the script.
	cmd := ns.Command(ctx, "unshare", "--mount", "--pid", "--kill-child", "--mount-proc", "bash", "-euxc", "source machine.sh\n"+script)
	cmd.Env = []string{"REPOSITORY=" + repository, "PACKAGE=" + repository + "/bin/kvnet-" + runtime.GOARCH, "SCRATCH=" + t.TempDir()}
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "KVNET_") && !strings.HasPrefix(v, "MAKE") {
			cmd.Env = append(cmd.Env, v)
		}
	}
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err = netns.Spawn(cmd); err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		t.Fatalf("%v:\n%s", err, &out)
	}
	return out.String()
}

// find returns the first group of every match in a page of the documentation.
func find(t *testing.T, page, pattern string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		found = append(found, string(match[1]))
	}
	if len(found) == 0 {
		t.Fatalf("%s has nothing that matches %s", page, pattern)
	}
	return strings.Join(found, "\n")
}

const shellBlocks = "(?s)```sh\n(.*?)```"

// firstNetwork runs the manual's example between two scripts.
func firstNetwork(t *testing.T, before, after string) {
	t.Helper()
	server := "command " + find(t, "docs/tasks/first-network.md", `(?m)^(kvnet server.*)$`) + ` >"$SCRATCH/server.log" 2>&1 &`
	out := run(t, strings.Join([]string{before, server, find(t, "docs/tasks/first-network.md", shellBlocks), after}, "\n"))
	for _, want := range []string{find(t, "docs/tasks/first-network.md", "(=> dropped .*)"), "bytes from 172.16.0.1:", "bytes from 172.16.0.170:"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestFirstNetworkFromTheDeb(t *testing.T) {
	firstNetwork(t, `
		dpkg -i "$PACKAGE.deb"
		check_files /usr`, `
		echo '# edited' >>/etc/kvnet/server.yaml
		dpkg -i "$PACKAGE.deb"
		grep edited /etc/kvnet/server.yaml
		dpkg --purge kvnet
		absent /usr/bin/kvnet{,-cni} /usr/lib/systemd/system/kvnet-* /usr/share/doc/kvnet /etc/kvnet
		test -d /var/lib/kvnet`)
}

func TestFirstNetworkFromAClone(t *testing.T) {
	firstNetwork(t, `
		git config --system --add safe.directory '*'
		git clone --quiet "file://$REPOSITORY" clone
		before=$(find /usr/local ! -type d | sort)
		make -C clone install
		mv clone away
		check_files /usr/local`, `
		echo '# edited' >>/etc/kvnet/server.yaml
		make -C away install
		make -C away uninstall
		grep edited /etc/kvnet/server.yaml
		diff <(echo "$before") <(find /usr/local ! -type d | sort)`)
}

func TestServicesOfTheRPM(t *testing.T) {
	run(t, `
		rpm --dbpath "$SCRATCH/rpm" --install --nodeps "$PACKAGE.rpm"
		check_files /usr
		`+find(t, "docs/tasks/install.md", shellBlocks)+`
		is_complete() { command kvnet get nodes | grep -w COMPLETE; }
		again is_complete
		ovs-vsctl get-controller br-int | grep ^ssl:
		test "$(stat -c '%U %a' /etc/kvnet/gossip-key)" = 'kvnet 600'
		test "$(stat -c '%U %a' /etc/kvnet/admin-password)" = 'kvnet 600'
		(KVNET_USER=onos KVNET_PASSWORD=rocks command kvnet get nodes 2>&1 || true) | grep 'wrong user name or password'
		rpm --dbpath "$SCRATCH/rpm" --erase kvnet
		absent /usr/bin/kvnet{,-cni} /usr/lib/systemd/system/kvnet-* /usr/share/doc/kvnet`)
}
