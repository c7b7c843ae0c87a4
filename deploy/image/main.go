// Command image makes a container image of a static binary of kvnet, without Docker and without
// a base image. It writes the archive that ctr, docker and podman import, and can push the
// image to a registry.
//
// The image has the binary and nothing else. All certificates that kvnet needs are files that its
// settings name, and it writes to its data directory only.
//
// The same binary gives the same image: nothing in it depends on time or place.
package main

import (
	"archive/tar"
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// options are the command's flags.
type options struct {
	binary, arch, version string
	name, out             string
	push                  bool
}

func main() {
	var o options
	flag.StringVar(&o.binary, "binary", "", "the static binary")
	flag.StringVar(&o.arch, "arch", "", "its architecture, as GOARCH has it")
	flag.StringVar(&o.version, "version", "", "the binary's version, for the image's label")
	flag.StringVar(&o.name, "name", "localhost/kvnet:latest", "the image's repository and tag")
	flag.StringVar(&o.out, "out", "", "the archive to write")
	flag.BoolVar(&o.push, "push", false, "also push the image, with the credentials of docker login or podman login")
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	err := run(ctx, o)
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	tag, err := name.NewTag(o.name, name.WithDefaultRegistry(""))
	if err != nil {
		return fmt.Errorf("name %q: %w", o.name, err)
	}
	if registry := tag.RegistryStr(); o.push && (registry == "" || registry == "localhost") {
		return fmt.Errorf("name %q has no registry to push to: use the form registry.example.net/kvnet:TAG", o.name)
	}
	img, err := build(o.binary, o.arch, o.version)
	if err != nil {
		return err
	}
	if err := tarball.WriteToFile(o.out, tag, img); err != nil {
		return fmt.Errorf("write %s: %w", o.out, err)
	}
	if !o.push {
		return nil
	}
	if err := remote.Write(tag, img, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
		return fmt.Errorf("push %s: %w", tag, err)
	}
	return nil
}

func build(binary, arch, version string) (v1.Image, error) {
	content, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return archive(content) })
	if err != nil {
		return nil, fmt.Errorf("pack %s: %w", binary, err)
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{Entrypoint: []string{"/kvnet"}, Env: []string{"PATH=/"}, Labels: map[string]string{
			"org.opencontainers.image.title": "kvnet", "org.opencontainers.image.version": version,
		}},
	})
	if err == nil {
		img, err = mutate.AppendLayers(img, layer)
	}
	if err != nil {
		return nil, fmt.Errorf("make the image: %w", err)
	}
	return img, nil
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
