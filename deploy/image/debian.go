package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"pault.ag/go/debian/deb"
)

// switchPath finds kvnet and Debian's programs. A package script, which does not run here, would link ovs-vswitchd.
const switchPath = "PATH=/:/usr/bin:/usr/sbin:/usr/lib/openvswitch-switch"

// wantedFiles are the programs, libraries, schema and licences. The scripts of the packages need a shell or Python.
var wantedFiles = regexp.MustCompile(`^usr/(s?bin/ovs(-(app|dp|of|vs)ctl|db-[a-z]+)|lib/openvswitch-switch/[^/]+|` +
	`lib(64|/[^/]+-linux-gnu)?/[^/]+\.so[.0-9]*|share/openvswitch/vswitch\.ovsschema|share/doc/[^/]+/copyright)$`)

const maxPackageSize = 64 << 20

// debianPackage is a line of the lock file.
type debianPackage struct {
	sha256, path string
	// mirrors are tried in order. Debian's drop a version when the next one appears, and its archive keeps all.
	mirrors []string
}

// readLock returns the packages of an architecture.
func readLock(o options) (packages []debianPackage, err error) {
	text, err := os.ReadFile(o.lock)
	if err != nil {
		return nil, err
	}
	var snapshot string
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case len(f) == 2 && f[0] == "snapshot":
			snapshot = f[1]
		case len(f) == 3 && f[0] == o.arch:
			packages = append(packages, debianPackage{f[1], f[2], mirrorsOf(f[2], o.mirror, snapshot)})
		}
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("%s has no packages for %s", o.lock, o.arch)
	}
	return packages, nil
}

// mirrorsOf returns the archives that may have a file. Security updates are in their own, beside the main one.
func mirrorsOf(file, mirror, snapshot string) []string {
	var suffix string
	if strings.HasPrefix(file, "pool/updates/") {
		suffix = "-security"
	}
	mirrors := []string{strings.TrimSuffix(mirror, "/") + suffix}
	if snapshot != "" {
		mirrors = append(mirrors, "https://snapshot.debian.org/archive/debian"+suffix+"/"+snapshot)
	}
	return mirrors
}

func (p debianPackage) matches(content []byte) bool {
	return fmt.Sprintf("%x", sha256.Sum256(content)) == p.sha256
}

// fetch returns the package from a cache directory, or downloads it there.
func (p debianPackage) fetch(ctx context.Context, cache string) ([]byte, error) {
	file := filepath.Join(cache, path.Base(p.path))
	if content, err := os.ReadFile(file); err == nil && p.matches(content) {
		return content, nil
	}
	var failures error
	for _, mirror := range p.mirrors {
		content, err := download(ctx, mirror+"/"+p.path)
		if err == nil && p.matches(content) {
			return content, errors.Join(os.MkdirAll(cache, 0o755), os.WriteFile(file, content, 0o644))
		}
		if err == nil {
			err = errors.New("its SHA-256 differs from the lock file")
		}
		failures = errors.Join(failures, fmt.Errorf("%s/%s: %w", mirror, p.path, err))
	}
	return nil, failures
}

func download(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxPackageSize))
}

// debianArchive returns the wanted files of the locked packages as a tar archive.
func debianArchive(ctx context.Context, o options) ([]byte, error) {
	packages, err := readLock(o)
	if err != nil {
		return nil, err
	}
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	for _, p := range packages {
		content, err := p.fetch(ctx, filepath.Join(filepath.Dir(o.out), "debian"))
		if err != nil {
			return nil, err
		}
		if err := unpack(w, content); err != nil {
			return nil, fmt.Errorf("unpack %s: %w", p.path, err)
		}
	}
	for _, dir := range []string{"lib", "lib64"} { // programs name their loader there
		err = errors.Join(err, w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: dir, Linkname: "usr/" + dir, Mode: 0o777}))
	}
	err = errors.Join(err, w.Close())
	return files.Bytes(), err
}

func unpack(w *tar.Writer, content []byte) error {
	p, err := deb.Load(bytes.NewReader(content), "")
	if err != nil {
		return err
	}
	defer p.Close()
	for {
		h, err := p.Data.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		name := path.Clean(h.Name)
		if !wantedFiles.MatchString(name) {
			continue
		}
		if err := w.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: name, Linkname: h.Linkname, Mode: h.Mode, Size: h.Size}); err != nil {
			return err
		}
		if _, err := io.Copy(w, p.Data); err != nil {
			return err
		}
	}
}
