package main

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
)

func contents(t *testing.T, archive io.ReadCloser) map[string]string {
	t.Helper()
	defer archive.Close()
	files := map[string]string{}
	for r := tar.NewReader(archive); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		content, readErr := io.ReadAll(r)
		if err = errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		files[h.Name] = string(content)
	}
}

func TestEveryPackedPackageNeedsItsNoticeAndItsSource(t *testing.T) {
	const refers = copyright + "=See /usr/share/common-licenses/LGPL-2.1."
	for name, c := range map[string]struct {
		control string
		files   []string
		want    string
	}{
		"no notice":           {"", nil, "needs /" + copyright},
		"that of another":     {"", []string{"usr/share/doc/base/copyright"}, "needs /" + copyright},
		"a link to it":        {"", []string{"usr/share/doc/switch->base", "usr/share/doc/base/copyright"}, ""},
		"a dangling link":     {"", []string{"usr/share/doc/switch->base"}, "needs /usr/share/doc/base/copyright"},
		"no licence text":     {"", []string{refers}, "needs /usr/share/common-licenses/LGPL-2.1:"},
		"with the text":       {"", []string{refers, "usr/share/common-licenses/LGPL-2.1"}, ""},
		"another source":      {"Source: other\n", []string{copyright}, "lacks other_1.dsc"},
		"source's version":    {"Source: switch (2)\n", []string{copyright}, "lacks switch_2.dsc"},
		"source has an epoch": {"Source: switch (3:1)\n", []string{copyright}, ""},
	} {
		_, err := build(t.Context(), serving(t, debianFileWith(t, c.control, c.files...)))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestTheImageSaysWhatItHasAndWhereThatIsFrom(t *testing.T) {
	served := debianFile(t, "etc/debian_version=13.1", "usr/lib/os-release=ID=debian")
	o := serving(t, served)
	o.notices = "../../NOTICE"
	o.source = "https://git.example.net/kvnet"
	img, err := build(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	files := contents(t, mutate.Extract(img))
	for name, want := range map[string]string{
		"var/lib/dpkg/status.d/switch": "Package: switch\nStatus: install ok installed\nVersion: 1\nArchitecture: arm64\n",
		"etc/debian_version":           "13.1",
		"usr/lib/os-release":           "ID=debian",
		"usr/share/doc/SOURCES":        "/pool/switch_1.dsc",
		"THIRD-PARTY-NOTICES":          "Copyright",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s has %q, want %q", name, files[name], want)
		}
	}
	if c, err := img.ConfigFile(); err != nil || c.Config.Labels["org.opencontainers.image.source"] != o.source {
		t.Errorf("configuration %+v, %v", c, err)
	}

	o.onlySources = true
	if err := run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	sources, err := os.Open(o.out)
	if err != nil {
		t.Fatal(err)
	}
	if got := contents(t, sources); len(got) != 1 || got["kvnet-openvswitch-sources/switch_1.dsc"] != string(served) {
		t.Errorf("the archive has %d files, and should have only the locked source", len(got))
	}
}
