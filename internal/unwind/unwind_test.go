package unwind_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/unwind"
)

func TestOnlyAReturnWaits(t *testing.T) {
	for _, cause := range []error{nil, fs.ErrInvalid} {
		waited := false
		func() {
			defer func() {
				if got, _ := recover().(error); got != cause { //nolint:errorlint // it must be the very value
					t.Errorf("the panic is %v, want %v", got, cause)
				}
			}()
			defer unwind.Wait(func() { waited = true })
			if cause != nil {
				panic(cause)
			}
		}()
		if waited != (cause == nil) {
			t.Errorf("with the panic %v, it has waited: %t", cause, waited)
		}
	}
}

func TestTheProgramsDeferNoPlainWait(t *testing.T) {
	plainWait := regexp.MustCompile(`defer \S+\.Wait\(\)`)
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains([]string{".git", "bin", "integration", "internal/test", "southbound/openflow/oftest"}, name):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, name)
		for _, statement := range plainWait.FindAll(source, -1) {
			t.Errorf("%s: %q would hide a panic: use unwind.Wait", name, statement)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
