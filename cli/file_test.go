package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestCreateFileIsAtomicPrivateAndNeverOverwrites(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "backup")
	create := func(content string, failure error) error {
		return createFile(name, func(w io.Writer) error {
			_, err := io.WriteString(w, content)
			return errors.Join(err, failure)
		})
	}
	if err := create("part", io.ErrUnexpectedEOF); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("interrupted write: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("an interrupted write left %v, %v", left, err)
	}
	if err := create("first", nil); err != nil {
		t.Fatal(err)
	}
	if err := create("second", nil); !errors.Is(err, os.ErrExist) {
		t.Errorf("second write: %v", err)
	}
	if content, err := os.ReadFile(name); err != nil || string(content) != "first" {
		t.Errorf("content %q, %v", content, err)
	}
	if info, err := os.Stat(name); err != nil || info.Mode() != 0o600 {
		t.Errorf("file %v, %v", info, err)
	}
}
