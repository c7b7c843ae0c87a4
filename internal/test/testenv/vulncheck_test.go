package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// testdata/govulncheck.json has what govulncheck 1.10 reported for a database of two invented entries. Only GO-2000-1 is called.
func TestOnlyAnExceptionWithAReasonExcusesAVulnerability(t *testing.T) {
	NeedPrograms(t, "bash", "jq")
	const report = "cat testdata/govulncheck.json"
	for _, c := range []struct {
		scanner, exceptions, want string
		passes                    bool
	}{
		{report, "# none\n", "is called, and fixed in no version", false},
		{report, "GO-2000-10 another one\n", "GO-2000-10 is no longer reported", false},
		{report, "GO-2000-1\n", "followed by the reason", false},
		{report, "\nGO-2000-1 no peer reaches it", "has an exception: no peer reaches it", true},
		{"true", "", "No known vulnerability", true},
		{"echo no database >&2; false", "", "no database", false},
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"scanner": c.scanner, "exceptions": c.exceptions} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.CommandContext(t.Context(), Repository(t)+"/.ci/vulncheck")
		cmd.Env = append(os.Environ(), "GOVULNCHECK=bash "+dir+"/scanner", "EXCEPTIONS="+dir+"/exceptions")
		out, err := cmd.CombinedOutput()
		if (err == nil) != c.passes || !strings.Contains(string(out), c.want) {
			t.Errorf("%+v: %v\n%s", c, err, out)
		}
	}
}
