package etcd

import (
	"log/slog"
	"time"
)

// Config describes one member. It has no defaults: store.Config supplies them, and
// documents the fields that have no comment here.
type Config struct {
	Dir, Name                             string
	Listen, Advertise                     string
	Cluster                               Cluster
	PeerCertFile, PeerKeyFile, PeerCAFile string
	AllowPlaintextPeers                   bool
	Heartbeat, Election                   time.Duration
	LocalAfter, OpTimeout                 time.Duration
	Quota, MinFree                        int64
	Logger                                *slog.Logger

	// FenceKey is written to invalidate this member's writes of unknown outcome.
	FenceKey string
	// UnusedKey is a key that never exists.
	UnusedKey string
	// LeaderTimeout is how long a request waits for etcd to elect a leader.
	LeaderTimeout time.Duration
	// UpkeepInterval is the time between two checks of the disk usage.
	UpkeepInterval time.Duration
	// Headroom is how many bytes etcd's hard quota lies above Quota.
	Headroom int64
	// MaxOps limits the operations of one transaction.
	MaxOps int
	// CatchUpEntries is how many log entries are kept for slow members; 0: etcd's default.
	CatchUpEntries uint64
	// ForceNew drops all other members from the data.
	ForceNew bool
	// FreeBytes reports the free space on the disk of dir; nil: ask the file system.
	FreeBytes func(dir string) (int64, bool)
}

// free returns the free space on the disk of the data directory, if it is known.
func (c Config) free() (int64, bool) {
	if c.FreeBytes != nil {
		return c.FreeBytes(c.Dir)
	}
	return freeBytes(c.Dir)
}
