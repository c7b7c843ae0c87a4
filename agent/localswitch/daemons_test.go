package localswitch

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"testing"

	"golang.org/x/sync/errgroup"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
)

func TestMain(m *testing.M) { testns.Main(m) }

func TestTheDatabaseIsDeletedOnlyWhenASwitchWithoutBridgesStops(t *testing.T) {
	testenv.NeedSwitch(t)
	dir, err := os.MkdirTemp("", "ovs") // not t.TempDir, because the path of a socket must be short
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	c := Config{RunDir: dir, Output: t.Output()}
	const otherFile = "conf.db"
	check(t, os.WriteFile(c.path(otherFile), nil, 0o600))

	// change starts the switch, runs ovs-vsctl, and stops the switch when it has seen the result.
	change := func(args ...string) {
		t.Helper()
		d := &daemons{Config: c, log: slog.New(slog.DiscardHandler)}
		ctx, cancel := context.WithCancel(t.Context())
		var running errgroup.Group
		running.Go(func() error { return d.supervise(ctx) })
		defer func() {
			cancel()
			check(t, running.Wait())
		}()
		testenv.Eventually(t, "the change", func() error {
			_, err := d.tool(ctx, "ovs-vsctl", args...)
			return err
		})
		for range 2 { // the second backup begins after the switch has been told of the change
			check(t, os.RemoveAll(c.path(backupFile)))
			_, err := d.tool(ctx, "ovs-vsctl", "set", "open_vswitch", ".", "external_ids:test="+rand.Text())
			check(t, err)
			testenv.Until(t, "a backup", func() bool { return exists(c.path(backupFile)) })
		}
	}
	expectFiles := func(want bool) {
		t.Helper()
		for name, want := range map[string]bool{databaseFile: want, backupFile: want, versionFile: false, otherFile: true} {
			if exists(c.path(name)) != want {
				t.Errorf("%s exists: %t, want %t", name, !want, want)
			}
		}
	}
	change("--may-exist", "add-br", "br0", "--", "set", "bridge", "br0", "datapath_type=netdev")
	expectFiles(true)
	change("--if-exists", "del-br", "br0")
	expectFiles(false)
}
