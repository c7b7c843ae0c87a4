package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

var (
	//go:embed objects.json
	objectsJSON []byte
	//go:embed notes.json
	notesJSON []byte
)

// values has what a store holds. An object is named KIND/KEY, a note note/NAME, and the ownership ownership.
type values map[string]any

// fill writes everything to s, whose watch feeds db, and returns what s then holds.
func fill(ctx context.Context, s *store.Store, db *state.DB) (values, error) {
	specs, err := load(model.WantedKinds)
	if err != nil {
		return nil, err
	}
	statuses, err := load(model.DecidedKinds)
	if err != nil {
		return nil, err
	}
	if err := s.DecideRestarted(ctx, store.ThisCluster); err != nil {
		return nil, err
	}
	if err := s.DecideOriginal(ctx, store.OriginalRunning); err != nil {
		return nil, err
	}
	term, err := s.TakeTerm(ctx, "kvnet", "seed")
	if err != nil {
		return nil, err
	}
	stored, err := putNotes(ctx, s, term)
	if err != nil {
		return nil, err
	}
	revision, err := putObjects(ctx, s, term, specs, statuses)
	if err != nil {
		return nil, err
	}
	if err := db.WaitRevision(ctx, revision); err != nil {
		return nil, err
	}
	for _, o := range slices.Concat(specs, statuses) {
		stored[string(o.Kind())+"/"+o.Key()] = db.Snapshot().Get(o.Kind(), o.Key())
	}
	stored["ownership"] = s.Ownership()
	return stored, nil
}

// load decodes the objects of the given kinds.
func load(kinds []model.Kind) (objects []model.Object, err error) {
	var all map[model.Kind][]json.RawMessage
	if err := json.Unmarshal(objectsJSON, &all); err != nil {
		return nil, fmt.Errorf("read objects.json: %w", err)
	}
	for _, kind := range kinds {
		if len(all[kind]) == 0 {
			return nil, fmt.Errorf("cluster/store/seed/objects.json has no %s", kind)
		}
		for i, raw := range all[kind] {
			o := model.New(kind)
			if err := json.Unmarshal(raw, o); err != nil {
				return nil, fmt.Errorf("read %s[%d] of objects.json: %w", kind, i, err)
			}
			objects = append(objects, o)
		}
	}
	return objects, nil
}

// putObjects returns the revision of its last write.
func putObjects(ctx context.Context, s *store.Store, term store.Term, specs, statuses []model.Object) (revision int64, err error) {
	var writes []store.Write
	for _, o := range specs {
		writes = append(writes, store.Write{New: o})
	}
	created, err := s.Put(ctx, writes)
	if err != nil {
		return 0, err
	}
	for _, o := range statuses {
		// A status belongs to the incarnation of its object that was created at this revision.
		if life := reflect.ValueOf(o).Elem().FieldByName("Life"); life.IsValid() {
			life.SetInt(created)
		}
		d := store.Decision{New: o}
		if old, err := s.Get(ctx, o.Kind(), o.Key()); err == nil {
			d.Old = old
		}
		if revision, err = s.Decide(ctx, term, []store.Decision{d}); err != nil {
			return 0, err
		}
	}
	return revision, nil
}

// putNotes returns all notes of s. Those that the store defines have their types, so that their fields are checked.
func putNotes(ctx context.Context, s *store.Store, term store.Term) (values, error) {
	var notes map[string]json.RawMessage
	if err := json.Unmarshal(notesJSON, &notes); err != nil {
		return nil, fmt.Errorf("read notes.json: %w", err)
	}
	for name, note := range notes {
		if err := s.PutNote(ctx, term, name, note); err != nil {
			return nil, err
		}
	}
	notes, err := s.Notes(ctx)
	if err != nil {
		return nil, err
	}
	stored := values{}
	for name, note := range notes {
		stored["note/"+name] = note
	}
	var freshness store.Freshness
	if err := json.Unmarshal(notes[store.FreshnessNote], &freshness); err != nil {
		return nil, fmt.Errorf("read the note of the restore: %w", err)
	}
	stored["note/"+store.FreshnessNote] = freshness
	stored["note/server-nodes"], err = s.ServerNodes(ctx)
	return stored, err
}
