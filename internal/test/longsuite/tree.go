package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// programs are the binaries that labs run.
const programs = "./cmd/..."

// inputs are the checksums of all that can change a test's result.
type inputs struct {
	// Build covers the sources of the test's binary and of the programs, the stack, and all files but sources and Markdown.
	Build string
	// Manual covers all Markdown, and Sources all Go files. They are empty for a test that has opened no such file.
	Manual, Sources string `json:",omitzero"`
}

// match reports whether a result with these inputs holds today.
func (in inputs) match(today inputs) bool {
	return in.Build == today.Build && (in.Manual == "" || in.Manual == today.Manual) && (in.Sources == "" || in.Sources == today.Sources)
}

// testPackage is a package that the suite has been asked to run.
type testPackage struct {
	tests   []string
	inputs  inputs
	shipped bool
}

// tree is the checkout as it was when the run began.
type tree struct {
	packages map[string]testPackage // by directory
	versions map[string]fileVersion
}

type fileVersion struct{ size, modified int64 }

// goPackage has what "go list" says of a package.
type goPackage struct {
	ImportPath, Dir, ForTest  string
	Deps, Match               []string
	GoFiles, IgnoredGoFiles   []string
	TestGoFiles, XTestGoFiles []string
	EmbedFiles                []string
	Module                    *struct{ Main bool }
}

func readTree(ctx context.Context, o options) (*tree, error) {
	versions, err := listFiles(ctx)
	if err != nil {
		return nil, err
	}
	sums, err := checksumFiles(versions)
	if err != nil {
		return nil, err
	}
	toolchain, err := output(ctx, "go", "env", "GOVERSION", "GOFLAGS")
	if err != nil {
		return nil, err
	}
	listed, err := listPackages(ctx, slices.Concat(o.packages, o.shipped, []string{programs}))
	if err != nil {
		return nil, err
	}

	var manual, sources, others []string
	for file := range versions {
		switch path.Ext(file) {
		case ".md":
			manual = append(manual, file)
		case ".go":
			sources = append(sources, file)
		default:
			others = append(others, file)
		}
	}
	for _, p := range listed {
		if p.ForTest == "" && slices.Contains(p.Match, programs) {
			others = append(others, listed.sourcesOf(p)...)
		}
	}
	common := checksum(o.stack, string(toolchain), os.Getenv("RAPID_SEED"), sums.of(others))
	all := inputs{Manual: sums.of(manual), Sources: sums.of(sources)}

	t := &tree{packages: map[string]testPackage{}, versions: versions}
	for _, p := range listed {
		binary, hasTests := listed[p.ImportPath+".test"]
		if !hasTests || !p.matches(o.packages) {
			continue
		}
		tests, err := p.tests()
		if err != nil {
			return nil, err
		}
		all.Build = checksum(common, sums.of(listed.sourcesOf(binary)))
		t.packages[p.Dir] = testPackage{tests: tests, inputs: all, shipped: p.matches(o.shipped)}
	}
	if len(t.packages) == 0 {
		return nil, fmt.Errorf("there are no tests in %s", strings.Join(o.packages, " "))
	}
	return t, nil
}

// checkUnchanged fails after an edit, because binaries are built and files are read throughout a run.
func (t *tree) checkUnchanged(ctx context.Context) error {
	now, err := listFiles(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	for _, files := range []map[string]fileVersion{now, t.versions} {
		for file := range files {
			if now[file] != t.versions[file] {
				return fmt.Errorf("%s has changed during the run", file)
			}
		}
	}
	return nil
}

// listFiles returns the files that git does not ignore.
func listFiles(ctx context.Context) (map[string]fileVersion, error) {
	names, err := output(ctx, "git", "-c", "safe.directory=*", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	versions := map[string]fileVersion{}
	for name := range strings.FieldsFuncSeq(string(names), func(r rune) bool { return r == 0 }) {
		info, err := os.Stat(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err == nil && !info.IsDir() {
			versions[name] = fileVersion{info.Size(), info.ModTime().UnixNano()}
		}
	}
	return versions, nil
}

// checksums has the checksum of each file.
type checksums map[string]string

func checksumFiles(files map[string]fileVersion) (checksums, error) {
	sums := checksums{}
	for name := range files {
		content, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		sums[name] = checksum(name, string(content))
	}
	return sums, nil
}

func (c checksums) of(files []string) string {
	var sums []string
	for _, name := range files {
		sums = append(sums, c[name])
	}
	slices.Sort(sums)
	return checksum(slices.Compact(sums)...)
}

func checksum(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%x", sum[:8])
}

// goPackages has the module's packages, their variants for tests and their test binaries, by import path.
type goPackages map[string]goPackage

func listPackages(ctx context.Context, patterns []string) (goPackages, error) {
	const fields = "-json=ImportPath,Dir,ForTest,Deps,Match,GoFiles,IgnoredGoFiles,TestGoFiles,XTestGoFiles,EmbedFiles,Module"
	text, err := output(ctx, "go", append([]string{"list", "-test", "-deps", fields}, patterns...)...)
	if err != nil {
		return nil, err
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	listed := goPackages{}
	for decoder := json.NewDecoder(bytes.NewReader(text)); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the list of packages: %w", err)
		}
		if p.Module == nil || !p.Module.Main { // go.sum stands for the others
			continue
		}
		if p.Dir, err = filepath.Rel(root, p.Dir); err != nil {
			return nil, err
		}
		listed[p.ImportPath] = p
	}
	return listed, nil
}

// sourcesOf returns the files from which a binary is built, also with other build tags. Unlike the binary's own checksum,
// theirs needs no compiler, so a short run builds only the tests that it gets to.
func (all goPackages) sourcesOf(binary goPackage) (files []string) {
	for _, name := range append([]string{binary.ImportPath}, binary.Deps...) {
		p := all[name]
		for _, file := range slices.Concat(p.GoFiles, p.IgnoredGoFiles, p.EmbedFiles) {
			if p.ForTest != "" || !strings.HasSuffix(file, "_test.go") {
				files = append(files, path.Join(p.Dir, file))
			}
		}
	}
	return files
}

func (p goPackage) matches(patterns []string) bool {
	return slices.ContainsFunc(p.Match, func(pattern string) bool { return slices.Contains(patterns, pattern) })
}

var testFunction = regexp.MustCompile(`^(Test|Fuzz)(\P{Ll}|$)`)

// tests returns the names of the package's tests, fuzzers and examples that "go test" runs.
func (p goPackage) tests() (names []string, err error) {
	for _, name := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(p.Dir, name), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name != "TestMain" && testFunction.MatchString(f.Name.Name) {
				names = append(names, f.Name.Name)
			}
		}
		for _, example := range doc.Examples(file) {
			if example.Output != "" || example.EmptyOutput {
				names = append(names, "Example"+example.Name)
			}
		}
	}
	return names, nil
}

func output(ctx context.Context, program string, args ...string) ([]byte, error) {
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w\n%s", program, args[0], err, &complaint)
	}
	return out, nil
}
