package server

import (
	"strings"
	"testing"

	"kvnet/cluster/node"
)

func TestAStoreInMemoryGetsAWarning(t *testing.T) {
	const tmpfs = "/dev/shm"
	for _, c := range []struct {
		name, tempDir string
		config        node.Config
		warns         bool
	}{
		{"tmpfs", "/tmp", node.Config{DataDir: tmpfs}, true},
		{"another file system", "/tmp", node.Config{DataDir: "/proc"}, false},
		{"an external store", "/tmp", node.Config{DataDir: tmpfs, StoreEndpoints: []string{"etcd.example.net:2379"}}, false},
		{"the temporary directory", "/dev/", node.Config{DataDir: tmpfs}, false},
	} {
		t.Setenv("TMPDIR", c.tempDir)
		got := (&Config{Config: c.config}).checkPersistence()
		if (len(got) > 0) != c.warns || c.warns && !strings.Contains(got[0].Found, "is on tmpfs") {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
