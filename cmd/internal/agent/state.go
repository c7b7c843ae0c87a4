package agent

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/google/renameio/v2"
)

// Files in the state directory.
const (
	// keyPairFile has the key and the certificate together, so that one rename replaces both.
	keyPairFile  = "node.pem"
	serverCAFile = "server-ca.pem"
	settingsFile = "settings.json"
	// zonesFile lists the conntrack zones that may have a limit from the agent.
	zonesFile = "zones.json"
	// namesFile has all local names as one agentapi.Names.
	namesFile = "names.json"
)

// credentials are a node's key and certificate, and the CA of the servers.
type credentials struct {
	tls.Certificate
	serverCA *x509.Certificate
}

// owner is the user and group of a file.
type owner struct{ uid, gid int }

func self() owner { return owner{os.Geteuid(), os.Getegid()} }

func ownerOf(path string) (owner, error) {
	var st syscall.Stat_t
	err := syscall.Stat(path, &st)
	return owner{int(st.Uid), int(st.Gid)}, err
}

type stateDir string

func (d stateDir) path(name string) string { return filepath.Join(string(d), name) }

// lock creates the directory and keeps other agents and Cleanup out of it.
func (d stateDir) lock() (unlock func(), err error) {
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

// readCredentials returns nil if the node has not enrolled.
func (d stateDir) readCredentials() (*credentials, error) {
	pair, err := tls.LoadX509KeyPair(d.path(keyPairFile), d.path(keyPairFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.path(keyPairFile), err)
	}
	text, err := os.ReadFile(d.path(serverCAFile))
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s has no certificate", d.path(serverCAFile))
	}
	ca, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.path(serverCAFile), err)
	}
	return &credentials{pair, ca}, nil
}

// writeCredentials stores the credentials for the user that runs Open vSwitch, which reloads
// them for new connections.
func (d stateDir) writeCredentials(c *credentials, reader owner) error {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return err
	}
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	if err := d.write(serverCAFile, encode("CERTIFICATE", c.serverCA.Raw), reader); err != nil {
		return err
	}
	return d.write(keyPairFile, append(encode("PRIVATE KEY", key), encode("CERTIFICATE", c.Leaf.Raw)...), reader)
}

// readJSON leaves value unchanged if the file does not exist.
func (d stateDir) readJSON(name string, value any) error {
	text, err := os.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, value)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", d.path(name), err)
	}
	return nil
}

func (d stateDir) writeJSON(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return d.write(name, text, self())
}

// write replaces a file atomically, unless it has that content and owner. Only the owner can read it.
func (d stateDir) write(name string, content []byte, o owner) error {
	path := d.path(name)
	if current, err := ownerOf(path); err == nil && current.uid == o.uid {
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
			return nil
		}
	}
	removeTempFiles(path)
	file, err := renameio.NewPendingFile(path, renameio.WithTempDir(string(d)), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return writeError(path, err)
	}
	defer func() { _ = file.Cleanup() }() // has nothing to do after a successful rename
	if _, err = file.Write(content); err == nil && o.uid != self().uid {
		err = file.Chown(o.uid, o.gid)
	}
	if err == nil {
		err = file.CloseAtomicallyReplace()
	}
	return writeError(path, err)
}

// removeTempFiles removes what a killed agent has left of its attempts to replace a file.
func removeTempFiles(path string) {
	dir, name := filepath.Split(path)
	entries, _ := os.ReadDir(dir) // leftovers only waste space
	for _, entry := range entries {
		if number, ok := strings.CutPrefix(entry.Name(), "."+name); ok && number != "" && strings.Trim(number, "0123456789") == "" {
			_ = os.Remove(filepath.Join(dir, entry.Name()))
		}
	}
}

// writeError names path in place of the temporary file, whose name differs with each attempt.
func writeError(path string, err error) error {
	if err == nil {
		return nil
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno
	}
	return fmt.Errorf("write %s: %w", path, err)
}
