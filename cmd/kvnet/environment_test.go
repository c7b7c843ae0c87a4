package main

import (
	"bytes"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"kvnet/cmd/internal/settings"
)

// A variable that is exported for the client, a script or a test also reaches the servers
// that are started from the same shell.
func TestEveryVariableOfTheProjectIsAccepted(t *testing.T) {
	const misspelt = "KVNET_BOOTSTRAP_EXPEKT" // on purpose, in another test
	flags, names := serverCommand().Flags(), regexp.MustCompile(`KVNET_[A-Z0-9_]+`)
	agentCommand().Flags().VisitAll(func(f *pflag.Flag) {
		if flags.Lookup(f.Name) == nil {
			flags.AddFlag(f)
		}
	})
	project, found := os.DirFS("../.."), 0
	err := fs.WalkDir(project, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (path == ".git" || path == "bin" || d.Name() == "testdata"):
			return fs.SkipDir
		case !d.Type().IsRegular():
			return nil
		}
		text, err := fs.ReadFile(project, path)
		if err != nil || bytes.IndexByte(text, 0) >= 0 { // skip binaries
			return err
		}
		for _, name := range names.FindAllString(string(text), -1) {
			if name == misspelt || strings.HasSuffix(name, "_") {
				continue
			}
			found++
			if settings.CheckEnvironment(flags, []string{name + "=x"}) != nil {
				t.Errorf("%s uses %s, with which a server does not start; add it to notSettings in cmd/internal/settings", path, name)
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d variables: %v", found, err)
	}
}
