package encryption

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"kvnet/agent/statedir"
)

const keyFile = "wireguard.key"

// storedKey is the content of keyFile.
type storedKey struct {
	// Node keeps a copy of a node's disk from using the original's key.
	Node       string `json:"node"`
	PrivateKey string `json:"privateKey"`
}

// loadKey returns a node's private key. It replaces one that is missing, damaged or another node's.
func loadKey(dir statedir.Dir, node string) (wgtypes.Key, error) {
	var stored storedKey
	// Other errors mean a damaged file, and may quote it.
	if err, unreadable := errors.AsType[*fs.PathError](dir.ReadJSON(keyFile, &stored)); unreadable {
		return wgtypes.Key{}, err
	}
	if key, err := wgtypes.ParseKey(stored.PrivateKey); err == nil && stored.Node == node {
		return key, nil
	}
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return key, err
	}
	return key, dir.WriteJSON(keyFile, storedKey{node, key.String()})
}

// volatileDir is emptied by a reboot. A switch that reads its TLS key there gets no rules before the agent has diverted its tunnels.
func (d *Duty) volatileDir() statedir.Dir {
	return statedir.Dir(filepath.Join(d.env.RunDir, "kvnet-tls"))
}

func (d *Duty) writeVolatileCredentials(c *statedir.Credentials) error {
	reader, err := statedir.OwnerOf(d.env.Database.Remote().Address)
	if err != nil {
		return fmt.Errorf("find the user of Open vSwitch: %w", err)
	}
	if err := os.MkdirAll(string(d.volatileDir()), 0o755); err != nil {
		return err
	}
	return d.volatileDir().WriteCredentials(c, reader)
}
