package etcd

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

func TestOnlyTheLogOfAnInterruptedBootstrapIsDeleted(t *testing.T) {
	for name, x := range map[string]struct {
		commit           uint64
		joining, damaged bool
		deleted          bool
	}{
		"nothing is committed":  {deleted: true},
		"an entry is committed": {commit: 1},
		"the member is joining": {joining: true},
		"the log is damaged":    {damaged: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := Config{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
			if err := os.MkdirAll(logDir(c), 0o700); err != nil {
				t.Fatal(err)
			}
			log, err := wal.Create(zap.NewNop(), logDir(c), nil)
			if err != nil {
				t.Fatal(err)
			}
			first := uint64(1)
			err = errors.Join(log.Save(&raftpb.HardState{Term: &first, Commit: &x.commit}, []*raftpb.Entry{{Term: &first, Index: &first}}), log.Close())
			if x.damaged {
				err = errors.Join(err, os.WriteFile(logDir(c)+"/0000000000000000-0000000000000000.wal", []byte("\x04\x00\x00\x00\x00\x00\x00\x00junk"), 0o600))
			}
			if err != nil {
				t.Fatal(err)
			}

			if _, err := checkFiles(c, Identity{Cluster: Cluster{Joining: x.joining}}); err != nil {
				t.Fatal(err)
			}
			if deleted := !wal.Exist(logDir(c)); deleted != x.deleted {
				t.Errorf("deleted: %t, want %t", deleted, x.deleted)
			}
		})
	}
}
