package main

import (
	"archive/tar"
	"bytes"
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

// debianFile returns a package whose files contain their names.
func debianFile(t *testing.T, files ...string) []byte {
	t.Helper()
	archive := func(content func(file string) string, files ...string) string {
		var b strings.Builder
		w := tar.NewWriter(&b)
		for _, file := range files {
			if err := w.WriteHeader(&tar.Header{Name: "./" + file, Mode: 0o755, Size: int64(len(content(file)))}); err != nil {
				t.Fatal(err)
			}
			fmt.Fprint(w, content(file))
		}
		w.Close()
		return b.String()
	}
	control := func(string) string { return "Package: switch\nVersion: 1\nArchitecture: arm64\n" }
	out := bytes.NewBufferString("!<arch>\n")
	for _, m := range [][2]string{{"debian-binary", "2.0\n"}, {"control.tar", archive(control, "control")}, {"data.tar", archive(filepath.Base, files...)}} {
		fmt.Fprintf(out, "%-16s%-12d%-6d%-6d%-8d%-10d`\n%s", m[0], 0, 0, 0, 100644, len(m[1]), m[1])
	}
	return out.Bytes()
}

func TestTheSwitchImageHasOnlyTheLockedPackages(t *testing.T) {
	const program, manual = "usr/sbin/ovsdb-server", "usr/share/man/man1/ovsdb-server.1"
	served := debianFile(t, program, manual)
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(served) }))
	defer mirror.Close()
	buildWith := func(locked []byte) (options, error) {
		o := testOptions(t, "localhost/kvnet:v1", false)
		o.lock, o.mirror = filepath.Join(t.TempDir(), "lock"), mirror.URL
		if err := os.WriteFile(o.lock, fmt.Appendf(nil, "arm64 %x pool/switch.deb\n", sha256.Sum256(locked)), 0o600); err != nil {
			t.Fatal(err)
		}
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
		o.lock = filepath.Join(t.TempDir(), "lock")
		o.mirror = mirror.URL
		if err := os.WriteFile(o.lock, fmt.Appendf(nil, "arm64 %x pool/switch.deb\n", sha256.Sum256(served)), 0o600); err != nil {
			t.Fatal(err)
		}
		err := run(t.Context(), o)
		if requests.Load() != c.requests || (err == nil) != (c.requests > c.failures) {
			t.Errorf("%+v: %d requests, %v", c, requests.Load(), err)
		}
		if err != nil && !strings.Contains(err.Error(), "deploy/image/lock >") {
			t.Errorf("the error does not say how to renew the lock: %v", err)
		}
	}
}
