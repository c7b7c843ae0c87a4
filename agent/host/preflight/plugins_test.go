package preflight

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestACNIDirectoryWithoutOtherPluginsFails(t *testing.T) {
	h := Host{SharedCNIBinDir: t.TempDir()}
	for _, step := range []struct {
		file string
		want Status
	}{{"kvnet", Failed}, {".kvnet123", Failed}, {"multus", OK}} {
		if err := os.WriteFile(filepath.Join(h.SharedCNIBinDir, step.file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := h.plugins()[0]; got.Status != step.want || strings.Contains(got.Remedy, "agents.cniBinDir") != (step.want == Failed) {
			t.Errorf("with %s: %+v", step.file, got)
		}
	}
}
