// Package statedir reads and writes the files that outlive an agent. A crash leaves each of them whole.
package statedir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/google/renameio/v2"
)

// Owner is the user and group of a file.
type Owner struct{ uid, gid int }

// Self returns the user and group of the process.
func Self() Owner { return Owner{os.Geteuid(), os.Getegid()} }

// OwnerOf returns the owner of a file.
func OwnerOf(path string) (Owner, error) {
	var st syscall.Stat_t
	err := syscall.Stat(path, &st)
	return Owner{int(st.Uid), int(st.Gid)}, err
}

// Dir is the state directory.
type Dir string

// Path returns that of a file in the directory.
func (d Dir) Path(name string) string { return filepath.Join(string(d), name) }

// Lock creates the directory and keeps other agents and Cleanup out of it.
func (d Dir) Lock() (unlock func(), err error) {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return nil, fmt.Errorf("--state-dir: %w", err)
	}
	dir, err := os.Open(string(d))
	if err != nil {
		return nil, fmt.Errorf("--state-dir: %w", err)
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		dir.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("an agent is running with --state-dir %s; stop it first", d)
		}
		return nil, fmt.Errorf("lock %s: %w", d, err)
	}
	return func() { dir.Close() }, nil
}

// ReadJSON leaves value unchanged if the file does not exist.
func (d Dir) ReadJSON(name string, value any) error {
	text, err := os.ReadFile(d.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, value)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", d.Path(name), err)
	}
	return nil
}

// WriteJSON replaces a file, unless it has that value.
func (d Dir) WriteJSON(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return d.write(name, text, Self())
}

// write replaces a file atomically, unless it has that content and owner. Only the owner can read it.
func (d Dir) write(name string, content []byte, o Owner) error {
	path := d.Path(name)
	if current, err := OwnerOf(path); err == nil && current.uid == o.uid {
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
			return nil
		}
	}
	RemoveTempFiles(path)
	file, err := renameio.NewPendingFile(path, renameio.WithTempDir(string(d)), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return WriteError(path, err)
	}
	defer func() { _ = file.Cleanup() }() // has nothing to do after a successful rename
	if _, err = file.Write(content); err == nil && o.uid != Self().uid {
		err = file.Chown(o.uid, o.gid)
	}
	if err == nil {
		err = file.CloseAtomicallyReplace()
	}
	return WriteError(path, err)
}

// Remove deletes a file, and calls removed if it existed.
func Remove(path string, removed func(path string)) error {
	RemoveTempFiles(path)
	err := os.Remove(path)
	if err == nil {
		removed(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RemoveTempFiles removes what a killed agent has left of its attempts to replace a file.
func RemoveTempFiles(path string) {
	dir, name := filepath.Split(path)
	entries, _ := os.ReadDir(dir) // leftovers only waste space
	for _, entry := range entries {
		if number, ok := strings.CutPrefix(entry.Name(), "."+name); ok && number != "" && strings.Trim(number, "0123456789") == "" {
			_ = os.Remove(filepath.Join(dir, entry.Name()))
		}
	}
}

// WriteError names path in place of the temporary file, whose name differs with each attempt.
func WriteError(path string, err error) error {
	if err == nil {
		return nil
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno
	}
	return fmt.Errorf("write %s: %w", path, err)
}
