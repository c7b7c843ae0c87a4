package datadir

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlyAStoppedServersOwnFilesAreRemoved(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	for _, name := range []string{"etcd/member", "etcd.replaced-1", "other"} {
		must(os.MkdirAll(filepath.Join(dir, name), 0o700))
	}
	must(Remove(dir, io.Discard))
	if !exists("etcd/member") {
		t.Fatal("an etcd directory was removed although no kvnet server made it")
	}

	must(os.WriteFile(filepath.Join(dir, "cluster.json"), []byte(`{"schema":1,"cluster":{"id":"c"}}`), 0o600))
	lock, err := os.Create(filepath.Join(dir, "lock"))
	must(err)
	defer lock.Close()
	must(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	if Remove(dir, io.Discard) == nil || !exists("etcd/member") {
		t.Fatal("the store of a running server was removed")
	}
	must(syscall.Flock(int(lock.Fd()), syscall.LOCK_UN))
	must(Remove(dir, io.Discard))
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 || !exists("other") {
		t.Errorf("left: %v, %v; want only other", left, err)
	}
}
