package etcd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Recover turns the data in c.Dir into a new cluster of one member. backup must start a
// server with ForceNew on dir, a copy of the data, and write its backup to file.
func Recover(ctx context.Context, c Config, backup func(dir, file string) (BackupInfo, error), firstEpoch EpochFunc) (out Restored, err error) {
	if !HasData(c.Dir) {
		return out, errors.New("there is no data")
	}
	unlock, err := openDir(c.Dir)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	path, err := stage(c.Dir)
	if err != nil {
		return out, err
	}
	defer func() {
		if err != nil && !exists(filepath.Join(path, "ready")) {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}()
	// etcd makes a cluster of one in place: of a copy, so that nothing is lost
	// if it fails.
	old := filepath.Join(path, "old")
	if err := copyTree(ctx, filepath.Join(c.Dir, "etcd"), filepath.Join(old, "etcd")); err != nil {
		return out, fmt.Errorf("copy the data: %w", err)
	}
	file := filepath.Join(path, "snapshot")
	if out.Backup, err = backup(old, file); err != nil {
		return out, err
	}
	if err := os.RemoveAll(old); err != nil {
		return out, err
	}
	id, err := NewClusterID()
	if err != nil {
		return out, err
	}
	// A restore of the snapshot, and not the directory itself, because only that
	// gives it other ids than the old members know: they must not take it for
	// one of theirs.
	raw := filepath.Join(path, "raw")
	f, err := os.Open(file)
	if err != nil {
		return out, err
	}
	_, err = receiveBackup(f, raw)
	if err = errors.Join(err, f.Close(), os.Remove(file)); err != nil {
		return out, err
	}
	identity := newIdentity(c.Name, Cluster{ID: id}, out.Backup, firstEpoch)
	if err := unpack(raw, path, RestoreConfig{Name: c.Name, TLS: c.secure(), Logger: c.Logger}, identity); err != nil {
		return out, err
	}
	out.ClusterID, out.Epoch = id, identity.Epoch
	return out, commitStage(c.Dir, identity)
}

// copyTree copies a directory of files.
func copyTree(ctx context.Context, from, to string) error {
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil || ctx.Err() != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		if e.IsDir() {
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		}
		return copyFile(path, filepath.Join(to, rel))
	})
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return errors.Join(err, in.Close())
	}
	_, err = out.ReadFrom(in)
	return errors.Join(err, out.Close(), in.Close())
}
