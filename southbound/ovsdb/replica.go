package ovsdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"sync/atomic"

	"github.com/cilium/statedb/part"

	"kvnet/internal/pause"
)

// Replica follows the rows of some tables.
type Replica struct {
	tables  atomic.Pointer[Tables]
	changed chan struct{}

	// The reader's goroutine alone uses these.
	types map[string]map[string]columnType
	max   int
}

// Tables is what a replica held at one moment. It never changes.
type Tables struct {
	// rows holds a rowsByTable. With its type here, every importer would compile the radix tree again.
	rows   any
	size   int
	schema schema
}

type rowsByTable = map[string]part.Tree[*Record]

func rowsOf(t *Tables) rowsByTable {
	rows, _ := t.rows.(rowsByTable) // the zero Tables has none
	return rows
}

// Monitor makes a replica of these columns of these tables. Columns that the server's
// schema doesn't have are left out: an older Open vSwitch has fewer.
func (s *Session) Monitor(ctx context.Context, columns map[string][]string) (*Replica, error) {
	r := &Replica{changed: make(chan struct{}, 1), types: map[string]map[string]columnType{}, max: s.cfg.MaxReplica}
	empty := &Tables{rows: rowsByTable{}, schema: s.schema}
	r.tables.Store(empty)
	type monitor struct {
		Columns []string `json:"columns"`
	}
	monitors := map[string][]monitor{}
	for table, wanted := range columns {
		known, ok := s.schema[table]
		if !ok {
			return nil, &Error{server, s.remote, fmt.Errorf("it has no table %s", table)}
		}
		r.types[table] = map[string]columnType{}
		present := []string{}
		for _, c := range wanted {
			if t, ok := known[c]; ok {
				r.types[table][c] = t
				present = append(present, c)
			}
		}
		monitors[table] = []monitor{{present}}
		rowsOf(empty)[table] = part.New[*Record](part.RootOnlyWatch)
	}
	s.mu.Lock()
	name := strconv.Itoa(len(s.replicas))
	s.replicas[name] = r
	s.mu.Unlock()
	err := s.call(ctx, "monitor_cond", []any{s.cfg.Database, name, monitors}, r.apply)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Tables returns what the replica holds now.
func (r *Replica) Tables() *Tables { return r.tables.Load() }

// Changed receives after changes, once for those that came since it was last read.
func (r *Replica) Changed() <-chan struct{} { return r.changed }

// updated handles a notification of changes.
func (s *Session) updated(params json.RawMessage) error {
	var pair [2]json.RawMessage
	if err := unmarshalPair(params, &pair); err != nil {
		return fmt.Errorf("its update: %w", err)
	}
	var name string
	if err := json.Unmarshal(pair[0], &name); err != nil {
		return fmt.Errorf("its update is for %s", quote(pair[0]))
	}
	s.mu.Lock()
	r := s.replicas[name]
	s.mu.Unlock()
	if r == nil {
		return fmt.Errorf("its update is for %s, which was not asked for", quote(pair[0]))
	}
	return r.apply(pair[1])
}

// rowUpdate is a change of a row. Exactly one field is there.
type rowUpdate struct {
	Initial, Insert, Modify map[string]json.RawMessage
	Delete                  json.RawMessage
}

// apply changes the tables.
func (r *Replica) apply(b json.RawMessage) error {
	var updates map[string]map[string]rowUpdate
	if err := json.Unmarshal(b, &updates); err != nil {
		return fmt.Errorf("its update: %w", err)
	}
	old := r.tables.Load()
	next := &Tables{rows: make(rowsByTable, len(rowsOf(old))), size: old.size, schema: old.schema}
	for table, tree := range rowsOf(old) {
		rows, ok := updates[table]
		if !ok {
			rowsOf(next)[table] = tree
			continue
		}
		txn := tree.Txn()
		for id, u := range rows {
			if err := applyRow(txn, next, r.types[table], id, u); err != nil {
				return fmt.Errorf("its update of row %s in table %s: %w", quote([]byte(id)), table, err)
			}
			if next.size > r.max {
				return fmt.Errorf("its tables take more than %d bytes", r.max)
			}
		}
		rowsOf(next)[table] = txn.Commit()
	}
	for table := range updates {
		if _, ok := rowsOf(old)[table]; !ok {
			return fmt.Errorf("its update is of table %s, which was not asked for", quote([]byte(table)))
		}
	}
	r.tables.Store(next)
	pause.Wake(r.changed)
	return nil
}

func applyRow(txn *part.Txn[*Record], t *Tables, types map[string]columnType, id string, u rowUpdate) error {
	if !isUUID(id) {
		return errors.New("that is not a UUID")
	}
	old, _ := txn.Get([]byte(id))
	switch {
	case len(u.Delete) > 0:
		if old == nil {
			return errors.New("it deletes a row that isn't there")
		}
		txn.Delete([]byte(id))
		t.size -= old.size
		return nil
	case u.Modify != nil && old == nil:
		return errors.New("it changes a row that isn't there")
	case u.Modify == nil:
		old = nil
		u.Modify = u.Insert
		if u.Initial != nil {
			u.Modify = u.Initial
		}
		if u.Modify == nil {
			return errors.New("the update is empty")
		}
	}
	row, err := old.with(UUID(id), u.Modify, types)
	if err != nil {
		return err
	}
	if replaced, ok := txn.Insert([]byte(id), row); ok {
		t.size -= replaced.size
	}
	t.size += row.size
	return nil
}

// All returns the rows of a table, in the order of their UUIDs.
//
//go:noinline
func (t *Tables) All(table string) iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		tree := rowsOf(t)[table]
		if tree.Len() == 0 {
			return
		}
		for _, r := range tree.All {
			if !yield(r) {
				return
			}
		}
	}
}

// Get returns a row, or nil.
//
//go:noinline
func (t *Tables) Get(table string, id UUID) *Record {
	tree, ok := rowsOf(t)[table]
	if !ok {
		return nil
	}
	r, _ := tree.Get([]byte(id))
	return r
}

// MaxElements returns how many elements the server allows in a column, or 0 if its schema has no number.
func (t *Tables) MaxElements(table, column string) int { return t.schema[table][column].maxElements }
