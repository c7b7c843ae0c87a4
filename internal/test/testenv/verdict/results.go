package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

type testID struct{ Package, Test string }

// event is a line of "go test -json".
type event struct {
	testID
	Action string
}

// outcome sums up all runs of a test.
type outcome struct {
	passed, hasSubtests bool
}

type results map[testID]*outcome

func readResults(dir string) (results, error) {
	r := results{}
	err := filepath.WalkDir(dir, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(filepath.Dir(file), "results") {
			return err
		}
		return r.readFile(file)
	})
	if err == nil && len(r) == 0 {
		err = fmt.Errorf("%s has no results of tests", dir)
	}
	return r, err
}

func (r results) readFile(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	for decoder := json.NewDecoder(file); decoder.More(); {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		if e.Test != "" {
			r.add(e)
		}
	}
	return nil
}

func (r results) add(e event) {
	o := r[e.testID]
	if o == nil {
		o = &outcome{}
		r[e.testID] = o
		if parent := r[testID{e.Package, path.Dir(e.Test)}]; parent != nil {
			parent.hasSubtests = true
		}
	}
	o.passed = o.passed || e.Action == "pass"
}
