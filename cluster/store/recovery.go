package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"kvnet/cluster/etcd"
	"kvnet/model/state"
)

// BackupInfo is the header of a backup.
type BackupInfo = etcd.BackupInfo

// RestoreConfig describes the cluster that Restore makes.
type RestoreConfig = etcd.RestoreConfig

// Restored is the result of Restore and Recover.
type Restored = etcd.Restored

// Backup writes everything that is stored to w. It contains every write that was
// acknowledged before the call. Writes go on meanwhile.
func (s *Store) Backup(ctx context.Context, w io.Writer) (info BackupInfo, err error) {
	ctx, cancel := s.during(ctx)
	defer cancel()
	if info, err = s.engine.Backup(ctx, w, s.describeBackup); err != nil {
		return BackupInfo{}, fmt.Errorf("back up the store: %w", s.reason(err))
	}
	return info, nil
}

func (s *Store) describeBackup(ctx context.Context) (BackupInfo, error) {
	revision, err := s.Linearizable(ctx)
	if err != nil {
		return BackupInfo{}, err
	}
	m, _, err := s.readMeta(ctx)
	if err != nil {
		return BackupInfo{}, err
	}
	return BackupInfo{ClusterID: m.ClusterID, Epoch: m.Epoch, Revision: revision}, nil
}

// Restore makes the store of a new cluster of a backup: with another id, so that
// no member of the old one is listened to, and a later epoch, so that switches
// obey. Nothing is in the directory unless it has succeeded.
func Restore(ctx context.Context, r io.Reader, c RestoreConfig) (Restored, error) {
	out, err := etcd.Restore(ctx, r, c, firstEpoch)
	if err != nil {
		return Restored{}, fmt.Errorf("restore a backup into %q: %w", c.Dir, err)
	}
	return out, nil
}

// Recover makes a cluster of one out of what one member of a lost cluster has
// stored in c.Dir, with a new id and epoch. It is the last resort when most
// members are gone for good: writes that this member had not heard of are lost,
// and so may be the very last ones that it had. The other members can't come
// back: they have to be emptied and added again. The old data is kept in the
// directory, as "etcd.replaced-…". Of c, the fields about the embedded engine
// count.
func Recover(ctx context.Context, c Config) (Restored, error) {
	c = c.withDefaults()
	ctx, cancel := deadline(ctx, c.OpenTimeout)
	defer cancel()
	backup := func(dir, file string) (BackupInfo, error) { return backupAlone(ctx, c, dir, file) }
	out, err := etcd.Recover(ctx, c.embedded(), backup, firstEpoch)
	if err != nil {
		return Restored{}, fmt.Errorf("recover a one-server cluster from the data in %q: %w", c.Dir, err)
	}
	return out, nil
}

// backupAlone writes a backup of the data in dir to file, whether or not the
// other members are there.
func backupAlone(ctx context.Context, c Config, dir, file string) (info BackupInfo, err error) {
	alone := Config{
		Dir: dir, Name: c.Name, Listen: "127.0.0.1:0", MinFree: -1, Quota: c.Quota, Logger: c.Logger, tuning: c.tuning,
	}
	alone.tuning.forceNew = true
	s, err := Open(ctx, alone, state.New())
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return info, err
	}
	info, err = s.Backup(ctx, f)
	return info, errors.Join(err, f.Close())
}
