package testsample

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"kvnet/internal/test/testenv"
)

// ServeDatabase serves a copy of an OVSDB file until the test ends, and returns the path of the socket.
// No switch runs, so the rows stay as they were stored, and no address in them is used.
func ServeDatabase(t testing.TB, file string) string {
	t.Helper()
	testenv.NeedPrograms(t, "ovsdb-server")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("serve %s: %v", file, err)
		}
	}
	dir, err := os.MkdirTemp("", "ovsdb") // t.TempDir can be too long for a socket
	check(err)
	t.Cleanup(func() { check(os.RemoveAll(dir)) })
	content, err := os.ReadFile(file)
	check(err)
	database := filepath.Join(dir, "conf.db")
	check(os.WriteFile(database, content, 0o600))

	socket := filepath.Join(dir, "db.sock")
	server := exec.CommandContext(t.Context(), "ovsdb-server", database, "--remote=punix:"+socket, "--unixctl=none")
	server.Stderr = t.Output()
	check(server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // it is killed
	testenv.Eventually(t, "ovsdb-server listens", func() error {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return socket
}
