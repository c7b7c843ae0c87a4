// Package datadir finds and removes the data directory of a server.
package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

const (
	// hereDataDir, in the working directory, was the default once. A server that finds
	// it there goes on with it.
	hereDataDir = "kvnet-data"
	rootDataDir = "/var/lib/kvnet"
)

// Find returns the directory of the store as an absolute path: the one that was
// given, or a place that doesn't depend on where the server is started. here says that
// it is in the working directory although none was given.
func Find(given string, uid int) (dir string, here bool, err error) {
	switch info, statErr := os.Stat(hereDataDir); {
	case given != "":
		dir = given
	case statErr == nil && info.IsDir():
		dir, here = hereDataDir, true
	case uid == 0:
		dir = rootDataDir
	default:
		if dir, err = stateDir(); err != nil {
			return "", false, fmt.Errorf("there is no default for this user, give one: %w", err)
		}
	}
	dir, err = filepath.Abs(dir)
	return dir, here, err
}

// stateDir is where the programs of a user keep their state, by the XDG Base Directory
// Specification.
func stateDir() (string, error) {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "kvnet"), nil
	}
	home, err := os.UserHomeDir()
	if err == nil && !filepath.IsAbs(home) {
		err = errors.New("the home directory is not an absolute path")
	}
	return filepath.Join(home, ".local", "state", "kvnet"), err
}
