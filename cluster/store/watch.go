package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
)

// maxBackoff bounds the pause between two attempts to get the watch back.
const maxBackoff = 5 * time.Second

// errRewound says that the store has gone back to an earlier revision.
var errRewound = errors.New("the store is at an earlier revision than before, as after a restored backup")

// follow keeps the tables up to date from revision on until ctx ends.
func (s *Store) follow(ctx context.Context, revision int64) {
	wait := s.c.tuning.backoff
	for resumable := true; ; {
		last := revision
		var err error
		if !resumable {
			var now int64
			if now, err = s.reload(ctx); err == nil {
				revision = now
			}
		}
		if err == nil {
			revision, err = s.watch(ctx, revision)
			resumable = s.canResume(err)
		}
		if ctx.Err() != nil {
			return
		}
		s.watchesLost.Add(1)
		s.log.Warn("the watch of the store was lost; trying again", "in", wait, "reload", !resumable, "err", err)
		if revision != last {
			wait = s.c.tuning.backoff
		}
		if !pause.For(ctx, wait) {
			return
		}
		wait = min(2*wait, maxBackoff)
	}
}

// canResume reports whether a watch that has ended with err can go on from its revision. An external cluster may
// have been restored meanwhile, and nothing in it tells.
func (s *Store) canResume(err error) bool {
	return len(s.c.Endpoints) == 0 && !errors.Is(err, rpctypes.ErrCompacted) && !errors.Is(err, errRewound) && !errors.Is(err, errApply)
}

func (s *Store) reload(ctx context.Context) (int64, error) {
	ctx, cancel := deadline(ctx, s.c.OpenTimeout)
	defer cancel()
	return s.load(ctx, false)
}

// errApply says that events couldn't be brought into the tables.
var errApply = errors.New("cannot apply store events to the cache")

// watch applies events after revision until the watch is lost. It returns the
// last revision that it has applied.
func (s *Store) watch(ctx context.Context, revision int64) (int64, error) {
	if s.c.tuning.beforeWatch != nil {
		s.c.tuning.beforeWatch()
	}
	// Without a leader an external member can't tell us anything new: then look
	// for another one. The embedded one is the only one to ask; its watch goes on
	// when it is in touch again, and doesn't end meanwhile.
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(withoutReconnects(ctx)))
	defer cancel()
	s.mu.Lock()
	s.breakWatch = cancel
	s.mu.Unlock()
	ch := s.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision+1),
		clientv3.WithProgressNotify())
	check := time.NewTicker(s.c.tuning.check)
	defer check.Stop()
	for {
		select {
		case resp, ok := <-ch:
			if !ok {
				return revision, errors.New("the watch has ended")
			}
			if err := resp.Err(); err != nil {
				return revision, err
			}
			var err error
			if revision, err = s.apply(revision, resp); err != nil {
				return revision, err
			}
		case <-check.C:
			if err := s.checkRevision(ctx, revision); err != nil {
				return revision, err
			}
		}
	}
}

// apply brings in the events of one answer, revision by revision.
func (s *Store) apply(revision int64, resp clientv3.WatchResponse) (int64, error) {
	events := resp.Events
	for len(events) > 0 {
		rev := events[0].Kv.ModRevision
		n := slices.IndexFunc(events, func(e *clientv3.Event) bool { return e.Kv.ModRevision != rev })
		if n < 0 {
			n = len(events)
		}
		if err := s.db.Apply(rev, s.read(events[:n])); err != nil {
			return revision, fmt.Errorf("%w: revision %d: %w", errApply, rev, err)
		}
		revision, events = rev, events[n:]
	}
	if resp.IsProgressNotify() && resp.Header.Revision > revision {
		revision = resp.Header.Revision
		if err := s.db.Apply(revision, nil); err != nil {
			return revision, fmt.Errorf("%w: revision %d: %w", errApply, revision, err)
		}
	}
	return revision, nil
}

