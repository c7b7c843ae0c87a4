package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// Root on a node can read the Secrets of its pods, and use their service accounts.
func TestTheChartGivesSecretsOnlyToServers(t *testing.T) {
	files, err := filepath.Glob("../../deploy/chart/templates/*")
	if err != nil {
		t.Fatal(err)
	}
	mountOrGrant := regexp.MustCompile(`\bsecret(Ref|KeyRef)?:|resources:.*(\bsecrets\b|\*)`)
	var users []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if mountOrGrant.Match(text) {
			users = append(users, filepath.Base(file))
		}
	}
	if !slices.Equal(users, []string{"servers.yaml"}) {
		t.Errorf("%v mount a Secret or grant access to one, want only servers.yaml", users)
	}
}

func TestANewDataDirectoryIsPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	start(t, dir)
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o700 {
		t.Errorf("its mode is %s", info.Mode())
	}
}
