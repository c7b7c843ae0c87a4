package main

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// made is the archive of the image of a binary.
func made(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	binary, out := filepath.Join(dir, "kvnet"), filepath.Join(dir, "image.tar")
	err := os.WriteFile(binary, []byte("\x7fELF"), 0o600)
	if err == nil {
		err = write(binary, "arm64", "v1.0.0", out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestTheSameBinaryGivesTheSameImage(t *testing.T) {
	a, errA := os.ReadFile(made(t))
	b, errB := os.ReadFile(made(t))
	if errA != nil || errB != nil || !bytes.Equal(a, b) {
		t.Errorf("two archives of one binary differ: %v, %v", errA, errB)
	}
}

func TestTheImageHasTheBinaryAndNothingElse(t *testing.T) {
	img, err := tarball.ImageFromPath(made(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Image(img); err != nil {
		t.Error(err)
	}
	c, err := img.ConfigFile()
	if err != nil || c.OS != "linux" || c.Architecture != "arm64" || !slices.Equal(c.Config.Entrypoint, []string{"/kvnet"}) {
		t.Errorf("configuration %+v, %v", c, err)
	}
	files := tar.NewReader(mutate.Extract(img))
	if f, err := files.Next(); err != nil || f.Name != "kvnet" || f.Mode != 0o755 {
		t.Errorf("first file %+v, %v", f, err)
	}
	if f, err := files.Next(); err != io.EOF {
		t.Errorf("and another one: %+v, %v", f, err)
	}
}
