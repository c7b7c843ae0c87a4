package etcd

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/google/renameio/v2"
)

// Identity is what a data directory says about itself, so that a restart needs
// nobody to tell it where it belongs. It is written before the engine starts for
// the first time.
type Identity struct {
	Schema int `json:"schema"`
	// Name is the name that the server had when it was started last.
	Name string `json:"name"`
	// Cluster is the plan by which it came to be. Its Members are those of that
	// day; Server.Members tells those of today.
	Cluster Cluster `json:"cluster"`
	// Started says that the store has been open once. From then on the
	// directory without the engine's data is a loss of data, not a beginning.
	Started bool `json:"started,omitempty"`
	// Previous is the id of the cluster that the data was restored from, and
	// Epoch the least that the epoch has to become; see Server.Bind.
	Previous string `json:"previous,omitempty"`
	Epoch    uint32 `json:"epoch,omitempty"`
	// BackupTime is when that data was current. It is zero after a recovery, whose member may have been behind.
	BackupTime time.Time `json:"backupTime,omitzero"`
}

const identitySchema = 1

// identityFile is the name of the file in the data directory.
const identityFile = "cluster.json"

// lockFile is the name of the file that its only user has locked.
const lockFile = "lock"

// ErrOtherCluster says that the data directory, or the store that was met, is
// another cluster's.
var ErrOtherCluster = errors.New("cluster id mismatch")

// ReadIdentity reads what a data directory says about itself. The error is
// fs.ErrNotExist for an empty directory and for one that a version of kvnet
// without clusters has made and this one hasn't opened yet.
func ReadIdentity(dir string) (Identity, error) {
	path := filepath.Join(dir, identityFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return Identity{}, fmt.Errorf("read which cluster the data belongs to: %w", err)
	}
	var id Identity
	if err := json.Unmarshal(b, &id); err != nil {
		return Identity{}, fmt.Errorf("%w: read %q: %w", ErrDamaged, path, err)
	}
	if id.Schema > identitySchema {
		return Identity{}, fmt.Errorf("read %q: %w: its format is version %d, this kvnet supports %d", path, ErrNewer, id.Schema, identitySchema)
	}
	if id.Cluster.ID == "" {
		return Identity{}, fmt.Errorf("%w: read %q: there is no cluster id", ErrDamaged, path)
	}
	return id, nil
}

// HasData reports whether the directory holds a store, so that a server that is
// started on it neither founds a cluster nor joins one.
func HasData(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "etcd", "member", "wal"))
	return err == nil
}

// writeIdentity replaces the file, whatever happens meanwhile.
func writeIdentity(dir string, id Identity) error {
	id.Schema = identitySchema
	b, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return fmt.Errorf("write which cluster the data belongs to: %w", err)
	}
	if err := writeFile(filepath.Join(dir, identityFile), append(b, '\n')); err != nil {
		return fmt.Errorf("write which cluster the data belongs to: %w", err)
	}
	return nil
}

// writeFile writes a file that is there whole or not at all, also after a power
// failure.
func writeFile(path string, b []byte) error {
	dir := filepath.Dir(path)
	if err := renameio.WriteFile(path, b, 0o600, renameio.WithTempDir(dir)); err != nil {
		return err
	}
	return syncDir(dir) // renameio does not make the rename durable
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// identify finds out which cluster the directory belongs to, or is going to
// belong to, and writes it down. An identity without cluster id is that of an
// old data directory: the store in it knows.
func identify(c Config) (Identity, error) {
	if err := c.Cluster.check(c.Name); err != nil {
		return Identity{}, err
	}
	stored, err := ReadIdentity(c.Dir)
	known := err == nil
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Identity{}, err
	}
	data := HasData(c.Dir)
	switch {
	case data && !known:
		return Identity{Name: c.Name}, nil
	case known && !data && stored.Started:
		return Identity{}, fmt.Errorf("%w: %q says that this server is a member of cluster %s, but the data is gone; to start over, "+
			"delete the file, and remove this member from the cluster if there are others",
			ErrDamaged, filepath.Join(c.Dir, identityFile), stored.Cluster.ID)
	case known && c.Cluster.ID != "" && c.Cluster.ID != stored.Cluster.ID && data:
		return Identity{}, fmt.Errorf("%w: the data belongs to cluster %s, not to %s", ErrOtherCluster, stored.Cluster.ID, c.Cluster.ID)
	case known && (data || c.Cluster.ID == ""):
		if stored.Name != "" && stored.Name != c.Name {
			c.Logger.Warn("this server's name has changed since its last start with this data",
				"name", c.Name, "before", stored.Name)
		}
		return stored, nil
	}
	id := Identity{Name: c.Name, Cluster: c.Cluster}
	if id.Cluster.ID == "" {
		if id.Cluster.ID, err = NewClusterID(); err != nil {
			return Identity{}, err
		}
	}
	return id, writeIdentity(c.Dir, id)
}

// NewClusterID makes the random name of a cluster that is to be founded.
func NewClusterID() (string, error) {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		return "", fmt.Errorf("make a cluster id: %w", err)
	}
	return hex.EncodeToString(id[:]), nil
}

// ClusterID returns the cluster that the data directory names; empty if it names none.
func (e *Server) ClusterID() string { return e.identity.Cluster.ID }

// Bind checks the data directory against the cluster ID found in the stored data, and
// records that the store has been open. For restored data it first calls adopt, which
// must store the new cluster's ID and epoch.
func (e *Server) Bind(stored string, adopt func(Identity) error) error {
	id := e.identity
	switch {
	case id.Cluster.ID == "": // made by a version without clusters
		if planned := e.c.Cluster.ID; planned != "" && planned != stored {
			return fmt.Errorf("%w: the data belongs to cluster %s, not to %s", ErrOtherCluster, stored, planned)
		}
		id.Cluster.ID = stored
	case id.Previous != "":
		if err := adopt(id); err != nil {
			return err
		}
		id.Previous, id.Epoch = "", 0
		id.BackupTime = time.Time{}
	case id.Cluster.ID != stored:
		return fmt.Errorf("%w: the members belong to cluster %s, but this server expects %s", ErrOtherCluster, stored, id.Cluster.ID)
	case id.Started && id.Name == e.c.Name:
		return nil
	}
	id.Started, id.Name = true, e.c.Name
	e.identity = id
	return writeIdentity(e.c.Dir, id)
}
