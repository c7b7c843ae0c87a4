package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"kvnet/cluster/etcd"
	"kvnet/model"
)

// meta is what is known of the store as a whole.
type meta struct {
	ClusterID string `json:"clusterId"`         // random, made with the store
	FirstID   string `json:"firstId,omitempty"` // ClusterID before the first restore or recovery
	Created   int64  `json:"created"`           // Unix seconds
	Epoch     uint32 `json:"epoch"`
	// Schema is the version of the layout of the keys.
	Schema int `json:"schema"`
}

// makeMeta makes the key that says what the store is, unless it is there.
func (s *Store) makeMeta(ctx context.Context, now time.Time) error {
	// Look first: a store without space for another write is still a store.
	if _, _, err := s.readMeta(ctx); !errors.Is(err, errNoMeta) {
		return err
	}
	if s.c.mustExist {
		return errors.New("it has no data of kvnet")
	}
	id := s.engine.ClusterID()
	var err error
	if id == "" {
		if id, err = NewClusterID(); err != nil {
			return err
		}
	}
	value, err := encodeValue(meta{
		ClusterID: id,
		Created:   now.Unix(),
		Epoch:     firstEpoch(id, 0, now),
		Schema:    schemaVersion,
	})
	if err != nil {
		return err
	}
	p := s.newPlan()
	p.requireAbsent(metaKey, func(*mvccpb.KeyValue) error { return existsError{} })
	p.put(metaKey, value)
	// A store without a policy is older than security groups.
	policy := &model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true, TunnelPortsPending: true, FloatingIPsByAge: true}
	if err := p.object(Write{New: policy}); err != nil {
		return err
	}
	if _, err = s.commit(ctx, p, leaderWrite); errors.Is(err, ErrExists) {
		return nil // another server was first
	}
	if err != nil {
		return fmt.Errorf("write key %q: %w", metaKey, err)
	}
	return nil
}

// settle makes sure that the store and the data directory agree on which cluster
// this is, and that both know it from now on.
func (s *Store) settle(ctx context.Context, now time.Time) error {
	if err := s.makeMeta(ctx, now); err != nil {
		return err
	}
	m, _, err := s.readMeta(ctx)
	if err != nil {
		return err
	}
	return s.engine.Bind(m.ClusterID, func(id Identity) error { return s.adoptMeta(ctx, id) })
}

// adoptMeta makes restored data the new cluster's: its own id, and an epoch that
// switches have not seen from the old one. Of several members the first does it.
func (s *Store) adoptMeta(ctx context.Context, id Identity) error {
	for attempt := 0; ; attempt++ {
		m, modified, err := s.readMeta(ctx)
		if err != nil {
			return err
		}
		switch m.ClusterID {
		case id.Cluster.ID:
			return nil
		case id.Previous:
		default:
			return fmt.Errorf("%w: the members belong to cluster %s, this server was restored for %s", ErrOtherCluster, m.ClusterID, id.Cluster.ID)
		}
		m.FirstID, m.ClusterID = cmp.Or(m.FirstID, m.ClusterID), id.Cluster.ID
		p := s.newPlan()
		if err := p.note(FreshnessNote, Freshness{Restored: true, BackupTime: id.BackupTime}); err != nil {
			return err
		}
		if err := s.putEpoch(ctx, p, m, modified, max(id.Epoch, nextEpoch(m.Epoch, time.Unix(0, 0))), true); err != nil {
			return err
		}
		if _, err = s.commit(ctx, p, leaderWrite); !isConflict(err) || !backOff(ctx, attempt) {
			return err
		}
	}
}

// errNoMeta says that the store has not been made yet.
var errNoMeta = fmt.Errorf("%w: key %q is missing", ErrDamaged, metaKey)

// readMeta returns the meta key and its revision.
func (s *Store) readMeta(ctx context.Context) (meta, int64, error) {
	resp, err := s.client.Get(ctx, metaKey, s.engine.ReadOptions(true)...)
	if err != nil {
		return meta{}, 0, fmt.Errorf("read key %q: %w", metaKey, etcd.Classify(err))
	}
	if len(resp.Kvs) == 0 {
		return meta{}, 0, errNoMeta
	}
	m, err := decodeMeta(resp.Kvs[0])
	return m, resp.Kvs[0].ModRevision, err
}

func decodeMeta(kv *mvccpb.KeyValue) (meta, error) {
	var m meta
	err := decodeValue(kv.Value, &m)
	if err == nil && m.Schema > schemaVersion {
		err = fmt.Errorf("%w: its layout is version %d, this kvnet supports %d", ErrNewer, m.Schema, schemaVersion)
	}
	if err != nil {
		return m, fmt.Errorf("read the value of key %q: %w", metaKey, err)
	}
	return m, nil
}

// nextEpoch is the epoch after old. It follows the clock, because switches
// remember the highest generation that they have seen, also of a store that is
// no more.
func nextEpoch(old uint32, now time.Time) uint32 {
	clock := uint32(min(max(now.Unix(), 0), math.MaxUint32))
	if old == math.MaxUint32 {
		return old
	}
	return max(clock, old+1)
}

// firstEpoch is the epoch with which a cluster begins, after old of the one that it was
// made of. It is up to 18 hours ahead of the clock, by the random id: clusters that are
// made in the same second must not take each other's switches for their own.
func firstEpoch(clusterID string, old uint32, now time.Time) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(clusterID)) // it never fails
	epoch := nextEpoch(old, now)
	return epoch + min(h.Sum32()&0xffff, math.MaxUint32-epoch)
}

func (s *Store) currentMeta(ctx context.Context, doing string) (m meta, err error) {
	_, err = s.op(ctx, OpRead, doing, func(ctx context.Context) (_ int64, err error) {
		m, _, err = s.readMeta(ctx)
		return 0, err
	})
	return m, err
}

// ClusterID is the random id that was made with the store.
func (s *Store) ClusterID(ctx context.Context) (id string, err error) {
	m, err := s.currentMeta(ctx, "read the cluster id")
	return m.ClusterID, err
}

// FirstClusterID is the id that marks the cluster's hosts. Unlike ClusterID, it survives a restore.
func (s *Store) FirstClusterID(ctx context.Context) (id string, err error) {
	m, err := s.currentMeta(ctx, "read the cluster id")
	return cmp.Or(m.FirstID, m.ClusterID), err
}

// Created is when the store was made.
func (s *Store) Created(ctx context.Context) (created time.Time, err error) {
	m, err := s.currentMeta(ctx, "read the store's creation time")
	return time.Unix(m.Created, 0), err
}

// RaiseEpoch makes sure that the epoch is at least atLeast and returns it. The
// leader has to take a new term for it to count.
func (s *Store) RaiseEpoch(ctx context.Context, atLeast uint32) (epoch uint32, err error) {
	doing := fmt.Sprintf("raise the epoch to %d", atLeast)
	_, err = s.op(ctx, OpTerm, doing, func(ctx context.Context) (int64, error) {
		for attempt := 0; ; attempt++ {
			m, modified, err := s.readMeta(ctx)
			if err != nil {
				return 0, err
			}
			if epoch = m.Epoch; epoch >= atLeast {
				return modified, nil
			}
			epoch = atLeast
			p := s.newPlan()
			if err := s.putEpoch(ctx, p, m, modified, epoch, false); err != nil {
				return 0, err
			}
			rev, err := s.commit(ctx, p, leaderWrite)
			if err == nil {
				return rev, nil
			}
			if !isConflict(err) || !backOff(ctx, attempt) {
				return 0, err
			}
		}
	})
	return epoch, err
}
