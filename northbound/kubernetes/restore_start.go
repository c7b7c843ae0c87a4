package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file decides what a new leader waits for, which depends on how far it can trust its store.

// leaderStore keeps notes and decisions too. *store.Store implements it.
type leaderStore interface {
	Notes(ctx context.Context) (map[string]json.RawMessage, error)
	PutNote(ctx context.Context, t store.Term, name string, value any) error
	Decide(ctx context.Context, t store.Term, d []store.Decision) (int64, error)
}

// readNotes fails only with ctx.
func readNotes(ctx context.Context, s Store, log *slog.Logger) (map[string]json.RawMessage, error) {
	reader, ok := s.(leaderStore)
	for ok && ctx.Err() == nil {
		notes, err := reader.Notes(ctx)
		if err == nil {
			return notes, nil
		}
		if pause.For(ctx, time.Second) {
			log.Warn("cannot read whether the store was restored; retrying", "error", err)
		}
	}
	return nil, ctx.Err()
}

func putNote(ctx context.Context, s Store, t store.Term, name string, value any) error {
	if writer, ok := s.(leaderStore); ok {
		return writer.PutNote(ctx, t, name, value)
	}
	return nil
}

// freshnessOf also reports whether the store is intact: a leader has compared it with Kubernetes.
func freshnessOf(notes map[string]json.RawMessage) (f store.Freshness, intact bool) {
	err := json.Unmarshal(notes[store.FreshnessNote], &f)
	return f, err == nil && !f.Restored
}

// listTimeout is how much longer than for those of ports a leader with an intact store waits for the other lists.
const listTimeout = 2 * time.Second

// prepare makes the store fit for allocations. It returns an error only if the session must end.
func (r restorer) prepare(ctx context.Context) error {
	notes, err := readNotes(ctx, r.writer.store, r.log)
	if err != nil {
		return err
	}
	freshness, intact := freshnessOf(notes)
	listed := r.awaitLists(ctx, freshness.Restored, intact)
	if err := r.awaitPolicies(ctx, intact); err != nil {
		return err
	}
	if err := r.writer.ledger.Reservations.Load(ctx, notes); err != nil {
		r.log.Warn("cannot take over all reservations of deleted ProviderNetworks", "error", err)
	}
	if !listed {
		return nil
	}
	// Also for an intact store, because a data directory that was rolled back looks like one.
	if err := r.restore(ctx, freshness); err != nil || intact {
		return err
	}
	return runRestoreStep(ctx, func(ctx context.Context) error {
		err := r.writer.putNote(ctx, store.FreshnessNote, store.Freshness{})
		if errors.Is(err, store.ErrNoSpace) {
			return nil // deletions must go on, and the next leader compares again
		}
		return err
	})
}

// awaitLists reports whether all has been listed that restore reads.
func (r restorer) awaitLists(ctx context.Context, restored, intact bool) bool {
	forPorts := []*source.Kind{
		source.Machines, source.Instances, source.NetworkDefinitions, source.Namespaces,
		source.TeamKinds[team.KindProviderNetwork], source.TeamKinds[team.KindNetwork], source.TeamKinds[team.KindSecurityGroup],
	}
	sources := slices.Concat(forPorts, source.AnnotatedKinds, []*source.Kind{source.PortViews, source.Nodes})
	if restored {
		sources = source.Kinds
	}
	for began := time.Now(); !r.inputs.Latest().Known(sources...); {
		if !r.inputs.Latest().Known(forPorts...) {
			began = time.Now() // in a large cluster all lists are slow
		}
		if intact && time.Since(began) > listTimeout || !pause.For(ctx, restorePause) {
			return false
		}
	}
	return true
}

// Correction returns nil, unless the store is a backup with objects of Kubernetes. Then no switch should follow it
// until the channel is closed. It must be called before Run.
func (w *Watcher) Correction(ctx context.Context) <-chan struct{} {
	notes, _ := readNotes(ctx, w.c.Store, w.c.Logger) // it fails only with ctx, which ends the caller too
	if freshness, _ := freshnessOf(notes); !freshness.Restored {
		return nil
	}
	if w.c.DB.Wait(ctx, state.Snapshot.Complete) != nil || !hasKubernetesObjects(w.c.DB.Snapshot().View) {
		return nil
	}
	w.holdsRules.Store(true)
	return w.corrected
}

func hasKubernetesObjects(db state.View) bool {
	for _, kind := range model.WantedKinds {
		for o := range db.Objects(kind) {
			if kind != model.KindAPIConfig && source.OriginOf(o).UID != "" {
				return true
			}
		}
	}
	return false
}

// release ends all that waits for the first comparison with Kubernetes.
func (w *Watcher) release() {
	if w.holdsRules.Swap(false) {
		close(w.corrected)
	}
	pause.Wake(w.routesReleased)
}

// acceptBackup is for a leader without Kubernetes. If one is configured later, it no longer overrules the store.
func (w *Watcher) acceptBackup(ctx context.Context) {
	defer w.release()
	notes, _ := readNotes(ctx, w.c.Store, w.c.Logger) // it fails only with ctx
	if freshness, _ := freshnessOf(notes); !freshness.Restored {
		return
	}
	if err := putNote(ctx, w.c.Store, w.c.Term, store.FreshnessNote, nil); err != nil && ctx.Err() == nil {
		w.c.Logger.Warn("cannot store that the restore is complete; the next leader tries again", "error", err)
	}
}
