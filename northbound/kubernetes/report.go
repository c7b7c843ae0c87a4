package kubernetes

import (
	"context"
	"encoding/json"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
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
	silent map[*kind]time.Time
	last   map[types.UID]told
}

// told is what was last said about an object.
type told struct {
	// status was written to this version of the object.
	version string
	status  status
	// waiting is what the object has been waiting for since then.
	waiting  string
	since    time.Time
	reminded bool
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

// round writes the statuses that are no longer true.
func (r *reporter) round(ctx context.Context) {
	var all []*object
	for _, k := range kinds {
		if k.reports && r.objects[k].synced() {
			for _, x := range r.objects[k].List() {
				all = append(all, x.(*object))
			}
		}
	}
	if len(all) == 0 {
		return // who has none of these kinds doesn't pay for them
	}
	lacks := map[subject][]Lack{}
	for _, l := range r.lacks() {
		x := subject{l.Kind, l.Key}
		lacks[x] = append(lacks[x], l)
	}
	refusals, db := r.refusals(), r.db.Snapshot()
	next := make(map[types.UID]told, len(all))
	for _, o := range all {
		t := r.last[o.UID]
		refusal := refusals[o.UID]
		if o.err != nil {
			refusal = o.err.Error()
		}
		present := o.status
		if t.version == o.ResourceVersion {
			present = t.status // which is on its way here
		}
		var of []Lack
		if o.wanted != nil {
			of = lacks[subject{o.kind.makes, o.wanted.Key()}]
		}
		if s, ok := statusOf(db, o, present, refusal, of); ok {
			r.remind(o, s, &t)
			if !equality.Semantic.DeepEqual(s, present) && r.write(ctx, o, s) {
				t.version, t.status = o.ResourceVersion, s
			}
		}
		next[o.UID] = t
	}
	r.last = next
}

// remind has an event written about what an object goes on waiting for.
func (r *reporter) remind(o *object, s status, t *told) {
	waiting := ""
	if c := meta.FindStatusCondition(s.Conditions, conditionReady); c.Reason == reasonWaiting || c.Reason == reasonNoEffect {
		waiting = c.Message
	}
	switch {
	case waiting != t.waiting:
		t.waiting, t.since, t.reminded = waiting, time.Now(), false
	case waiting != "" && !t.reminded && time.Since(t.since) > patience:
		r.note(o, reasonWaiting, waiting)
		t.reminded = true
	}
}

// write writes the status of an object, if its kind has one. Definitions of a cluster's own make
// may lack it.
func (r *reporter) write(ctx context.Context, o *object, s status) bool {
	if time.Now().Before(r.silent[o.kind]) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	fields := map[string]any{"conditions": s.Conditions}
	if o.kind == routers {
		fields["gateway"], fields["peerMAC"] = s.Gateway, s.PeerMAC
	}
	// With the version, nothing that somebody else has written meanwhile is overwritten.
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": o.UID, "resourceVersion": o.ResourceVersion}, "status": fields})
	if err == nil {
		_, err = r.client.Resource(o.kind.resource).Patch(ctx, o.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kvnet"}, "status")
	}
	switch {
	case err == nil:
		return true
	case apierrors.IsConflict(err): // the newer version is on its way here
	case apierrors.IsNotFound(err) && r.server.hasStatus(ctx, o.kind): // the object is gone
	default:
		r.log.Debug("no status written", "object", o.String(), "error", err)
		r.silent[o.kind] = time.Now().Add(silence)
	}
	return false
}
