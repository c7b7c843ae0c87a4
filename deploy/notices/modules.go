package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// module is one of somebody else. The exported fields are those of go list.
type module struct {
	Path, Version, Dir string
	Main               bool
	Replace            *module

	source string
	// linkedDirs are the directories of its linked packages and embedded files, and those above them, relative to Dir.
	// Code that a module has copied often has its own licence there.
	linkedDirs map[string]bool
}

type listedPackage struct {
	Dir, Root  string
	EmbedFiles []string
	Module     *module
}

// linkedModules returns the standard library, and then the modules by path.
func linkedModules(ctx context.Context, arch string, commands []string) ([]*module, error) {
	list := exec.CommandContext(ctx, "go", append([]string{"list", "-deps", "-json=Dir,Root,EmbedFiles,Module"}, commands...)...)
	list.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+arch)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	modules := map[string]*module{}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); {
		var p listedPackage
		if err := packages.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		switch m := p.Module; {
		case m == nil:
			modules[""] = standardLibrary(p.Root)
		case !m.Main:
			if modules[m.Path] == nil {
				m.source = m.proxyURL()
				m.linkedDirs = map[string]bool{".": true}
				modules[m.Path] = m
			}
			modules[m.Path].link(p)
		}
	}
	return slices.SortedFunc(maps.Values(modules), func(a, b *module) int { return strings.Compare(a.Path, b.Path) }), nil
}

// standardLibrary takes Go's licence from a module inside it, because distributions move the one in GOROOT.
func standardLibrary(goroot string) *module {
	return &module{
		Path: "Go", Version: runtime.Version(), Dir: filepath.Join(goroot, "src/vendor/golang.org/x/net"),
		source: "https://go.dev/dl/", linkedDirs: map[string]bool{".": true},
	}
}

func (m *module) link(p listedPackage) {
	relative := filepath.Join(".", strings.TrimPrefix(p.Dir, m.Dir))
	dirs := []string{relative}
	for _, file := range p.EmbedFiles {
		dirs = append(dirs, filepath.Join(relative, filepath.Dir(file)))
	}
	for _, dir := range dirs {
		for ; !m.linkedDirs[dir]; dir = filepath.Dir(dir) {
			m.linkedDirs[dir] = true
		}
	}
}

var upperCase = regexp.MustCompile(`[A-Z]`)

func (m *module) proxyURL() string {
	if m.Replace != nil {
		return m.Replace.proxyURL()
	}
	return "https://proxy.golang.org/" + strings.ToLower(upperCase.ReplaceAllString(m.Path+"/@v/"+m.Version, "!$0")) + ".zip"
}
