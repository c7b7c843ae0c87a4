package doctest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	repository = os.DirFS("../../..")

	codeBlock   = regexp.MustCompile("(?ms)^```.*?^```")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
	localLink   = regexp.MustCompile(`\]\(([^):]+)\)`)
	sourcePath  = regexp.MustCompile("`((?:agent|agentapi|cli|cluster|cmd|deploy|docs|handlers|integration|internal|model|northbound|openapi|server|southbound)/[\\w/.-]+)`")
	makeTarget  = regexp.MustCompile("`make ([a-z][a-z-]*)[ `]")
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// prose reads a file of the repository without its fenced code blocks.
func prose(t *testing.T, name string) string {
	t.Helper()
	return codeBlock.ReplaceAllString(read(t, name), "")
}

// eachReference calls check with the first group of every match in every page.
func eachReference(t *testing.T, reference *regexp.Regexp, check func(page, target string)) {
	t.Helper()
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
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

// deploy/package/files installs these with the manual.
var installedFile = regexp.MustCompile(`^(docs/|deploy/examples/|integration/compat/releases.txt$|\w+\.md$|LICENSE$|NOTICE$)`)

func TestLinksResolveInThePackages(t *testing.T) {
	eachReference(t, localLink, func(page, link string) {
		if file, _, _ := strings.Cut(link, "#"); file != "" && !installedFile.MatchString(path.Join(path.Dir(page), file)) {
			t.Errorf("%s links to %s, which the packages lack", page, link)
		}
	})
}

func TestTheIndexListsEveryPage(t *testing.T) {
	const index = "docs/README.md"
	text := prose(t, index)
	eachReference(t, regexp.MustCompile(`(?m)^# (.*)`), func(page, _ string) {
		name, inManual := strings.CutPrefix(page, "docs/")
		if inManual && page != index && !strings.Contains(text, "]("+name+")") {
			t.Errorf("%s does not link to %s", index, name)
		}
	})
}

func TestNamedPathsExist(t *testing.T) {
	eachReference(t, sourcePath, func(page, name string) {
		if _, err := fs.Stat(repository, path.Clean(name)); err != nil {
			t.Errorf("%s: %v", page, err)
		}
	})
}

func TestNamedMakeTargetsExist(t *testing.T) {
	makefile := prose(t, "Makefile") + prose(t, ".ci/suites.mk")
	eachReference(t, makeTarget, func(page, target string) {
		if !regexp.MustCompile(`(?m)^([\w-]+ )*` + target + `( [\w-]+)*:`).MatchString(makefile) {
			t.Errorf("%s: the Makefile has no target %s", page, target)
		}
	})
}

// Messages, comments, the chart and the packages name pages, headings and rows of the manual too.
func TestReferencesInCodeResolve(t *testing.T) {
	var (
		page       = regexp.MustCompile(`docs/[\w/-]+\.md(#[\w-]+)?`)
		section    = regexp.MustCompile(`"([A-Z][^"\n]+)" (?:in|of) (?:kvnet's )?(docs/[\w/-]+\.md)`)
		row        = regexp.MustCompile(`\brows? ([A-Z]-\w+) of docs/develop/onos-differences`)
		deviations = prose(t, "docs/develop/onos-differences.md")
	)
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", ".venv", "bin", "node_modules", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		text := read(t, name)
		if !strings.Contains(text, "docs/") || strings.Contains(text, "\x00") {
			return nil
		}
		for _, link := range page.FindAllString(text, -1) {
			checkLink(t, name, ".", link)
		}
		for _, m := range section.FindAllStringSubmatch(text, -1) {
			checkLink(t, name, ".", m[2]+"#"+anchors("# " + m[1])[0])
		}
		for _, m := range row.FindAllStringSubmatch(text, -1) {
			if !regexp.MustCompile(`(?m)^\| ([^|]*, )?` + m[1] + `(,| \|)`).MatchString(deviations) {
				t.Errorf("%s: docs/develop/onos-differences.md has no row %s", name, m[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
