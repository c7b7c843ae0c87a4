package agent

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"kvnet/integration/lab"
)

func TestARestoredClusterManagesTheBridges(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.startAgents(s.nodes())
	s.waitComplete(s.nodes()...)
	status, backup, err := s.Do(s.ctx, http.MethodPost, "/kvnet/v1/cluster/backup", nil)
	if err != nil || status != http.StatusOK {
		t.Fatalf("back up: status %d, %v", status, err)
	}
	file := filepath.Join(t.TempDir(), "backup")
	s.must(os.WriteFile(file, backup, 0o600))
	s.must(s.Server.Stop())
	s.must(os.RemoveAll(s.DataDir()))
	restore := exec.CommandContext(s.ctx, s.Server.Binary, "cluster", "restore", file, "--data-dir", s.DataDir(), "--name", s.Server.Name)
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("restore: %v: %s", err, out)
	}
	s.must(s.Server.Start(s.ctx))
	s.addTenant(1) // its VMs need new bridges
}
