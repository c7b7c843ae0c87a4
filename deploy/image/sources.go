package main

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
)

// sourceArch is the architecture of the lock's lines for the files of source packages.
const sourceArch = "source"

// sourceList tells those who have only the image where its sources are.
func sourceList(sources []debianPackage) []byte {
	text := []byte("The Debian packages in this image are unmodified. Their source code is in the file kvnet-openvswitch-VERSION-sources.tar\n" +
		"of kvnet's release, and in Debian's archive. These are the files, with their SHA-256:\n\n")
	for _, s := range sources {
		text = fmt.Appendf(text, "%s  %s/%s\n", s.sha256, s.mirrors[len(s.mirrors)-1], s.path)
	}
	return text
}

// writeSources writes the locked source packages as a tar archive. Licences such as the LGPL demand them beside the image.
func writeSources(ctx context.Context, o options) (err error) {
	sources, err := readLock(o, sourceArch)
	if err != nil {
		return err
	}
	out, err := os.Create(o.out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	w := tar.NewWriter(out)
	for _, s := range sources {
		content, err := s.fetch(ctx, o)
		if err != nil {
			return err
		}
		if err := addFile(w, "kvnet-openvswitch-sources/"+path.Base(s.path), 0o644, content); err != nil {
			return err
		}
	}
	return w.Close()
}
