package testsite

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"

	"kvnet/integration/server"
)

// BackUp returns a function that restores the backup.
func (s *Site) BackUp() (restore func()) {
	s.T.Helper()
	return s.BackUpAndEdit(func() {})
}

// BackUpAndEdit is BackUp with a function that changes the restored data before the server starts.
func (s *Site) BackUpAndEdit(edit func()) (restore func()) {
	s.T.Helper()
	file := s.SaveBackup()
	return func() {
		s.T.Helper()
		s.RestoreOn(s.Server, file)
		edit()
		s.NoError(s.Server.Start(s.Ctx))
	}
}

// SaveBackup returns the path of a new backup.
func (s *Site) SaveBackup() string {
	s.T.Helper()
	status, backup, err := s.Do(s.Ctx, http.MethodPost, "/kvnet/v1/cluster/backup", nil)
	if err != nil || status != http.StatusOK {
		s.T.Fatalf("back up: status %d, %v", status, err)
	}
	file := filepath.Join(s.T.TempDir(), "backup")
	s.NoError(os.WriteFile(file, backup, 0o600))
	return file
}

// RestoreOn stops a server, and replaces its data with a backup.
func (s *Site) RestoreOn(to *server.Server, file string) {
	s.T.Helper()
	s.NoError(to.Stop())
	s.NoError(os.RemoveAll(to.DataDir()))
	command := exec.CommandContext(s.Ctx, to.Binary, "cluster", "restore", file, "--data-dir", to.DataDir(), "--name", to.Name)
	if out, err := command.CombinedOutput(); err != nil {
		s.T.Fatalf("restore: %v: %s", err, out)
	}
}
