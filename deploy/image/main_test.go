package main

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/compare"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"kvnet/internal/test/testns"
)

func TestMain(m *testing.M) { testns.Main(m) }

// testOptions describe the image of a small binary.
func testOptions(t *testing.T, name string, push bool) options {
	t.Helper()
	dir := t.TempDir()
	o := options{binary: filepath.Join(dir, "kvnet"), arch: "arm64", version: "v1.0.0", name: name, out: filepath.Join(dir, "image.tar"), licenses: "../..", push: push}
	if err := os.WriteFile(o.binary, []byte("\x7fELF"), 0o600); err != nil {
		t.Fatal(err)
	}
	return o
}

// made is the archive of the image of a binary.
func made(t *testing.T) string {
	t.Helper()
	o := testOptions(t, "localhost/kvnet:latest", false)
	if err := run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	return o.out
}

func TestPushUploadsTheImageWithDockersCredentials(t *testing.T) {
	backend := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "alice" || password != "secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	defer server.Close()
	host, config := server.Listener.Addr().String(), t.TempDir()
	t.Setenv("HOME", config)
	t.Setenv("DOCKER_CONFIG", config)
	login := func(password string) {
		text := fmt.Appendf(nil, `{"auths":{%q:{"username":"alice","password":%q}}}`, host, password)
		if err := os.WriteFile(filepath.Join(config, "config.json"), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o := testOptions(t, host+"/team/kvnet:v1", true)

	login("wrong")
	if err := run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("push with a wrong password: %v", err)
	}
	login("secret")
	if err := run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	tag, err := name.NewTag(o.name)
	if err != nil {
		t.Fatal(err)
	}
	pulled, err := remote.Image(tag, remote.WithAuth(&authn.Basic{Username: "alice", Password: "secret"}))
	if err != nil {
		t.Fatal(err)
	}
	archived, err := tarball.ImageFromPath(o.out, &tag)
	if err != nil {
		t.Fatal(err)
	}
	if err := compare.Images(pulled, archived); err != nil {
		t.Error(err)
	}
}

func TestOneTagServesEachArchitectureItsBinary(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	t.Setenv("DOCKER_CONFIG", dir)
	o := testOptions(t, server.Listener.Addr().String()+"/kvnet:v1", true)
	o.arch = "amd64,arm64"
	tag, err := name.NewTag(o.name)
	if err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "several architectures") {
		t.Errorf("one binary for both: %v", err)
	}
	o.binary = filepath.Join(dir, "{arch}")
	o.out = filepath.Join(dir, "{arch}.tar")
	for arch := range strings.SplitSeq(o.arch, ",") {
		if run(t.Context(), o) == nil {
			t.Errorf("no error without the binary for %s", arch)
		}
		if _, err := remote.Head(tag); err == nil {
			t.Errorf("the tag was pushed without %s", arch)
		}
		if err := os.WriteFile(filepath.Join(dir, arch), []byte("binary for "+arch), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	for arch := range strings.SplitSeq(o.arch, ",") {
		img, err := remote.Image(tag, remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
		if err != nil {
			t.Fatal(err)
		}
		if c, err := img.ConfigFile(); err != nil || c.Architecture != arch {
			t.Errorf("%s gets the configuration %+v, %v", arch, c, err)
		}
		if files, err := io.ReadAll(mutate.Extract(img)); err != nil || !bytes.Contains(files, []byte("binary for "+arch)) {
			t.Errorf("%s does not get its binary: %v", arch, err)
		}
	}
}

func TestPushNeedsARegistry(t *testing.T) {
	for _, name := range []string{"kvnet", "team/kvnet:v1", "localhost/kvnet:latest"} {
		if err := run(t.Context(), testOptions(t, name, true)); err == nil || !strings.Contains(err.Error(), "no registry") {
			t.Errorf("push of %s: %v", name, err)
		}
	}
}

func TestTheSameBinaryGivesTheSameImage(t *testing.T) {
	a, errA := os.ReadFile(made(t))
	b, errB := os.ReadFile(made(t))
	if errA != nil || errB != nil || !bytes.Equal(a, b) {
		t.Errorf("two archives of one binary differ: %v, %v", errA, errB)
	}
}

func TestTheImageHasOnlyTheBinaryAndItsLicenses(t *testing.T) {
	img, err := tarball.ImageFromPath(made(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Image(img); err != nil {
		t.Error(err)
	}
	c, err := img.ConfigFile()
	if err != nil || c.OS != "linux" || c.Architecture != "arm64" || !slices.Equal(c.Config.Entrypoint, []string{"/kvnet"}) || !slices.Equal(c.Config.Env, []string{"PATH=/"}) {
		t.Errorf("configuration %+v, %v", c, err)
	}
	files := tar.NewReader(mutate.Extract(img))
	if f, err := files.Next(); err != nil || f.Name != "kvnet" || f.Mode != 0o755 {
		t.Errorf("first file %+v, %v", f, err)
	}
	for _, name := range []string{"LICENSE", "NOTICE"} {
		if f, err := files.Next(); err != nil || f.Name != name || f.Size == 0 {
			t.Errorf("want %s, got %+v, %v", name, f, err)
		}
	}
	if f, err := files.Next(); err != io.EOF {
		t.Errorf("and another one: %+v, %v", f, err)
	}
}

func TestThePluginIsBesideTheBinary(t *testing.T) {
	o := testOptions(t, "localhost/kvnet:latest", false)
	o.plugin = filepath.Join(t.TempDir(), "plugin")
	if err := os.WriteFile(o.plugin, []byte("small"), 0o600); err != nil {
		t.Fatal(err)
	}
	img, err := build(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for files := tar.NewReader(mutate.Extract(img)); ; {
		f, err := files.Next()
		if err != nil {
			t.Fatalf("the image has no executable kvnet-cni: %v", err)
		}
		if f.Name == "kvnet-cni" && f.Mode == 0o755 && f.Size == int64(len("small")) {
			return
		}
	}
}
