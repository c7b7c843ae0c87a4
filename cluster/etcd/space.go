package etcd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"kvnet/internal/pause"
)

// minGain is the least space that is worth reclaiming.
const minGain = 4 << 20

// Admit refuses a transaction for which there is no space. The engine doesn't
// survive a full disk, so it must not come to that.
// size is the bytes that it stores; reserved lets it use the space kept from clients.
func (e *Server) Admit(size int, reserved bool) error {
	need := e.c.MinFree
	if reserved || size == 0 {
		need /= 2
	}
	if free, ok := e.c.free(); ok && e.c.MinFree > 0 && free < need+int64(size) {
		// If others have filled the disk, compacting at each refusal would only make slow watches list again.
		if e.size() > e.reclaimedSize.Load()+minGain {
			e.Reclaim()
		}
		return fmt.Errorf("%w: the disk of %q has %d MiB left, %d MiB are kept for the store's log",
			ErrNoSpace, e.c.Dir, free>>20, need>>20)
	}
	if !reserved && size > 0 {
		if used := e.used(); used+int64(size) > e.c.Quota {
			e.Reclaim()
			return fmt.Errorf("%w: %d of %d MiB are used", ErrNoSpace, used>>20, e.c.Quota>>20)
		}
	}
	return nil
}

// Usage is the disk usage of a member in bytes.
type Usage struct {
	Used  int64 // in the database file
	Size  int64 // of the database file
	Quota int64 // limit of Used
	Free  int64 // on the disk
}

// Usage returns the present disk usage.
func (e *Server) Usage() Usage {
	free, _ := e.c.free()
	return Usage{Used: e.used(), Size: e.size(), Quota: e.c.Quota, Free: free}
}

// used is the size of what is stored, with revisions that are not compacted yet.
func (e *Server) used() int64 { return e.etcd.Server.Backend().SizeInUse() }

// size is the size of the file.
func (e *Server) size() int64 { return e.etcd.Server.Backend().Size() }

// Reclaim asks the upkeep to make room.
func (e *Server) Reclaim() {
	pause.Wake(e.kick)
}

// upkeep makes room when it is asked to, and looks now and then by itself.
func (e *Server) upkeep(ctx context.Context) {
	tick := time.NewTicker(e.c.UpkeepInterval)
	defer tick.Stop()
	for {
		forced := false
		select {
		case <-ctx.Done():
			return
		case <-e.kick:
			forced = true
		case <-tick.C:
		}
		e.makeRoom(ctx, forced)
		// Refused writers kick again and again; each compaction costs the same.
		if forced && !pause.For(ctx, min(time.Second, e.c.UpkeepInterval)) {
			return
		}
	}
}

// makeRoom drops old revisions and gives the file's empty pages back, as far as
// that is needed, and lifts the engine's refusal to write. Failures are logged:
// the next round tries again, and writers are told ErrNoSpace meanwhile.
func (e *Server) makeRoom(ctx context.Context, forced bool) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	// Both marks lie above the quota, so that a full store gets out of the alarm. Under it, even deletions fail if they store hold-downs.
	high := e.c.Quota + e.c.Headroom*3/4
	shrinkable := e.c.Quota + e.c.Headroom/2
	alarms := e.alarms()
	refuses := len(alarms) > 0
	free, known := e.c.free()
	if known && free < segment {
		return // reclaiming writes too
	}
	low := known && free < e.c.MinFree+2*segment
	if low {
		defer e.releaseLog(ctx)
	}
	if !refuses && !forced && !low && e.used() < e.c.Quota && e.size() < high && !e.fragmented(low) {
		return
	}
	defer func() { e.reclaimedSize.Store(e.size()) }()
	resp, err := e.client.Get(ctx, e.c.UnusedKey)
	if err == nil && resp.Header.Revision > e.compacted {
		rev := resp.Header.Revision
		_, err = e.client.Compact(ctx, rev, clientv3.WithCompactPhysical())
		if err == nil || errors.Is(err, rpctypes.ErrCompacted) {
			e.compacted, err = rev, nil
		}
	}
	if err != nil {
		e.log.Warn("cannot compact the store to free space", "err", err)
		return
	}
	e.etcd.Server.Backend().ForceCommit() // counts the pages that are free now
	if e.size() >= high && e.used() < shrinkable || e.fragmented(low) {
		if known && free < e.used()+segment {
			e.log.Warn("the disk is too full to defragment the store", "free", free, "needed", e.used()+segment)
			return
		}
		if err := e.etcd.Server.Defragment(); err != nil {
			e.log.Warn("cannot defragment the store", "err", err)
			return
		}
		e.log.Info("the store has dropped its history to free disk space", "size", e.size())
	}
	if refuses && e.size() < high {
		for _, id := range alarms {
			_, err := e.client.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: id, Alarm: etcdserverpb.AlarmType_NOSPACE})
			if err != nil {
				e.log.Warn("cannot clear the store's space alarm", "err", err)
				return
			}
		}
		e.log.Info("the store has free space again", "used", e.used())
	}
}

// fragmented reports whether the file has enough free pages to be worth a defragmentation, during which
// this member serves nothing.
func (e *Server) fragmented(lowDisk bool) bool {
	unused := e.size() - e.used()
	if lowDisk {
		return unused > max(minGain, e.used()/4)
	}
	return unused > max(64<<20, 2*e.used())
}

// releaseLog lets etcd delete its older log files, which it does within 30 s. They are needed until the next
// snapshot, and the only safe way to cause one is to append entries.
func (e *Server) releaseLog(ctx context.Context) {
	files, _ := fs.Glob(os.DirFS(logDir(e.c)), "*.wal") // only a bad pattern is an error
	if len(files) < 2 || slices.Max(files) == e.releasedLog {
		return
	}
	var g errgroup.Group
	g.SetLimit(200) // concurrent entries share a sync
	for range snapshotCount + 1 {
		g.Go(func() error {
			_, err := e.client.Delete(ctx, e.c.UnusedKey)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		e.log.Warn("cannot release the store's old log files", "err", err)
		return
	}
	e.releasedLog = slices.Max(files)
}

// alarms lists the members that have met the engine's hard quota and for which
// this one has to care: itself, and those that are members no longer. While
// there is one, all members refuse writes.
func (e *Server) alarms() (ids []uint64) {
	server := e.etcd.Server
	for _, a := range server.Alarms() {
		gone := server.Cluster().Member(types.ID(a.MemberID)) == nil
		if a.Alarm == etcdserverpb.AlarmType_NOSPACE && (gone || a.MemberID == uint64(server.MemberID())) {
			ids = append(ids, a.MemberID)
		}
	}
	return ids
}
