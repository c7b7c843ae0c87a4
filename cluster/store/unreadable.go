package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
	"kvnet/model"
)

// UnreadableError says that an object is stored, but that its value can't be read:
// it is damaged, or was written by a newer version of kvnet.
type UnreadableError struct {
	Kind model.Kind
	Name string
	Err  error // wraps ErrDamaged or ErrNewer
}

// Error implements error.
func (e *UnreadableError) Error() string {
	return fmt.Sprintf("read the value of %s %q: %s", e.Kind, e.Name, e.Err)
}

// Unwrap gives the reason.
func (e *UnreadableError) Unwrap() error { return e.Err }

// Unreadable is a stored value that this server can't read.
type Unreadable struct {
	// Key is the key in the store.
	Key string
	// Kind and Name are those of the object; empty if the key isn't one of an
	// object that kvnet could have written.
	Kind model.Kind
	Name string
	// Known reports whether an earlier version of the object is known, which stays
	// in force.
	Known bool
	Err   error
}

// unreadable is what the store remembers of a value that it can't read.
type unreadable struct {
	revision int64
	err      error
}

func (s *Store) markUnreadable(kv *mvccpb.KeyValue, err error) {
	s.log.Error("a stored value can't be read; if an earlier version of the object is known, that stays in effect. Delete the object to remove the value",
		"key", string(kv.Key), "revision", kv.ModRevision, "err", err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unreadable[string(kv.Key)] = unreadable{kv.ModRevision, err}
}

func (s *Store) readable(kv *mvccpb.KeyValue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unreadable) > 0 {
		delete(s.unreadable, string(kv.Key))
	}
}

// Unreadable lists the stored values that this server can't read, by key.
func (s *Store) Unreadable() []Unreadable {
	s.mu.Lock()
	values := maps.Clone(s.unreadable)
	s.mu.Unlock()
	db := s.db.Snapshot()
	out := make([]Unreadable, 0, len(values))
	for key, v := range values {
		u := Unreadable{Key: key, Err: v.err}
		if _, kind, name, err := parseKey(key); err == nil {
			u.Kind, u.Name, u.Known = kind, name, db.Get(kind, name) != nil
		}
		out = append(out, u)
	}
	slices.SortFunc(out, func(a, b Unreadable) int { return cmp.Compare(a.Key, b.Key) })
	return out
}

// Unknown lists the wanted objects of which this server has never read any version. It
// doesn't know which rules they need and would remove them, so it must not lead.
func (s *Store) Unknown() []Unreadable {
	s.mu.Lock()
	none := len(s.unreadable) == 0
	s.mu.Unlock()
	if none {
		return nil
	}
	return slices.DeleteFunc(s.Unreadable(), func(u Unreadable) bool {
		return u.Known || !slices.Contains(model.WantedKinds, u.Kind)
	})
}

// unreadableRevisions are the revisions of the values that can't be read, by key. A
// new decision of the leader takes the place of such a value.
func (s *Store) unreadableRevisions() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unreadable) == 0 {
		return nil
	}
	out := make(map[string]int64, len(s.unreadable))
	for key, v := range s.unreadable {
		out[key] = v.revision
	}
	return out
}

// avoidingUnreadable returns an allocation that also passes over the addresses of objects that the tables lack because
// they cannot be read.
func (s *Store) avoidingUnreadable(ctx context.Context, a Allocation) Allocation {
	unknown := s.Unknown()
	if len(unknown) == 0 {
		return a
	}
	reserved := a.Reserved
	a.Reserved = func(network string, value netip.Prefix) bool {
		resp, err := s.client.Get(ctx, addressRefs(network, value.Addr()), clientv3.WithPrefix())
		if err != nil { // the transaction will fail as well
			return false
		}
		return reserved != nil && reserved(network, value) || slices.ContainsFunc(resp.Kvs, func(kv *mvccpb.KeyValue) bool {
			return slices.ContainsFunc(unknown, func(u Unreadable) bool { return string(kv.Value) == claimant(u.Kind, u.Name) })
		})
	}
	return a
}

// planDeleteUnreadable deletes an object whose value can't be read, together with
// what it holds under ref/. The value would say what that is, so it is looked up:
// it only ever changes together with the object.
func (s *Store) planDeleteUnreadable(ctx context.Context, kind model.Kind, name string, kv *mvccpb.KeyValue) (*plan, error) {
	p := s.newPlan()
	key := string(kv.Key)
	p.requireRevision(key, kv.ModRevision, func(*mvccpb.KeyValue) error {
		return fmt.Errorf("%s %q: %w", kind, name, ErrConflict)
	})
	p.delete(key)
	if kind == model.KindRouter {
		p.requireUnused(name)
	}
	resp, err := s.client.Get(ctx, refPrefix, clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("look for what %s %q holds: %w", kind, name, etcd.Classify(err))
	}
	for _, kv := range resp.Kvs {
		key, held := string(kv.Key), false
		switch {
		case strings.HasPrefix(key, refPrefix+"router/"):
			held = kind == model.KindFloatingIP && strings.HasSuffix(key, "/fip/"+escape(name))
		case strings.HasPrefix(key, refPrefix+"bridge/"):
			held = kind == model.KindNode && string(kv.Value) == name
		default:
			held = string(kv.Value) == claimant(kind, name)
		}
		if held {
			p.delete(key)
		}
	}
	return p, p.check(s.c.tuning.maxOps)
}
