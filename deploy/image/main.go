// Command image makes a container image of a static binary of kvnet, without Docker and without
// a base image. It writes the archive that ctr, docker and podman import, and can push the
// image to a registry. Several architectures get an archive each, and one tag.
//
// The image has the binary, the small CNI plugin, the licence files and nothing else. All certificates that
// kvnet needs are files that its settings name, and it writes to its data directory only.
// With -openvswitch it also has Debian's Open vSwitch, for `kvnet switch`.
//
// The same binary gives the same image: nothing in it depends on time or place.
package main

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// options are the command's flags.
type options struct {
	binary, arch, version string
	plugin, notices       string // may be empty
	source                string // the repository's URL; may be empty
	name, out             string
	licenses              string // the directory with licenseFiles
	push, immutable       bool
	onlySources           bool
	lock, mirror          string // of Debian's packages; no lock file: the image has none
	retryPause            time.Duration
}

const archPlaceholder = "{arch}"

// forArch returns the options for one of the architectures.
func (o options) forArch(arch string) options {
	o.arch = arch
	o.binary = strings.ReplaceAll(o.binary, archPlaceholder, arch)
	o.plugin = strings.ReplaceAll(o.plugin, archPlaceholder, arch)
	o.notices = strings.ReplaceAll(o.notices, archPlaceholder, arch)
	o.out = strings.ReplaceAll(o.out, archPlaceholder, arch)
	return o
}

// licenseFiles must accompany the binary (Apache-2.0, section 4).
var licenseFiles = []string{"LICENSE", "NOTICE"}

func main() {
	o := options{retryPause: firstPause}
	flag.StringVar(&o.binary, "binary", "", "the static binary")
	flag.StringVar(&o.plugin, "plugin", "", "the static kvnet-cni; without it the agent installs the binary as the CNI plugin")
	flag.StringVar(&o.arch, "arch", "", "its architecture, as GOARCH has it, or several with commas; each replaces {arch} in -binary, -plugin, -notices and -out")
	flag.StringVar(&o.version, "version", "", "the binary's version, for the image's label")
	flag.StringVar(&o.name, "name", "localhost/kvnet:latest", "the image's repository and tag")
	flag.StringVar(&o.out, "out", "", "the archive to write")
	flag.StringVar(&o.licenses, "licenses", ".", "the directory with LICENSE and NOTICE")
	flag.StringVar(&o.notices, "notices", "", "the output of deploy/notices for the binaries")
	flag.StringVar(&o.source, "source", "", "the URL of the source repository, for the image's label")
	flag.BoolVar(&o.immutable, "immutable", false, "refuse to push to a tag that has another image")
	flag.BoolVar(&o.onlySources, "only-sources", false, "write the source packages of -openvswitch to -out, and no image")
	flag.BoolVar(&o.push, "push", false, "also push the image, with the credentials of docker login or podman login")
	flag.StringVar(&o.lock, "openvswitch", "", "add the packages in this lock file, and -openvswitch to the repository's name")
	flag.StringVar(&o.mirror, "mirror", "http://deb.debian.org/debian", "where to download those packages; security updates come from this URL with -security")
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
	if o.onlySources {
		return writeSources(ctx, o)
	}
	tag, err := name.NewTag(o.name, name.WithDefaultRegistry(""))
	if err != nil {
		return fmt.Errorf("name %q: %w", o.name, err)
	}
	if registry := tag.RegistryStr(); o.push && (registry == "" || registry == "localhost") {
		return fmt.Errorf("name %q has no registry to push to: use the form registry.example.net/kvnet:TAG", o.name)
	}
	if o.lock != "" {
		if tag, err = name.NewTag(tag.Context().Name()+"-openvswitch:"+tag.TagStr(), name.WithDefaultRegistry("")); err != nil {
			return fmt.Errorf("name %q: %w", o.name, err)
		}
	}
	manifest, err := writeArchives(ctx, o, tag)
	if err != nil || !o.push {
		return err
	}
	if err := push(ctx, tag, manifest, o.immutable); err != nil {
		return fmt.Errorf("push %s: %w", tag, err)
	}
	return nil
}

// writeArchives writes the archive of each architecture. It returns the only image, or an index of all.
func writeArchives(ctx context.Context, o options, tag name.Tag) (remote.Taggable, error) {
	arches := strings.Split(o.arch, ",")
	if len(arches) == 1 {
		return writeArchive(ctx, o.forArch(o.arch), tag)
	}
	for _, file := range []string{o.binary, o.plugin, o.out} {
		if file != "" && !strings.Contains(file, archPlaceholder) {
			return nil, fmt.Errorf("%s cannot serve several architectures: put %s into its path", file, archPlaceholder)
		}
	}
	index := mutate.IndexMediaType(empty.Index, types.DockerManifestList) // the images have Docker's format too
	for _, arch := range arches {
		img, err := writeArchive(ctx, o.forArch(arch), tag)
		if err != nil {
			return nil, err
		}
		platform := &v1.Platform{OS: "linux", Architecture: arch}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: platform}})
	}
	return index, nil
}

func writeArchive(ctx context.Context, o options, tag name.Tag) (v1.Image, error) {
	img, err := build(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := tarball.WriteToFile(o.out, tag, img); err != nil {
		return nil, fmt.Errorf("write %s: %w", o.out, err)
	}
	return img, nil
}

func build(ctx context.Context, o options) (v1.Image, error) {
	files, err := archive(o)
	if err != nil {
		return nil, err
	}
	archives, config := [][]byte{files}, v1.Config{Entrypoint: []string{"/kvnet"}, Env: []string{"PATH=/"}, Labels: map[string]string{
		"org.opencontainers.image.title": "kvnet", "org.opencontainers.image.version": o.version,
		"org.opencontainers.image.licenses": "Apache-2.0",
	}}
	if o.source != "" {
		config.Labels["org.opencontainers.image.source"] = o.source
	}
	if o.lock != "" {
		if files, err = debianArchive(ctx, o); err != nil {
			return nil, err
		}
		archives, config.Env = append(archives, files), []string{switchPath}
		delete(config.Labels, "org.opencontainers.image.licenses") // /usr/share/doc has those of the packages
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: o.arch, RootFS: v1.RootFS{Type: "layers"}, Config: config})
	for _, files := range archives {
		var layer v1.Layer
		if err == nil {
			layer, err = tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil })
		}
		if err == nil {
			img, err = mutate.AppendLayers(img, layer)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("make the image: %w", err)
	}
	return img, nil
}

// archive returns the files of the image as a tar archive.
func archive(o options) ([]byte, error) {
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	add := func(name, source string, mode int64) error {
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		return addFile(w, name, mode, content)
	}
	err := add("kvnet", o.binary, 0o755)
	if o.plugin != "" {
		err = errors.Join(err, add("kvnet-cni", o.plugin, 0o755))
	}
	for _, name := range licenseFiles {
		err = errors.Join(err, add(name, filepath.Join(o.licenses, name), 0o644))
	}
	if o.notices != "" {
		err = errors.Join(err, add("THIRD-PARTY-NOTICES", o.notices, 0o644))
	}
	err = errors.Join(err, w.Close())
	return files.Bytes(), err
}

func addFile(w *tar.Writer, name string, mode int64, content []byte) error {
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content))}); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}
