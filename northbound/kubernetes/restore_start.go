package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file decides what a new leader waits for, which depends on how far it can trust its store.

// readNotes fails only with ctx.
func readNotes(ctx context.Context, s Store, log *slog.Logger) (map[string]json.RawMessage, error) {
	for ctx.Err() == nil {
		notes, err := s.Notes(ctx)
		if err == nil {
			return notes, nil
		}
		if pause.For(ctx, time.Second) {
			log.Warn("cannot read whether the store was restored; retrying", "error", err)
		}
	}
	return nil, ctx.Err()
}

// freshnessOf also reports whether the store is intact: a leader has compared it with Kubernetes.
func freshnessOf(notes map[string]json.RawMessage) (f store.Freshness, intact bool) {
	err := json.Unmarshal(notes[store.FreshnessNote], &f)
	return f, err == nil && !f.Restored
}

// listTimeout is how much longer than for those of ports a leader with an intact store waits for the other lists.
const listTimeout = 2 * time.Second

// forbiddenTimeout is how long a leader with a new store waits for a list that is forbidden. That outlasts the start of an
// API server. It must end, because a new installation need not grant all kinds.
const forbiddenTimeout = 5 * time.Second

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
	if err := r.awaitPods(ctx, intact); err != nil {
		return err
	}
	if err := r.writer.ledger.Reservations.Load(notes); err != nil {
		r.log.Warn("cannot take over all reservations in ProviderNetworks", "error", err)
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
			// Deletions must go on. Without the note, the next leader compares again, as for a new store.
			return r.writer.putNote(ctx, store.FreshnessNote, nil)
		}
		return err
	})
}

// allButPods leaves out the longest list, which few restores need.
var allButPods = slices.DeleteFunc(slices.Clone(source.Kinds), func(k *source.Kind) bool { return k == source.Pods })

// lacksShownPods reports whether Ports show the addresses of pods that have not been listed.
func lacksShownPods(objects source.Snapshot) bool {
	return !objects.Listed(source.Pods) && slices.ContainsFunc(objects.All(source.PortViews), source.ShowsPod)
}

// awaitPods keeps a store that is not intact from giving those addresses away. It fails only with ctx.
func (r restorer) awaitPods(ctx context.Context, intact bool) error {
	if intact || !lacksShownPods(r.inputs.Cache.Snapshot()) {
		return nil
	}
	r.log.Info("no port is restored until pods have been listed, because a Port shows one")
	for lacksShownPods(r.inputs.Cache.Snapshot()) {
		if !pause.For(ctx, restorePause) {
			return ctx.Err()
		}
	}
	return nil
}

// awaitLists reports whether all has been listed that restore reads.
func (r restorer) awaitLists(ctx context.Context, restored, intact bool) bool {
	forPorts := []*source.Kind{
		source.Machines, source.Instances, source.NetworkDefinitions, source.Namespaces,
		source.TeamKinds[team.KindProviderNetwork], source.TeamKinds[team.KindNetwork], source.TeamKinds[team.KindSecurityGroup],
	}
	sources := slices.Concat(forPorts, source.AnnotatedKinds, []*source.Kind{source.PortViews, source.Nodes})
	timeout := forbiddenTimeout
	if restored {
		sources = allButPods
	} else if intact {
		timeout = listTimeout
	}
	for began := time.Now(); ; {
		objects := r.inputs.Cache.Snapshot()
		isKnown := objects.Known(sources...)
		switch {
		case len(unlisted(objects, sources)) == 0, intact && isKnown:
			return true
		case restored, !intact && !isKnown, !objects.Known(forPorts...): // in a large cluster all lists are slow
			began = time.Now()
		case time.Since(began) > timeout:
			return isKnown
		}
		if !pause.For(ctx, restorePause) {
			return false
		}
	}
}

// unlisted returns those kinds whose objects are unknown. One without a CRD has none.
func unlisted(objects source.Snapshot, kinds []*source.Kind) []*source.Kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k *source.Kind) bool {
		return objects.Listed(k) || objects.Absent(k) && !objects.Forbidden(k)
	})
}

// awaitedCorrection says what the correction of a restored store waits for.
func (w *Watcher) awaitedCorrection() Refused {
	const applyManifests = "apply the CRDs and roles of this version"
	until := "Kubernetes has been read"
	remedy := "let the servers reach the API server; if it is gone for good, start them without --kubeconfig, and DELETE /onos/kubevirtnode/api-config/ENDPOINT if they have one"
	if a := w.now.Load(); a != nil && a.session != nil {
		in := a.session.inputs.Latest()
		kinds := unlisted(in.Snapshot, allButPods)
		if len(kinds) == 0 && lacksShownPods(in.Snapshot) {
			kinds = append(kinds, source.Pods)
		}
		var names []string
		for _, k := range kinds {
			names = append(names, k.Resource.GroupResource().String())
		}
		switch {
		case slices.ContainsFunc(kinds, in.Forbidden):
			until = "kvnet may list " + strings.Join(names, ", ")
			remedy = applyManifests
		case len(kinds) == len(allButPods):
		case len(kinds) > 0:
			until = "Kubernetes has listed " + strings.Join(names, ", ")
		case !in.Listed(source.FirewallPolicies) && lostPolicy(in) != "":
			until = "FirewallPolicies can be listed, because a Port shows one"
			remedy = applyManifests
		default:
			until = "the leader has stored what Kubernetes shows"
			remedy = "check again in a minute"
		}
	}
	return Refused{Object: "the restored store", Reason: "no rule or BGP route changes, and no router fails over, until " + until, Remedy: remedy}
}

// Correction returns nil, unless the store is a backup that is yet to be corrected. Then no switch should follow it
// until the channel is closed. It must be called before Run.
func (w *Watcher) Correction(ctx context.Context) <-chan struct{} {
	notes, _ := readNotes(ctx, w.c.Store, w.c.Logger) // it fails only with ctx, which ends the caller too
	if freshness, _ := freshnessOf(notes); !freshness.Restored {
		return nil
	}
	w.c.Logger.Info("the store was restored; the switches keep their rules until it has caught up")
	w.holdsRules.Store(true)
	return w.corrected
}

// usesKubernetes does not count an API configuration that has led to no object, such as one that was imported from ONOS.
func (w *Watcher) usesKubernetes() bool {
	_, err := clientConfig(w.c.Kubeconfig, nil)
	return !errors.Is(err, errNoServer) || hasKubernetesObjects(w.c.DB.Snapshot().View)
}

func hasKubernetesObjects(db state.View) bool {
	for _, kind := range model.WantedKinds {
		for o := range db.Objects(kind) {
			if kind != model.KindAPIConfig && model.OriginOf(o).UID != "" {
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

// acceptBackup is for a store that Kubernetes cannot correct. Statuses no longer overrule it afterwards.
func (w *Watcher) acceptBackup(ctx context.Context) {
	notes, _ := readNotes(ctx, w.c.Store, w.c.Logger) // it fails only with ctx
	freshness, _ := freshnessOf(notes)
	for freshness.Restored && ctx.Err() == nil {
		err := w.c.Store.PutNote(ctx, w.c.Term, store.FreshnessNote, nil)
		if err == nil {
			break
		}
		if pause.For(ctx, time.Second) {
			w.c.Logger.Warn("cannot store that the restore is complete; retrying", "error", err)
		}
	}
	if ctx.Err() == nil {
		w.release()
	}
}
