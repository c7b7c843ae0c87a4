package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"kvnet/cluster/store"
)

// serverFiles are what a server creates in its data directory, besides etcd.replaced-*. The
// identity is last, so that an interrupted removal can be repeated.
var serverFiles = []string{"etcd", "restoring", "peer-tls", "founding.json", "gossip-seeds.json", "location.json", "lock", "cluster.json"}

// Remove deletes a stopped server's store. It deletes nothing in a directory without
// a server's identity, where "etcd" may be somebody else's.
func Remove(dir string, out io.Writer) error {
	if _, err := store.ReadIdentity(dir); errors.Is(err, fs.ErrNotExist) {
		_, err = fmt.Fprintf(out, "skipped %s: it has no store\n", dir)
		return err
	} else if err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fmt.Errorf("a server is using %s; stop it first: %w", dir, err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	names := serverFiles
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "etcd.replaced-") {
			names = slices.Concat([]string{entry.Name()}, names)
		}
	}
	for _, name := range names {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	_ = syscall.Rmdir(dir) // stays if it is a mount point or has files of others
	_, err = fmt.Fprintln(out, "removed the store in", dir)
	return err
}
