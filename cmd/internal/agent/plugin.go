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
	// smallPlugin is the name of cmd/kvnet-cni in the image and the packages.
	smallPlugin = "kvnet-cni"
	// ownBinary stays readable after a package upgrade has replaced the file.
	ownBinary = "/proc/self/exe"
)

// pluginSource returns the small plugin beside the running binary, or else that binary. Another user's
// file does not count: the directory may be a shared one, and the plugin runs as root.
func pluginSource() string {
	binary, err := os.Executable()
	if err != nil {
		return ownBinary
	}
	small := filepath.Join(filepath.Dir(binary), smallPlugin)
	got, errSmall := ownerOf(small)
	want, errOwn := ownerOf(ownBinary)
	if errSmall != nil || errOwn != nil || got != want {
		return ownBinary
	}
	return small
}

// installPlugin copies the plugin into the CNI directory, unless it is there.
func (a *agent) installPlugin() error {
	if a.c.CNIBinDir == "" {
		return nil
	}
	path := filepath.Join(a.c.CNIBinDir, pluginName)
	current, err := os.Stat(path)
	if err == nil && a.plugin != nil && os.SameFile(current, a.plugin) && current.ModTime().Equal(a.plugin.ModTime()) {
		return nil
	}
	if source := pluginSource(); err != nil || current.Mode().Perm() != 0o755 || !sameContent(path, source) {
		if err := copyExecutable(path, source); err != nil {
			return writeError(path, err)
		}
		a.log.Info("CNI plugin installed", "path", path, "from", source)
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
