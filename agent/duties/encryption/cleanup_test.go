package encryption

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netlink"

	"kvnet/agent/duty"
)

func TestCleanupRemovesTheCredentialsButNoOtherFileOrLink(t *testing.T) {
	must(t, New(duty.Env{RunDir: t.TempDir()}, nil).Cleanup(t.Context(), func(string) {})) // of the other tests' link
	attrs := netlink.NewLinkAttrs()
	attrs.Name = linkName
	foreign := &netlink.Bridge{LinkAttrs: attrs}
	must(t, netlink.LinkAdd(foreign))
	runDir := t.TempDir()
	d := New(duty.Env{RunDir: runDir}, nil)
	database := filepath.Join(runDir, "conf.db")
	must(t, os.Mkdir(string(d.volatileDir()), 0o700))
	must(t, errors.Join(os.WriteFile(d.volatileDir().Path("key.pem"), nil, 0o600), os.WriteFile(database, nil, 0o600)))

	must(t, d.Cleanup(t.Context(), func(what string) { t.Errorf("removed %s", what) }))
	if _, err := os.Stat(string(d.volatileDir())); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the credentials: %v, want them gone", err)
	}
	_, err := os.Stat(database)
	must(t, errors.Join(err, netlink.LinkDel(foreign))) // both are still there
}
