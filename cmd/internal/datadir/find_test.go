package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheDataIsWhereItWasAndNotWhereTheServerIsStarted(t *testing.T) {
	t.Chdir(t.TempDir())
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", "/home/someone")
	t.Setenv("XDG_STATE_HOME", "")
	check := func(given string, uid int, want string, wantHere bool) {
		t.Helper()
		dir, found, err := Find(given, uid)
		if err != nil || dir != want || found != wantHere {
			t.Errorf("%q for user %d: %q, %v, %v; want %q", given, uid, dir, found, err, want)
		}
	}
	check("", 0, "/var/lib/kvnet", false)
	check("", 1000, "/home/someone/.local/state/kvnet", false)
	check("data", 0, filepath.Join(here, "data"), false)
	t.Setenv("XDG_STATE_HOME", "/state")
	check("", 1000, "/state/kvnet", false)
	t.Setenv("XDG_STATE_HOME", "relative") // the specification has it ignored
	check("", 1000, "/home/someone/.local/state/kvnet", false)
	t.Setenv("HOME", "")
	if _, _, err := Find("", 1000); err == nil {
		t.Error("a user without a home gets a directory")
	}

	if err := os.WriteFile("kvnet-data", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	check("", 0, "/var/lib/kvnet", false)
	if err := os.Remove("kvnet-data"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir("kvnet-data", 0o700); err != nil {
		t.Fatal(err)
	}
	check("", 0, filepath.Join(here, "kvnet-data"), true)
	check("", 1000, filepath.Join(here, "kvnet-data"), true)
	check("/elsewhere", 0, "/elsewhere", false)
}
