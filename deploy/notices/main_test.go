package main

import (
	"debug/buildinfo"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEveryLinkedModuleHasANotice(t *testing.T) {
	text, err := notices(t.Context(), runtime.GOARCH, "kvnet/cmd/kvnet", "kvnet/cmd/kvnet-cni")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"\nGo go1.", "Source: https://proxy.golang.org/github.com/hashicorp/memberlist/@v/", "Mozilla Public License", "/lib!openflow/", "--- NOTICE"}
	if binary := os.Getenv("KVNET_BINARY"); binary != "" { // the linker's own list
		info, err := buildinfo.ReadFile(binary)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range info.Deps {
			want = append(want, "\n"+m.Path+" "+m.Version+"\n")
		}
	}
	all := string(text)
	for _, part := range want {
		if !strings.Contains(all, part) {
			t.Errorf("the notices lack %q", part)
		}
	}
}

func TestAModuleNeedsALicenceOfItsOwn(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", fstest.MapFS{
		"go.mod":             {Data: []byte("module app\ngo 1.26\nrequire example.net/lib v1.0.0\nreplace example.net/lib => ./lib\n")},
		"main.go":            {Data: []byte("package main\nimport _ \"example.net/lib/copied\"\n")},
		"lib/go.mod":         {Data: []byte("module example.net/lib\n")},
		"lib/license.go":     {Data: []byte("package lib\n")},
		"lib/copied/a.go":    {Data: []byte("package copied\n")},
		"lib/copied/LICENSE": {Data: []byte("terms of the copy")},
		"lib/unused/LICENSE": {Data: []byte("terms of unused code")},
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := notices(t.Context(), runtime.GOARCH, "."); err == nil || !strings.Contains(err.Error(), "example.net/lib v1.0.0: no licence") {
		t.Errorf("without a licence: %v", err)
	}
	if err := os.WriteFile("lib/COPYING", []byte("terms of the module"), 0o600); err != nil {
		t.Fatal(err)
	}
	text, err := notices(t.Context(), runtime.GOARCH, ".")
	if err != nil {
		t.Fatal(err)
	}
	for terms, want := range map[string]bool{"the module": true, "the copy": true, "unused code": false} {
		if strings.Contains(string(text), "terms of "+terms) != want {
			t.Errorf("the notices have the terms of %s: %t", terms, !want)
		}
	}
}
