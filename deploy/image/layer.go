package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"pault.ag/go/debian/deb"
)

// switchPath finds kvnet and Debian's programs. A package script, which does not run here, would link ovs-vswitchd.
const switchPath = "PATH=/:/usr/bin:/usr/sbin:/usr/lib/openvswitch-switch"

var (
	// programFiles are the programs, libraries and schema. The scripts of the packages need a shell or Python.
	programFiles = regexp.MustCompile(`^usr/(s?bin/ovs(-(app|dp|of|vs)ctl|db-[a-z]+)|lib/openvswitch-switch/[^/]+|` +
		`lib(64|/[^/]+-linux-gnu)?/[^/]+\.so[.0-9]*|share/openvswitch/vswitch\.ovsschema)$`)
	// noticeFiles include a package's directory, which may be a link to that of another.
	noticeFiles = regexp.MustCompile(`^usr/share/(doc/[^/]+(/copyright|/NOTICE[^/]*)?|common-licenses/[^/]+)$`)
	// releaseFiles tell scanners the distribution.
	releaseFiles = regexp.MustCompile(`^((etc|usr/lib)/os-release|etc/debian_version)$`)

	commonLicence = regexp.MustCompile(`usr/share/common-licenses/[\w.-]*\w`)
)

// debianLayer is a tar archive of the files that the image takes from Debian's packages.
type debianLayer struct {
	w        *tar.Writer
	packages []deb.Control
	// notices has the contents of the noticeFiles, and links the targets of those that are links.
	notices, links map[string]string
}

// debianArchive returns the layer of the locked packages.
func debianArchive(ctx context.Context, o options) ([]byte, error) {
	packages, err := readLock(o, o.arch)
	if err != nil {
		return nil, err
	}
	sources, err := readLock(o, sourceArch)
	if err != nil {
		return nil, err
	}
	var files bytes.Buffer
	l := &debianLayer{w: tar.NewWriter(&files), notices: map[string]string{}, links: map[string]string{}}
	for _, p := range packages {
		content, err := p.fetch(ctx, o)
		if err != nil {
			return nil, err
		}
		if err := l.unpack(content); err != nil {
			return nil, fmt.Errorf("unpack %s: %w", p.path, err)
		}
	}
	for _, p := range l.packages {
		err = errors.Join(err, l.checkNotice(p.Package), checkSource(p, sources), addFile(l.w, "var/lib/dpkg/status.d/"+p.Package, 0o644, status(p)))
	}
	for _, dir := range []string{"lib", "lib64"} { // programs name their loader there
		err = errors.Join(err, l.w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: dir, Linkname: "usr/" + dir, Mode: 0o777}))
	}
	err = errors.Join(err, addFile(l.w, "usr/share/doc/SOURCES", 0o644, sourceList(sources)), l.w.Close())
	return files.Bytes(), err
}

func (l *debianLayer) unpack(archive []byte) error {
	p, err := deb.Load(bytes.NewReader(archive), "")
	if err != nil {
		return err
	}
	defer p.Close()
	l.packages = append(l.packages, p.Control)
	for {
		h, err := p.Data.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		name := path.Clean(h.Name)
		isNotice := noticeFiles.MatchString(name)
		if h.Typeflag == tar.TypeDir || !isNotice && !programFiles.MatchString(name) && !releaseFiles.MatchString(name) {
			continue
		}
		if err := l.w.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: name, Linkname: h.Linkname, Mode: h.Mode, Size: h.Size}); err != nil {
			return err
		}
		content, err := io.ReadAll(io.TeeReader(p.Data, l.w))
		if err != nil {
			return err
		}
		if isNotice && h.Typeflag == tar.TypeSymlink {
			l.links[name] = path.Join(path.Dir(name), h.Linkname)
		} else if isNotice {
			l.notices[name] = string(content)
		}
	}
}

func (l *debianLayer) resolve(name string) string { return cmp.Or(l.links[name], name) }

// checkNotice requires the copyright file of a package, and the licences to which that refers.
func (l *debianLayer) checkNotice(name string) error {
	file := l.resolve("usr/share/doc/"+name) + "/copyright"
	for _, needed := range append(commonLicence.FindAllString(l.notices[file], -1), file) {
		if l.notices[l.resolve(needed)] == "" {
			return fmt.Errorf("the notice of %s needs /%s: add the package with that file to deploy/image/lock", name, needed)
		}
	}
	return nil
}

// checkSource requires the source package of a binary one. Its field Source has only what differs from the package's own name and version.
func checkSource(p deb.Control, sources []debianPackage) error {
	name, version, _ := strings.Cut(cmp.Or(p.Source, p.Package), " ")
	version = cmp.Or(strings.Trim(version, "()"), p.Version.String())
	file := name + "_" + version[strings.Index(version, ":")+1:] + ".dsc" // without the epoch
	if !slices.ContainsFunc(sources, func(s debianPackage) bool { return path.Base(s.path) == file }) {
		return fmt.Errorf("the lock file lacks %s, the source of %s", file, p.Package)
	}
	return nil
}

// status returns what dpkg would record of a package, as far as scanners read it.
func status(p deb.Control) []byte {
	text := fmt.Appendf(nil, "Package: %s\nStatus: install ok installed\n", p.Package)
	for _, field := range []string{"Source", "Version", "Architecture", "Maintainer"} {
		if value := p.Values[field]; value != "" {
			text = fmt.Appendf(text, "%s: %s\n", field, value)
		}
	}
	return text
}
