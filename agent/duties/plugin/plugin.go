// Package plugin installs the CNI plugin.
package plugin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"

	"kvnet/agent/duty"
	"kvnet/agent/statedir"
)

const (
	pluginName = "kvnet"
	// smallPlugin is the name of cmd/kvnet-cni in the image and the packages.
	smallPlugin = "kvnet-cni"
	// ownBinary stays readable after a package upgrade has replaced the file.
	ownBinary = "/proc/self/exe"
)

var task = duty.Task{Name: "plugin", Goal: "install the CNI plugin", Readiness: duty.MustPass}

// Duty owns the plugin's file.
type Duty struct {
	env       duty.Env
	dir       string
	installed os.FileInfo // nil: not yet
}

// New takes the CNI directory, which is empty if no plugin is to be installed.
func New(env duty.Env, dir string) *Duty { return &Duty{env: env, dir: dir} }

// Info implements duty.Duty.
func (*Duty) Info() duty.Info { return duty.Info{Tasks: []duty.Task{task}} }

// Apply implements duty.Duty.
func (d *Duty) Apply(context.Context, duty.Input) duty.Result { return task.Result(d.install()) }

// Cleanup leaves the plugin's ports, which go with the bridges.
func (d *Duty) Cleanup(_ context.Context, removed func(string)) error {
	if d.dir == "" {
		return nil
	}
	return statedir.Remove(filepath.Join(d.dir, pluginName), removed)
}

// pluginSource returns the small plugin beside the running binary, or else that binary. Another user's
// file does not count: the directory may be a shared one, and the plugin runs as root.
func pluginSource() string {
	binary, err := os.Executable()
	if err != nil {
		return ownBinary
	}
	small := filepath.Join(filepath.Dir(binary), smallPlugin)
	got, errSmall := statedir.OwnerOf(small)
	want, errOwn := statedir.OwnerOf(ownBinary)
	if errSmall != nil || errOwn != nil || got != want {
		return ownBinary
	}
	return small
}

// install copies the plugin into the CNI directory, unless it is there.
func (d *Duty) install() error {
	if d.dir == "" {
		return nil
	}
	path := filepath.Join(d.dir, pluginName)
	current, err := os.Stat(path)
	if err == nil && d.installed != nil && os.SameFile(current, d.installed) && current.ModTime().Equal(d.installed.ModTime()) {
		return nil
	}
	if source := pluginSource(); err != nil || current.Mode().Perm() != 0o755 || !sameContent(path, source) {
		if err := copyExecutable(path, source); err != nil {
			return statedir.WriteError(path, err)
		}
		d.env.Log.Info("CNI plugin installed", "path", path, "from", source)
	}
	d.installed, err = os.Stat(path)
	return err
}

func sameContent(a, b string) bool {
	x, errA := digest(a)
	y, errB := digest(b)
	return errA == nil && errB == nil && bytes.Equal(x, y)
}

func digest(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return hash.Sum(nil), err
}

// copyExecutable replaces path by rename: the runtime may start the plugin at any moment.
func copyExecutable(path, from string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	statedir.RemoveTempFiles(path)
	file, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithStaticPermissions(0o755))
	if err != nil {
		return err
	}
	defer func() { _ = file.Cleanup() }() // has nothing to do after a successful rename
	if _, err := io.Copy(file, source); err != nil {
		return err
	}
	return file.CloseAtomicallyReplace()
}
