package kubernetes

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"kvnet/model/state"
)

// reportInterval is how often the statuses of all objects are compared with how they fare. What an
// object waits for changes with the switches, faster than anybody reads.
const reportInterval = time.Second

// patience is how long an object waits for something before an event says so. Most wait for a
// moment only, for what is created together with them.
const patience = 10 * time.Second

// silence is how long statuses of a kind are not written after one couldn't be.
const silence = 10 * time.Second

// reporter writes into the status of objects how they fare.
type reporter struct {
	*session
	// silent are the kinds whose statuses can't be written, each with the time of the next attempt.
	silent   map[*kind]time.Time
	silentMu sync.Mutex
	last     map[types.UID]told
}

// told is what was last said about an object.
type told struct {
	// version is that of the object whose status was last written.
	version string
	// waiting is what the object waits for, and due is when an event is to say so.
	waiting string
	due     time.Time
}

// report keeps the statuses true until ctx is done.
func (s *session) report(ctx context.Context) {
	r := &reporter{session: s, silent: map[*kind]time.Time{}}
	t := time.NewTicker(reportInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			r.round(ctx)
		}
	}
}

// statusWriters is how many statuses are written at the same time.
const statusWriters = 8

// update is a status that is to be written.
type update struct {
	object *object
	patch  any
}

// round writes the statuses that are no longer true.
func (r *reporter) round(ctx context.Context) {
	next := make(map[types.UID]told, len(r.last))
	r.reportNodes(next)
	updates := r.updates(next)
	r.last = next
	written := make([]bool, len(updates))
	var writers errgroup.Group
	writers.SetLimit(statusWriters)
	for i, u := range updates {
		writers.Go(func() error {
			written[i] = r.write(ctx, u.object, u.patch)
			return nil
		})
	}
	_ = writers.Wait() // no writer returns an error
	for i, u := range updates {
		if written[i] {
			t := next[u.object.UID]
			t.version = u.object.ResourceVersion
			next[u.object.UID] = t
		}
	}
}

// reportNodes writes events about the nodes that kvnet cannot serve, or not fully.
func (r *reporter) reportNodes(next map[types.UID]told) {
	for s := range r.db.Snapshot().NodeStatuses() {
		if s.Reason == "" {
			continue
		}
		if o := r.objects[nodes].at(s.Hostname); o != nil {
			t := r.last[o.UID]
			reason := reasonNodeFault
			if s.Unsupported {
				reason = reasonUnsupported
			}
			r.remind(o, reason, s.Reason, &t)
			next[o.UID] = t
		}
	}
}

// updates returns the statuses that differ, and records in next what was said about each object.
func (r *reporter) updates(next map[types.UID]told) (out []update) {
	var all []*object
	for _, k := range kinds {
		if k.reports && r.objects[k].synced() {
			for _, x := range r.objects[k].List() {
				all = append(all, x.(*object))
			}
		}
	}
	if len(all) == 0 {
		return nil // who has none of these kinds doesn't pay for them
	}
	in := statusInput{db: r.db.Snapshot(), lacks: map[subject][]Lack{}}
	for _, l := range r.lacks() {
		x := subject{l.Kind, l.Key}
		in.lacks[x] = append(in.lacks[x], l)
	}
	refusals := r.refusals()
	for _, o := range all {
		t := r.last[o.UID]
		if in.refusal = refusals[o.UID]; o.err != nil {
			in.refusal = o.err.Error()
		}
		patch, ready := r.statusPatch(o, in)
		if ready != nil {
			waiting := ""
			if ready.Reason == reasonWaiting || ready.Reason == reasonNoEffect {
				waiting = ready.Message
			}
			r.remind(o, reasonWaiting, waiting, &t)
		}
		if patch != nil && t.version != o.ResourceVersion { // else the last patch is on its way here
			out = append(out, update{o, patch})
		}
		next[o.UID] = t
	}
	return out
}

// statusInput is what the status of an object is computed from.
type statusInput struct {
	db state.Snapshot
	// refusal is why the object is invalid or was refused; empty: it was not.
	refusal string
	lacks   map[subject][]Lack
}

// statusPatch returns a merge patch for the status of an object, or nil, and its Ready condition, or nil.
func (r *reporter) statusPatch(o *object, in statusInput) (patch any, ready *metav1.Condition) {
	if o.kind.parse != nil {
		return r.teams.status(o, in)
	}
	var lacks []Lack
	if o.wanted != nil {
		lacks = slices.Concat(r.deletedDependencies(in.db, o), in.lacks[subject{o.kind.makes, o.wanted.Key()}])
	}
	s, ok := statusOf(in.db, o, o.status, in.refusal, lacks)
	if !ok {
		return nil, nil
	}
	ready = meta.FindStatusCondition(s.Conditions, conditionReady)
	if equality.Semantic.DeepEqual(s, o.status) {
		return nil, ready
	}
	fields := map[string]any{"conditions": s.Conditions}
	if o.kind == routers {
		fields["gateway"], fields["peerMAC"] = s.Gateway, s.PeerMAC
	}
	return fields, ready
}

// remind has an event written about what an object goes on waiting for.
func (r *reporter) remind(o *object, reason, waiting string, t *told) {
	switch {
	case waiting != t.waiting:
		t.waiting, t.due = waiting, time.Now().Add(r.patience)
	case waiting != "" && time.Now().After(t.due) && r.note(o, reason, waiting):
		t.due = time.Now().Add(repetition)
	}
}

// write writes the status of an object, if its kind has one. Definitions of a cluster's own make
// may lack it.
func (r *reporter) write(ctx context.Context, o *object, fields any) bool {
	if r.isSilent(o.kind) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	// With the version, nothing that somebody else has written meanwhile is overwritten.
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": o.UID, "resourceVersion": o.ResourceVersion}, "status": fields})
	if err == nil {
		_, err = r.client.Resource(o.kind.resource).Namespace(o.Namespace).Patch(ctx, o.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kvnet"}, "status")
	}
	switch {
	case err == nil:
		return true
	case apierrors.IsConflict(err): // the newer version is on its way here
	case apierrors.IsNotFound(err) && (o.kind.parse != nil || r.server.hasStatus(ctx, o.kind)): // the object is gone
	default:
		r.log.Debug("no status written", "object", o.String(), "error", err)
		r.silentMu.Lock()
		defer r.silentMu.Unlock()
		r.silent[o.kind] = time.Now().Add(silence)
	}
	return false
}

func (r *reporter) isSilent(k *kind) bool {
	r.silentMu.Lock()
	defer r.silentMu.Unlock()
	return time.Now().Before(r.silent[k])
}
