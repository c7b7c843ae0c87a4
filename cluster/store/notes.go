package store

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
)

// A note is a value that a leader leaves for its successors. No rule depends on it, so it is in no snapshot.

const notePrefix = prefix + "note/"

// FreshnessNote is the name of the note with a Freshness. A new store has none.
const FreshnessNote = "freshness"

// Freshness says whether the store may be behind Kubernetes. A leader that has caught up writes the zero value.
type Freshness struct {
	// Restored says that the data comes from a backup or a recovery.
	Restored bool `json:"restored,omitempty"`
	// BackupTime is zero if the age of the data is unknown.
	BackupTime time.Time `json:"backupTime,omitzero"`
}

// Notes returns all notes by name. It reads this server's copy, which for a leader has the notes of all earlier terms.
func (s *Store) Notes(ctx context.Context) (map[string]json.RawMessage, error) {
	notes := map[string]json.RawMessage{}
	_, err := s.op(ctx, OpRead, "read the leaders' notes", func(ctx context.Context) (int64, error) {
		resp, err := s.client.Get(ctx, notePrefix, append(s.engine.ReadOptions(false), clientv3.WithPrefix())...)
		if err != nil {
			return 0, etcd.Classify(err)
		}
		for _, kv := range resp.Kvs {
			var value json.RawMessage
			if err := decodeValue(kv.Value, &value); err != nil {
				s.c.Logger.Warn("ignoring an unreadable note", "key", string(kv.Key), "error", err)
				continue
			}
			notes[lastSegment(string(kv.Key))] = value
		}
		return 0, nil
	})
	return notes, err
}

// PutNote stores a value as JSON, or deletes the note for nil, if t is in force.
func (s *Store) PutNote(ctx context.Context, t Term, name string, value any) error {
	_, err := s.op(ctx, OpDecide, fmt.Sprintf("write note %q under term %d", name, t.Term), func(ctx context.Context) (int64, error) {
		mine, err := encodeValue(t)
		if err != nil {
			return 0, err
		}
		p := s.newPlan()
		p.requireValue(leaderKey, string(mine), notLeader)
		if err := p.note(name, value); err != nil {
			return 0, err
		}
		return s.commit(ctx, p, leaderWrite)
	})
	return err
}

func (p *plan) note(name string, value any) error {
	key := notePrefix + escape(name)
	if value == nil {
		p.ops = append(p.ops, clientv3.OpDelete(key))
		return nil
	}
	encoded, err := encodeValue(value)
	if err == nil {
		p.put(key, encoded)
	}
	return err
}
