package doctest

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	repository = os.DirFS("../..")

	codeBlock   = regexp.MustCompile("(?ms)^```.*?^```")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
	localLink   = regexp.MustCompile(`\]\(([^):]+)\)`)
	sourcePath  = regexp.MustCompile("`((?:cluster|cmd|deploy|docs|handlers|integration|internal|model|northbound|openapi|southbound)/[\\w/.-]+)`")
	makeTarget  = regexp.MustCompile("`make ([a-z][a-z-]*)[ `]")
)

// prose reads a file of the repository without its fenced code blocks.
func prose(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return codeBlock.ReplaceAllString(string(text), "")
}

// eachReference calls check with the first group of every match in every page.
func eachReference(t *testing.T, reference *regexp.Regexp, check func(page, target string)) {
	t.Helper()
	for _, pattern := range []string{"*.md", "docs/*.md"} {
		pages, err := fs.Glob(repository, pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("no page matches %s: %v", pattern, err)
		}
		for _, page := range pages {
			for _, m := range reference.FindAllStringSubmatch(prose(t, page), -1) {
				check(page, m[1])
			}
		}
	}
}

// anchors returns the fragments that GitHub derives from the headings.
func anchors(text string) (out []string) {
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		out = append(out, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return out
}

// checkLink checks a link in the file source, which is relative to dir.
func checkLink(t *testing.T, source, dir, link string) {
	t.Helper()
	file, anchor, _ := strings.Cut(link, "#")
	target := source
	if file != "" {
		target = path.Join(dir, file)
	}
	if _, err := fs.Stat(repository, target); err != nil {
		t.Errorf("%s links to %s: %v", source, link, err)
	} else if anchor != "" && !slices.Contains(anchors(prose(t, target)), anchor) {
		t.Errorf("%s links to %s: no such heading", source, link)
	}
}

func TestLinksResolve(t *testing.T) {
	eachReference(t, localLink, func(page, link string) { checkLink(t, page, path.Dir(page), link) })
}

func TestNamedPathsExist(t *testing.T) {
	eachReference(t, sourcePath, func(page, name string) {
		if _, err := fs.Stat(repository, path.Clean(name)); err != nil {
			t.Errorf("%s: %v", page, err)
		}
	})
}

func TestNamedMakeTargetsExist(t *testing.T) {
	makefile := prose(t, "Makefile")
	eachReference(t, makeTarget, func(page, target string) {
		if !regexp.MustCompile(`(?m)^([\w-]+ )*` + target + `( [\w-]+)*:`).MatchString(makefile) {
			t.Errorf("%s: the Makefile has no target %s", page, target)
		}
	})
}

// Messages and comments name pages, headings and rows of the manual too.
func TestReferencesInCodeResolve(t *testing.T) {
	var (
		page       = regexp.MustCompile(`docs/[a-z-]+\.md(#[\w-]+)?`)
		row        = regexp.MustCompile(`\brows? ([A-Z]-\w+) of docs/deviations`)
		deviations = prose(t, "docs/deviations.md")
	)
	err := fs.WalkDir(repository, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".go" {
			return err
		}
		code, err := fs.ReadFile(repository, name)
		if err != nil || !bytes.Contains(code, []byte("docs/")) {
			return err
		}
		for _, link := range page.FindAllString(string(code), -1) {
			checkLink(t, name, ".", link)
		}
		for _, m := range row.FindAllStringSubmatch(string(code), -1) {
			if !regexp.MustCompile(`(?m)^\| ([^|]*, )?` + m[1] + `(,| \|)`).MatchString(deviations) {
				t.Errorf("%s: docs/deviations.md has no row %s", name, m[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
