package handlers_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// faults are mistakes in how reads of the state are followed. The random test of
// model/state must find each, and that of the handlers those that concern what handlers
// do today.
var faults = []struct {
	name     string
	handlers bool
}{
	1: {"an object is read without a record", true},
	2: {"an object that doesn't exist is read without a record", true},
	3: {"a list is read without a record", true},
	4: {"all objects of a kind are read without a record", false},
	5: {"an object leaves a list, and its readers aren't told", true},
	6: {"a fact doesn't follow the facts that it rests on", true},
	7: {"a fact changes, and its readers aren't told", true},
	8: {"what is read for the first time in a later run isn't recorded", true},

	// These waste memory, and the rules stay right.
	9:  {"what is no longer read stays recorded", false},
	10: {"a fact that nobody reads any more stays", false},
	11: {"the reads of an object that is gone stay", false},
}

// edits plant the faults in the source of model/state, so that the variable fault
// switches them on. The source that is built otherwise knows nothing of them.
var edits = []struct{ file, right, wrong string }{
	{"view.go", "v.record.read(t.reads, key)\n\to, ok := t.get(reading(v.txn), key)\n",
		"o, ok := t.get(reading(v.txn), key)\nif fault != 1 && (ok || fault != 2) {\nv.record.read(t.reads, key)\n}\n"},
	{"view.go", "v.record.read(by.reads, key)\n\treturn inFamily", "if fault != 3 {\nv.record.read(by.reads, key)\n}\nreturn inFamily"},
	{"view.go", "v.record.read(t.whole, \"\")\n", "if fault != 4 {\nv.record.read(t.whole, \"\")\n}\n"},
	{"read.go", "for _, k := range left {\n", "for _, k := range left {\nif fault == 5 {\nbreak\n}\n"},
	{"graph.go", "f := g.facts[id]\n", "f := g.facts[id]\nif fault == 6 && r&factRead != 0 {\nreturn true\n}\n"},
	{"graph.go", "if changed {\n", "if changed && fault != 7 {\n"},
	{"graph.go", "if slices.Equal(n.reads, reads) {\n", "if slices.Equal(n.reads, reads) || fault == 8 && len(n.reads) > 0 && len(reads) > 0 {\n"},
	{"graph.go", "g.readers.Delete(edge(r, reader))\n", "if fault != 9 {\ng.readers.Delete(edge(r, reader))\n}\n"},
	{"graph.go", "f.forget(g)\n", "if fault != 10 {\nf.forget(g)\n}\n"},
	{"graph.go", "n := u.base()\n\tg.link(n, nil)\n", "n := u.base()\nif fault != 11 {\ng.link(n, nil)\n}\n"},
}

const faultVariable = "KVNET_TEST_FAULT"

// plant writes the source with the faults to dir and returns the file that tells the go
// command to use it (see "go help build", -overlay).
func plant(t *testing.T, dir string) string {
	t.Helper()
	real, err := filepath.Abs("../model/state")
	if err != nil {
		t.Fatal(err)
	}
	source := map[string]string{"fault.go": `package state

import (
	"os"
	"strconv"
)

var fault, _ = strconv.Atoi(os.Getenv("` + faultVariable + `"))
`}
	for _, e := range edits {
		if source[e.file] == "" {
			text, err := os.ReadFile(filepath.Join(real, e.file))
			if err != nil {
				t.Fatal(err)
			}
			source[e.file] = string(text)
		}
		if n := strings.Count(source[e.file], e.right); n != 1 {
			t.Fatalf("%s has %d times\n%s\nwhere a fault is to be planted", e.file, n, e.right)
		}
		source[e.file] = strings.Replace(source[e.file], e.right, e.wrong, 1)
	}
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for name, text := range source {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		overlay.Replace[filepath.Join(real, name)] = file
	}
	text, err := json.Marshal(overlay)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestRandomTestsFindPlantedFaults(t *testing.T) {
	dir := t.TempDir()
	overlay := plant(t, dir) // also in a short run, so that an outdated edit fails at once
	if testing.Short() {
		t.Skip("it builds a test binary")
	}
	type tested struct {
		pkg, test string
		finds     func(fault int) bool
	}
	tests := []tested{
		{"../model/state", "TestUnitsFollowAnyOrderOfChanges", func(int) bool { return true }},
		{".", "TestRulesFollowAnyOrderOfChanges", func(fault int) bool { return faults[fault].handlers }},
	}
	for _, c := range tests {
		binary := filepath.Join(dir, filepath.Base(c.test))
		if out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-trimpath", "-overlay", overlay, "-o", binary, c.pkg).CombinedOutput(); err != nil {
			t.Fatalf("build the test of %s: %v\n%s", c.pkg, err, out)
		}
		for i, f := range faults {
			if i != 0 && !c.finds(i) {
				continue
			}
			// Without a fault the test must pass.
			checks := "-rapid.checks=3000"
			if i == 0 {
				checks = "-rapid.checks=100"
			}
			cmd := exec.CommandContext(t.Context(), binary, "-test.run=^"+c.test+"$", checks, "-rapid.nofailfile", "-rapid.shrinktime=0s")
			cmd.Dir = c.pkg
			cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", faultVariable, i))
			out, err := cmd.CombinedOutput()
			if i == 0 && err != nil {
				t.Errorf("without a fault %s fails: %v\n%s", c.test, err, out)
			} else if i != 0 && err == nil {
				t.Errorf("%s doesn't find: %s", c.test, f.name)
			}
		}
	}
}
