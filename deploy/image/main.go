// Command image makes a container image of a static binary of kvnet, without Docker and without
// a base image. It writes the archive that ctr, docker and podman import.
//
// The image has the binary and nothing else. All certificates that kvnet needs are files that its
// settings name, and it writes to its data directory only.
//
// The same binary gives the same image: nothing in it depends on time or place.
package main

import (
	"archive/tar"
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// repository is the image's name. Its only tag is latest; a label has the version.
const repository = "localhost/kvnet"

func main() {
	binary := flag.String("binary", "", "the static binary")
	arch := flag.String("arch", "", "its architecture, as GOARCH has it")
	version := flag.String("version", "", "the binary's version, for the image's label")
	out := flag.String("out", "", "the archive to write")
	flag.Parse()
	if err := write(*binary, *arch, *version, *out); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func write(binary, arch, version, out string) error {
	content, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return archive(content) })
	if err != nil {
		return fmt.Errorf("pack %s: %w", binary, err)
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{Entrypoint: []string{"/kvnet"}, Labels: map[string]string{
			"org.opencontainers.image.title": "kvnet", "org.opencontainers.image.version": version,
		}},
	})
	if err == nil {
		img, err = mutate.AppendLayers(img, layer)
	}
	if err != nil {
		return fmt.Errorf("make the image: %w", err)
	}
	tag, err := name.NewTag(repository)
	if err != nil {
		return err
	}
	if err := tarball.WriteToFile(out, tag, img); err != nil {
		return fmt.Errorf("write %s: %w", out, err)
	}
	return nil
}

// archive returns the files of the image: the binary.
func archive(binary []byte) (io.ReadCloser, error) {
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	if err := w.WriteHeader(&tar.Header{Name: "kvnet", Mode: 0o755, Size: int64(len(binary))}); err != nil {
		return nil, err
	}
	if _, err := w.Write(binary); err != nil {
		return nil, err
	}
	return io.NopCloser(&files), w.Close()
}
