package store

import (
	"context"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"kvnet/cluster/etcd"
	"kvnet/model"
)

// Ownership is what tells this cluster's switches from those of other clusters. It is
// stored beside the meta key, because versions that don't know it write that one again.
type Ownership struct {
	// Epochs are all that the store has had, also before it was restored from a backup.
	// Switches that were last controlled under one of them are this cluster's.
	Epochs []uint32 `json:"epochs"`
	// Restarted says whose the switches are that have forgotten their generation and
	// hold rules of kvnet.
	Restarted Owner `json:"restarted,omitempty"`
	// Original says whether all switches still belong to the cluster that this one was restored or copied from.
	Original Original `json:"original,omitempty"`
}

// Original is what is known of the cluster from whose backup or disk a store has come.
type Original string

// The states of an original. A store that was never restored has OriginalGone.
const (
	OriginalGone      Original = ""
	OriginalUnchecked Original = "unchecked"
	// OriginalRunning lasts until an adoption, or a forgotten copy would take over during the original's next restart.
	OriginalRunning Original = "running"
)

// Owner is whose a switch is.
type Owner string

// The owners. NotDecided is that of a store that has never held an object.
const (
	NotDecided  Owner = ""
	ThisCluster Owner = "this"
	AnotherOne  Owner = "another"
)

// Has reports whether the store has had the epoch.
func (o Ownership) Has(epoch uint32) bool { return slices.Contains(o.Epochs, epoch) }

// with adds epochs.
func (o Ownership) with(epochs ...uint32) Ownership {
	all := slices.Concat(o.Epochs, epochs)
	slices.Sort(all)
	o.Epochs = slices.Compact(all)
	return o
}

// Ownership is what the watch has last seen.
func (s *Store) Ownership() Ownership {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.ownership.with(s.epoch)
	if s.leader.Epoch > s.epoch {
		// The terms of an epoch can run out; see nextTerm.
		o = o.with(s.leader.Epoch)
	}
	return o
}

// setOwnership takes in what was read of the two keys; nil: nothing new.
func (s *Store) setOwnership(o *Ownership, m *meta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o != nil {
		s.ownership = *o
	}
	if m != nil {
		s.epoch = m.Epoch
	}
}

// DecideRestarted stores whose restarted switches are, if that isn't decided yet.
func (s *Store) DecideRestarted(ctx context.Context, owner Owner) error {
	return s.changeOwnership(ctx, func(o Ownership) Ownership {
		if o.Restarted == NotDecided {
			o.Restarted = owner
		}
		return o
	})
}

// SuspectOriginal stores that the store may be a copy.
func (s *Store) SuspectOriginal(ctx context.Context) error {
	return s.changeOwnership(ctx, func(o Ownership) Ownership {
		if o.Original == OriginalGone {
			o.Original = OriginalUnchecked
		}
		return o
	})
}

// DecideOriginal stores what has become of the original, if that is unchecked.
func (s *Store) DecideOriginal(ctx context.Context, original Original) error {
	return s.changeOwnership(ctx, func(o Ownership) Ownership {
		if o.Original == OriginalUnchecked {
			o.Original = original
		}
		return o
	})
}

// AdoptEpochs makes the switches that were last controlled under these epochs this
// cluster's, those that have forgotten their generation, and those of the original.
func (s *Store) AdoptEpochs(ctx context.Context, epochs ...uint32) error {
	return s.changeOwnership(ctx, func(o Ownership) Ownership {
		o.Restarted, o.Original = ThisCluster, OriginalGone
		return o.with(epochs...)
	})
}

// changeOwnership stores what change makes of the ownership. change may be called
// several times.
func (s *Store) changeOwnership(ctx context.Context, change func(Ownership) Ownership) error {
	_, err := s.op(ctx, OpTerm, "store the ownership of switches", func(ctx context.Context) (int64, error) {
		for attempt := 0; ; attempt++ {
			m, _, err := s.readMeta(ctx)
			if err != nil {
				return 0, err
			}
			o, modified, err := s.readOwnership(ctx)
			if err != nil {
				return 0, err
			}
			next := change(o.with(m.Epoch))
			if next.Restarted == o.Restarted && next.Original == o.Original && slices.Equal(next.Epochs, o.Epochs) {
				return modified, nil
			}
			p := s.newPlan()
			if err := p.putOwnership(next, modified); err != nil {
				return 0, err
			}
			rev, err := s.commit(ctx, p, leaderWrite)
			if err == nil || !isConflict(err) || !backOff(ctx, attempt) {
				return rev, err
			}
		}
	})
	return err
}

// putEpoch changes the epoch of m, in a plan that writes both keys. restored says that a restore is the reason.
func (s *Store) putEpoch(ctx context.Context, p *plan, m meta, modified int64, epoch uint32, restored bool) error {
	o, known, err := s.readOwnership(ctx)
	if err != nil {
		return err
	}
	o = o.with(m.Epoch, epoch)
	if restored {
		o.Original = OriginalUnchecked
	}
	m.Epoch = epoch
	value, err := encodeValue(m)
	if err != nil {
		return err
	}
	p.requireRevision(metaKey, modified, func(*mvccpb.KeyValue) error { return ErrConflict })
	p.put(metaKey, value)
	if s.c.HoldDowns { // a store needs another epoch when switches have had a leader that it does not know
		if err := p.putHoldDown(&model.HoldDown{Identifier: model.HoldDownSurvey}); err != nil {
			return err
		}
	}
	return p.putOwnership(o, known)
}

func (p *plan) putOwnership(o Ownership, modified int64) error {
	value, err := encodeValue(o)
	if err != nil {
		return err
	}
	p.requireRevision(ownershipKey, modified, func(*mvccpb.KeyValue) error { return ErrConflict })
	p.put(ownershipKey, value)
	return nil
}

// readOwnership returns the stored ownership and its revision, both zero if there is
// none: the store was made by a version that doesn't know it, or has had one epoch.
func (s *Store) readOwnership(ctx context.Context) (o Ownership, modified int64, err error) {
	resp, err := s.client.Get(ctx, ownershipKey, s.engine.ReadOptions(true)...)
	if err != nil {
		return o, 0, fmt.Errorf("read key %q: %w", ownershipKey, etcd.Classify(err))
	}
	if len(resp.Kvs) == 0 {
		return o, 0, nil
	}
	o, err = decodeOwnership(resp.Kvs[0])
	return o, resp.Kvs[0].ModRevision, err
}

func decodeOwnership(kv *mvccpb.KeyValue) (o Ownership, err error) {
	if err := decodeValue(kv.Value, &o); err != nil {
		return o, fmt.Errorf("read the value of key %q: %w", ownershipKey, err)
	}
	return o, nil
}
