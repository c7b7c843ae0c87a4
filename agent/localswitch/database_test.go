package localswitch

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testsample"
)

// The sample is from a worker with one VM. The tests of the CNI plugin and of package vswitch read its keys.
func TestABackupAndAVersionOfFormat1Open(t *testing.T) {
	testenv.NeedPrograms(t, "ovsdb-tool", "ovs-vsctl")
	const sample = "testdata/format-1-v0.6.0"
	d := &daemons{RunDir: t.TempDir(), log: slog.New(slog.DiscardHandler)}
	check(t, os.CopyFS(d.RunDir, os.DirFS(sample)))
	check(t, d.writeFile(databaseFile, []byte("damaged")))
	if got := Version(d.RunDir); got != "v0.6.0" {
		t.Errorf("the version is %q", got)
	}

	check(t, d.prepareDatabase(t.Context()))
	socket := testsample.ServeDatabase(t, d.path(databaseFile))
	for bridge, want := range map[string]string{
		"br-int": "int-to-tun kv6ffec7540b524 kvdf61f2f8d2f0b",
		"br-tun": "tun-to-int vxlan",
		"br-phy": "eth0",
	} {
		ports, err := d.tool(t.Context(), "ovs-vsctl", "--db=unix:"+socket, "list-ports", bridge)
		check(t, err)
		if got := strings.ReplaceAll(ports, "\n", " "); got != want {
			t.Errorf("%s has the ports %s, want %s", bridge, got, want)
		}
	}
}
