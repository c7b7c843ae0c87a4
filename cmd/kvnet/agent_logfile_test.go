package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestTheConnectionLogFollowsItsPath(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(path string) error{
		"deleted":           os.Remove,
		"directory deleted": func(path string) error { return os.RemoveAll(filepath.Dir(path)) },
		"renamed":           func(path string) error { return os.Rename(path, path+".1") },
		"replaced":          func(path string) error { return errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600)) },
		"truncated":         func(path string) error { return os.Truncate(path, 0) },
	} {
		flags := logFileFlags{path: filepath.Join(t.TempDir(), "log", "connections.log"), maxMiB: 1, backups: 1}
		w := flags.writer(io.Discard)
		write := func(line string) error {
			_, err := io.WriteString(w, line)
			return err
		}
		for range 2 { // with a file that the last write has created, and with an older one
			if err := errors.Join(write("a\n"), disturb(flags.path), write("b\n"), write("c\n")); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if got, err := os.ReadFile(flags.path); string(got) != "b\nc\n" {
				t.Errorf("%s: the file has %q, want the last two lines: %v", name, got, err)
				break
			}
		}
	}
}
