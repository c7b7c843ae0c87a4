// Command notices writes the licences and notices of all that is linked into some commands. It fails for a module without a licence.
//
//	notices -arch ARCH -out FILE PACKAGE…
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

func main() {
	arch := flag.String("arch", runtime.GOARCH, "the architecture of the binaries")
	out := flag.String("out", "", "the file to write")
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	text, err := notices(ctx, *arch, flag.Args()...)
	cancel()
	if err == nil {
		err = os.WriteFile(*out, text, 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "notices:", err)
		os.Exit(1)
	}
}

func notices(ctx context.Context, arch string, commands ...string) ([]byte, error) {
	modules, err := linkedModules(ctx, arch, commands)
	if err != nil {
		return nil, err
	}
	text := bytes.NewBufferString("kvnet's binaries contain the software below, unmodified. Each entry says where to get its source code.\n")
	for _, m := range modules {
		if err := m.write(text); err != nil {
			return nil, fmt.Errorf("%s %s: %w", m.Path, m.Version, err)
		}
	}
	return text.Bytes(), nil
}

var (
	licenceFile = regexp.MustCompile(`(?i)^((un|mit-)?licen[cs]e|copying)`)
	noticeFile  = regexp.MustCompile(`(?i)^(notice|patents|copyright|third.party)|\.licen[cs]e`)
)

// write adds the module's entry.
func (m *module) write(text *bytes.Buffer) error {
	fmt.Fprintf(text, "\n%s\n%s %s\nSource: %s\n", strings.Repeat("=", 80), m.Path, m.Version, m.source)
	licensed := false
	for _, dir := range slices.Sorted(maps.Keys(m.linkedDirs)) {
		entries, err := os.ReadDir(filepath.Join(m.Dir, dir))
		if err != nil {
			return err
		}
		for _, entry := range entries {
			name := entry.Name()
			isLicence := licenceFile.MatchString(name)
			if entry.IsDir() || filepath.Ext(name) == ".go" || !isLicence && !noticeFile.MatchString(name) {
				continue
			}
			content, err := os.ReadFile(filepath.Join(m.Dir, dir, name))
			if err != nil {
				return err
			}
			fmt.Fprintf(text, "\n--- %s\n\n%s\n", filepath.Join(dir, name), bytes.TrimRight(content, "\n"))
			licensed = licensed || isLicence && dir == "." && len(content) > 0
		}
	}
	if !licensed {
		return fmt.Errorf("no licence file in %s", m.Dir)
	}
	return nil
}
