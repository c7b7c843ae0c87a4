package agent

import (
	"bytes"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
)

const (
	pluginName = "kvnet"
	// ownBinary stays readable after a package upgrade has replaced the file.
	ownBinary = "/proc/self/exe"
)

// installPlugin copies the running binary into the CNI directory, unless it is there.
func (a *agent) installPlugin() error {
	if a.c.CNIBinDir == "" {
		return nil
	}
	path := filepath.Join(a.c.CNIBinDir, pluginName)
	current, err := os.Stat(path)
	if err == nil && a.plugin != nil && os.SameFile(current, a.plugin) && current.ModTime().Equal(a.plugin.ModTime()) {
		return nil
	}
	if err != nil || current.Mode().Perm() != 0o755 || !sameContent(path, ownBinary) {
		if err := copyExecutable(path, ownBinary); err != nil {
			return writeError(path, err)
		}
		a.log.Info("CNI plugin installed", "path", path)
	}
	a.plugin, err = os.Stat(path)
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
	removeTempFiles(path)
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
