package statuspage

import (
	"io/fs"
	"path"
	"regexp"
	"testing"
)

func TestEveryFileHasATypeAndLoadsOnlyFilesBesideIt(t *testing.T) {
	reference := regexp.MustCompile(`(?m)^import .* from '(?:\./)?([^']*)';$|(?:src|<link [^>]*href)="([^"#][^"]*)"`)
	names, err := fs.Glob(files, "*/*")
	if err != nil {
		t.Fatal(err)
	}
	references := 0
	for _, name := range names {
		f, ok := Lookup(path.Base(name))
		if !ok || f.ContentType == "" || len(f.Content) == 0 {
			t.Errorf("%s: found %t, type %q, %d bytes", name, ok, f.ContentType, len(f.Content))
		}
		for _, m := range reference.FindAllStringSubmatch(string(f.Content), -1) {
			references++
			if _, ok := Lookup(m[1] + m[2]); !ok {
				t.Errorf("%s loads %s, which is not a file of the page", name, m[1]+m[2])
			}
		}
	}
	if references < len(names) {
		t.Errorf("only %d references were found in %d files", references, len(names))
	}
}
