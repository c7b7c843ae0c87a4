package compat

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// release is the directory that holds the samples of one release.
type release string

func (r release) String() string { return filepath.Base(string(r)) }

func (r release) file(name string) string { return filepath.Join(string(r), name) }

const surfaceFile = "surface.txt.gz"

// surface returns the recorded lines, sorted.
func (r release) surface(t *testing.T) []string {
	return strings.Split(strings.TrimSpace(string(readCompressed(t, r.file(surfaceFile)))), "\n")
}

var releaseLine = regexp.MustCompile(`^[0-9a-f]{40} (v\d+\.\d+\.\d+)$`)

// releases reads releases.txt. It fails if a release has no samples.
func releases(t *testing.T) (all []release) {
	t.Helper()
	for _, line := range readLines(t, "releases.txt") {
		parts := releaseLine.FindStringSubmatch(line)
		if parts == nil {
			t.Fatalf("releases.txt: %q is not a full commit hash and a version such as v1.2.3", line)
		}
		r := release(filepath.Join("testdata", parts[1]))
		for _, name := range []string{"backup.gz", "stored.json", "rest.json", surfaceFile} {
			if info, err := os.Stat(r.file(name)); err != nil || info.Size() == 0 {
				t.Fatalf("%s is missing or empty: run integration/compat/record %s", r.file(name), r)
			}
		}
		all = append(all, r)
	}
	if len(all) == 0 {
		t.Fatal("releases.txt lists no release")
	}
	return all
}

func TestReleasesAndSamplesMatch(t *testing.T) {
	listed := releases(t)
	recorded, err := filepath.Glob("testdata/*/" + surfaceFile)
	check(t, err)
	for _, file := range recorded {
		if r := release(filepath.Dir(file)); !slices.Contains(listed, r) {
			t.Errorf("%s has samples but is not in releases.txt", r)
		}
	}
}

// readLines returns the lines of a file that are neither empty nor comments.
func readLines(t *testing.T, path string) (lines []string) {
	t.Helper()
	for line := range strings.Lines(string(readFile(t, path))) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	check(t, err)
	return b
}

func readCompressed(t *testing.T, path string) []byte {
	t.Helper()
	zip, err := gzip.NewReader(bytes.NewReader(readFile(t, path)))
	check(t, err)
	b, err := io.ReadAll(zip)
	check(t, err)
	return b
}

func decode[T any](t *testing.T, data []byte) (v T) {
	t.Helper()
	check(t, json.Unmarshal(data, &v))
	return v
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