// read turns the events of one revision into those of the tables. A value that
// can't be read changes nothing: the object stays as it was known last.
func (s *Store) read(events []*clientv3.Event) []state.Event {
	var out []state.Event
	for _, e := range events {
		deleted := e.Type == mvccpb.DELETE
		c, kind, id, err := parseKey(string(e.Kv.Key))
		switch {
		case err != nil:
			if deleted {
				s.readable(e.Kv)
				continue
			}
		case c == classLeader:
			t := Term{}
			if !deleted {
				t, _, err = termOf([]*mvccpb.KeyValue{e.Kv})
			}
			if err == nil {
				s.setLeader(t)
			}
		case c == classMeta && !deleted:
			var m meta
			if m, err = decodeMeta(e.Kv); err == nil {
				s.setOwnership(nil, &m)
			}
		case c == classOwnership && !deleted:
			var o Ownership
			if o, err = decodeOwnership(e.Kv); err == nil {
				s.setOwnership(&o, nil)
			}
		case c == classObject && deleted:
			out = append(out, state.Event{Kind: kind, Key: id})
		case c == classObject:
			var obj model.Object
			if obj, err = objectOf(kind, id, e.Kv); err == nil {
				out = append(out, state.Event{Kind: kind, Key: id, Object: obj})
			}
		}
		if err != nil {
			s.markUnreadable(e.Kv, err)
		} else {
			s.readable(e.Kv)
		}
	}
	return out
}

// checkRevision finds out that the store has been put back to an earlier state
// under us. A watch from a future revision would wait without a word.
func (s *Store) checkRevision(ctx context.Context, revision int64) error {
	ctx, cancel := deadline(ctx, s.c.opTimeout())
	defer cancel()
	local := s.engine.ReadOptions(false)
	now, err := s.askRevision(ctx, local...)
	if err != nil {
		// The watch itself tells when it is lost; a slow answer is no reason.
		return nil
	}
	// etcd tells its watchers of a write before a local read sees it.
	if now < revision-1 || now < revision && local == nil {
		return errRewound
	}
	return nil
}

// load reads everything at one revision into the tables and returns the
// revision. An object whose value can't be read stays as it was known last. strict
// makes such a value an error if it isn't that of an object.
func (s *Store) load(ctx context.Context, strict bool) (int64, error) {
	for {
		objects, leader, revision, err := s.list(ctx, strict)
		if errors.Is(err, rpctypes.ErrCompacted) && ctx.Err() == nil {
			continue // the listing was slower than the compaction: start again
		}
		if err != nil {
			return 0, err
		}
		s.setLeader(leader)
		if err := s.db.Replace(revision, objects); err != nil {
			return 0, fmt.Errorf("load revision %d into the cache: %w", revision, err)
		}
		return revision, nil
	}
}

// list reads all objects and the term, page by page, as of one revision.
func (s *Store) list(ctx context.Context, strict bool) (objects []model.Object, leader Term, revision int64, err error) {
	if s.c.tuning.beforeList != nil {
		s.c.tuning.beforeList()
	}
	snapshot := s.db.Snapshot()
	// Once the watch runs, what this member has is what there is to follow. It
	// can be read without a quorum.
	consistency := s.engine.ReadOptions(strict)
	limit := s.c.tuning.listLimit
	for from := prefix; from != ""; {
		opts := []clientv3.OpOption{
			clientv3.WithRange(prefixEnd(prefix)),
			clientv3.WithLimit(limit),
		}
		if revision > 0 {
			opts = append(opts, clientv3.WithRev(revision))
		}
		opts = append(opts, consistency...)
		resp, err := s.client.Get(ctx, from, opts...)
		if err != nil {
			return nil, leader, 0, fmt.Errorf("list the keys from %q on: %w", from, etcd.Classify(err))
		}
		if revision == 0 {
			revision = resp.Header.Revision
		}
		limit = nextPageSize(resp.Kvs, s.c.tuning.listLimit)
		for _, kv := range resp.Kvs {
			c, kind, id, err := parseKey(string(kv.Key))
			switch {
			case err != nil:
			case c == classLeader:
				leader, _, err = termOf([]*mvccpb.KeyValue{kv})
			case c == classMeta:
				var m meta
				if m, err = decodeMeta(kv); err == nil {
					s.setOwnership(nil, &m)
				}
			case c == classOwnership:
				var o Ownership
				if o, err = decodeOwnership(kv); err == nil {
					s.setOwnership(&o, nil)
				}
			case c == classObject:
				// One object that can't be read must not keep a server from
				// starting: then nobody could delete it.
				var obj model.Object
				if obj, err = objectOf(kind, id, kv); err != nil {
					obj = snapshot.Get(kind, id)
				}
				if obj != nil {
					objects = append(objects, obj)
				}
			}
			if err == nil {
				s.readable(kv)
				continue
			}
			if strict && c != classObject {
				return nil, leader, 0, err
			}
			s.markUnreadable(kv, err)
		}
		from = ""
		if resp.More {
			from = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
		}
	}
	return objects, leader, revision, nil
}
