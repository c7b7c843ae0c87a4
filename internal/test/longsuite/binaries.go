package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
)

// binary is the test binary of a package, or with an empty dir the programs.
type binary struct {
	dir  string
	race bool
}

// binaries builds each binary when a test first needs it.
type binaries struct {
	mu    sync.Mutex
	built map[binary]func() (string, error)
}

// path returns the test binary, or the directory of the programs.
func (all *binaries) path(ctx context.Context, b binary) (string, error) {
	all.mu.Lock()
	if all.built[b] == nil {
		all.built[b] = sync.OnceValues(func() (string, error) { return b.build(ctx) })
	}
	build := all.built[b]
	all.mu.Unlock()
	return build()
}

func (b binary) build(ctx context.Context) (string, error) {
	flavour, cgo := "plain", "CGO_ENABLED=0"
	if b.race {
		flavour, cgo = "race", "CGO_ENABLED=1"
	}
	out, err := filepath.Abs(filepath.Join(workDir, flavour, b.dir))
	if err != nil {
		return "", err
	}
	verb, packages, target := []string{"build"}, programs, out+"/"
	if b.dir != "" {
		out = filepath.Join(out, filepath.Base(out)+".test")
		verb, packages, target = []string{"test", "-c", "-vet=off"}, "./"+b.dir, out
	}
	args := slices.Concat(lowestPriority, []string{"go"}, verb, []string{fmt.Sprint("-race=", b.race), "-ldflags=-s -w", "-o", target, packages})
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), cgo)
	// An interrupt lets the go command end its compilers, and delete its temporary files.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = stopTimeout
	if complaint, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", packages, err, complaint)
	}
	return out, nil
}
