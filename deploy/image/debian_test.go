package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

const copyright = "usr/share/doc/switch/copyright"

// debianFile returns a package with a notice and further files.
func debianFile(t *testing.T, files ...string) []byte {
	t.Helper()
	return debianFileWith(t, "", append(files, copyright)...)
}

// debianFileWith returns a package with further control fields. A file is NAME, NAME=CONTENT or NAME->TARGET.
func debianFileWith(t *testing.T, control string, files ...string) []byte {
	t.Helper()
	archive := func(files ...string) string {
		var b strings.Builder
		w := tar.NewWriter(&b)
		for _, file := range files {
			var err error
			if link, target, ok := strings.Cut(file, "->"); ok {
				err = w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "./" + link, Linkname: target})
			} else {
				path, content, _ := strings.Cut(file, "=")
				err = addFile(w, "./"+path, 0o755, []byte(cmp.Or(content, path)))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		w.Close()
		return b.String()
	}
	control = "control=Package: switch\nVersion: 1\nArchitecture: arm64\n" + control
	out := bytes.NewBufferString("!<arch>\n")
	for _, m := range [][2]string{{"debian-binary", "2.0\n"}, {"control.tar", archive(control)}, {"data.tar", archive(files...)}} {
		fmt.Fprintf(out, "%-16s%-12d%-6d%-6d%-8d%-10d`\n%s", m[0], 0, 0, 0, 100644, len(m[1]), m[1])
	}
	return out.Bytes()
}

// lockOf writes a lock file whose package and source both have this content.
func lockOf(t *testing.T, content []byte) string {
	t.Helper()
	lock := filepath.Join(t.TempDir(), "lock")
	if err := os.WriteFile(lock, fmt.Appendf(nil, "arm64 %x pool/switch.deb\nsource %[1]x pool/switch_1.dsc\n", sha256.Sum256(content)), 0o600); err != nil {
		t.Fatal(err)
	}
	return lock
}

// serving describes an image with one package, and starts its mirror.
func serving(t *testing.T, content []byte) options {
	t.Helper()
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(content) }))
	t.Cleanup(mirror.Close)
	o := testOptions(t, "localhost/kvnet:v1", false)
	o.lock = lockOf(t, content)
	o.mirror = mirror.URL
	return o
}

func TestTheSwitchImageHasOnlyTheLockedPackages(t *testing.T) {
	const program, manual = "usr/sbin/ovsdb-server", "usr/share/man/man1/ovsdb-server.1"
	served := debianFile(t, program, manual)
	buildWith := func(locked []byte) (options, error) {
		o := serving(t, served)
		o.lock = lockOf(t, locked)
		return o, run(t.Context(), o)
	}
	if _, err := buildWith(debianFile(t, program)); err == nil || !strings.Contains(err.Error(), "SHA-256") {
		t.Errorf("another package than the locked one: %v", err)
	}
	o, err := buildWith(served)
	if err != nil {
		t.Fatal(err)
	}
	img, err := tarball.ImageFromPath(o.out, new(name.MustParseReference("localhost/kvnet-openvswitch:v1", name.WithDefaultRegistry("")).(name.Tag)))
	if err != nil {
		t.Fatal(err)
	}
	extracted := mutate.Extract(img)
	defer extracted.Close()
	var files []string
	for r := tar.NewReader(extracted); ; {
		h, err := r.Next()
		if err != nil {
			break
		}
		files = append(files, h.Name)
	}
	if !slices.Contains(files, "kvnet") || !slices.Contains(files, program) || slices.Contains(files, manual) {
		t.Errorf("the image has %q", files)
	}
}

func TestSecurityUpdatesComeFromTheirOwnArchive(t *testing.T) {
	for file, archive := range map[string]string{"pool/main/a.deb": "debian", "pool/updates/main/a.deb": "debian-security"} {
		want := []string{"http://mirror.example.net/" + archive, "https://snapshot.debian.org/archive/" + archive + "/DATE"}
		if got := mirrorsOf(file, "http://mirror.example.net/debian/", "DATE"); !slices.Equal(got, want) {
			t.Errorf("%s comes from %q, want %q", file, got, want)
		}
	}
}

func TestADownloadIsRetriedUnlessThePackageIsGone(t *testing.T) {
	served := debianFile(t, "usr/sbin/ovsdb-server")
	for _, c := range []struct {
		status             int
		failures, requests int32
	}{
		{http.StatusTooManyRequests, 2, 3},
		{http.StatusOK, 1, 2}, // with a truncated body
		{http.StatusServiceUnavailable, maxAttempts, maxAttempts},
		{http.StatusNotFound, 1, 1},
	} {
		var requests atomic.Int32
		mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(len(served)))
			if requests.Add(1) <= c.failures {
				w.WriteHeader(c.status)
				return
			}
			_, _ = w.Write(served)
		}))
		t.Cleanup(mirror.Close)
		o := testOptions(t, "localhost/kvnet:v1", false)
		o.lock = lockOf(t, served)
		o.mirror = mirror.URL
		err := run(t.Context(), o)
		if requests.Load() != c.requests || (err == nil) != (c.requests > c.failures) {
			t.Errorf("%+v: %d requests, %v", c, requests.Load(), err)
		}
		if err != nil && !strings.Contains(err.Error(), "deploy/image/lock >") {
			t.Errorf("the error does not say how to renew the lock: %v", err)
		}
	}
}
