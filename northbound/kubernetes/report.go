package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"kvnet/model/state"

	"kvnet/model"
)

// reportInterval is how often the statuses of all objects are compared with how they fare. What an
// object waits for changes with the switches, faster than anybody reads.
const reportInterval = time.Second

// patience is how long an object waits for something before an event says so. Most wait for a
// moment only, for what is created together with them.
const patience = 10 * time.Second

// maxMessage is the size in bytes of the message of a condition, and of a reason in the log and in the report.
const maxMessage = 4096

// How many statuses are written at the same time: in all, and of one namespace.
const (
	statusWriters          = 64
	namespaceStatusWriters = 4
)

// maxStatusBackoff is the longest pause before a failed write of a status is retried.
const maxStatusBackoff = time.Minute

// reporter writes the statuses of objects. A round only queues them, and waits for none.
type reporter struct {
	*session
	statuses *fairQueue[*reported]
	// last has the objects of the last round. Only rounds use it.
	last map[types.UID]*reported
	// computing keeps the writers to one core together, so that they do not slow down the computation of rules.
	computing sync.Mutex
	// withoutStatus has a time.Time for each *kind whose CRD has no status: that of the next attempt.
	withoutStatus sync.Map
}

// reported is what the reporter knows of an object.
type reported struct {
	owner string
	// job is what the last round has found. The rest belongs to the worker that has the object.
	job atomic.Pointer[statusJob]

	// due has what the object waits for, and when an event is to say so.
	due map[string]time.Time
	// written is a hash of the last patch that was accepted.
	written [sha256.Size]byte
	// After a failed write, the version failed of the object is not written before retry.
	failed  string
	retry   time.Time
	backoff time.Duration
}

func (r *reported) tenant() string { return r.owner }

type statusJob struct {
	object *object
	in     statusInput
}

func newReporter(s *session) *reporter {
	return &reporter{session: s, statuses: newFairQueue[*reported](namespaceStatusWriters)}
}

// report keeps the statuses true until ctx is done.
func (s *session) report(ctx context.Context) {
	r := newReporter(s)
	var writers sync.WaitGroup
	defer writers.Wait()
	writers.Go(func() { serve(ctx, r.statuses, statusWriters, func(t *reported) { r.update(ctx, t) }) })
	t := time.NewTicker(reportInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			r.round()
		}
	}
}

// round queues all objects that have a status.
func (r *reporter) round() {
	next := make(map[types.UID]*reported, len(r.last))
	track := func(o *object) *reported {
		if next[o.UID] = r.last[o.UID]; next[o.UID] == nil {
			next[o.UID] = &reported{owner: o.tenant()}
		}
		return next[o.UID]
	}
	r.reportNodes(track)
	r.queueStatuses(track)
	for uid, t := range r.last {
		if next[uid] == nil {
			t.job.Store(nil) // it may still be queued
		}
	}
	r.last = next
}

// reportNodes writes events about the nodes that kvnet cannot serve, or not fully.
func (r *reporter) reportNodes(track func(*object) *reported) {
	db := r.db.Snapshot()
	for s := range db.NodeStatuses() {
		if s.Reason == "" {
			continue
		}
		faults := []string{s.Reason + failovers(db, s.Hostname)}
		if h := db.Host(s.Hostname); h != nil && !s.Unsupported {
			// The reason has only the first cause, or else too many for one event.
			faults = append(faults, h.Agent.Problems...)
		}
		if o := r.objects[nodes].at(s.Hostname); o != nil {
			reason := reasonNodeFault
			if s.Unsupported {
				reason = reasonUnsupported
			}
			r.remind(o, reason, track(o), faults...)
		}
	}
}

// failovers ends an event about a node with where its routers went. It does not name them, because the events
// of nodes are in the namespace default, which may be a team's.
func failovers(db state.Snapshot, node string) string {
	targets := map[string]bool{}
	for r := range db.Routers() {
		if st := db.RouterStatus(r.Name); st != nil && st.FailedGateway == node && st.Gateway != "" {
			targets[st.Gateway] = true
		}
	}
	if len(targets) == 0 {
		return ""
	}
	return "; its routers moved to " + strings.Join(slices.Sorted(maps.Keys(targets)), ", ")
}

func (r *reporter) queueStatuses(track func(*object) *reported) {
	var all []*object
	for _, k := range kinds {
		if k.reports && r.objects[k].synced() {
			all = append(all, r.objects[k].in("")...)
		}
	}
	if len(all) == 0 {
		return // who has none of these kinds doesn't pay for them
	}
	in := statusInput{db: r.db.Snapshot(), waits: map[model.Ref][]*model.Problem{}}
	for _, p := range r.waits() {
		in.waits[p.Object] = append(in.waits[p.Object], p)
	}
	refusals := r.refusals()
	for _, o := range all {
		if in.refusal = refusals[o.UID]; o.err != nil {
			in.refusal = o.complaint()
		}
		t := track(o)
		t.job.Store(&statusJob{o, in})
		r.statuses.Add(t)
	}
}

// update writes the status of an object if it is no longer true.
func (r *reporter) update(ctx context.Context, t *reported) {
	job := t.job.Swap(nil)
	if job == nil {
		return
	}
	o := job.object
	r.computing.Lock()
	patch, ready := r.statusPatch(o, job.in)
	r.computing.Unlock()
	if ready != nil {
		var waiting []string
		if ready.Reason == reasonWaiting || ready.Reason == reasonNoEffect {
			waiting = []string{ready.Message}
		}
		r.remind(o, reasonWaiting, t, waiting...)
	}
	if patch == nil || t.failed == o.ResourceVersion && time.Now().Before(t.retry) {
		return
	}
	err := r.write(ctx, o, patch, t)
	if err == nil || ctx.Err() != nil {
		t.backoff = 0
		return
	}
	if t.backoff == 0 {
		r.log.Warn("cannot write an object's status; retrying", "object", o.String(), "error", sentence(err))
	}
	t.backoff = min(max(2*t.backoff, reportInterval), maxStatusBackoff)
	t.failed, t.retry = o.ResourceVersion, time.Now().Add(t.backoff)
}

// setCondition sets a condition of a status. The API server rejects a status with too long a message.
func setCondition(conditions *[]metav1.Condition, c metav1.Condition) {
	c.Message = truncate(c.Message, maxMessage)
	meta.SetStatusCondition(conditions, c)
}

// statusInput is what the status of an object is computed from.
type statusInput struct {
	db state.Snapshot
	// refusal is why the object is invalid or was refused; empty: it was not.
	refusal string
	waits   map[model.Ref][]*model.Problem
}

// statusPatch returns a merge patch for the status of an object, or nil, and its Ready condition, or nil.
func (r *reporter) statusPatch(o *object, in statusInput) (patch any, ready *metav1.Condition) {
	if o.kind.parse != nil {
		return r.teams.status(o, in)
	}
	var waits []*model.Problem
	if o.wanted != nil {
		waits = slices.Concat(r.deletedDependencies(in.db, o), in.waits[model.Ref{Kind: o.kind.makes, Key: o.wanted.Key()}])
	}
	s, ok := statusOf(in.db, o, o.status, in.refusal, waits)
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
func (r *reporter) remind(o *object, reason string, t *reported, waiting ...string) {
	maps.DeleteFunc(t.due, func(text string, _ time.Time) bool { return !slices.Contains(waiting, text) })
	for _, text := range waiting {
		switch due, known := t.due[text]; {
		case text == "":
		case !known:
			if t.due == nil {
				t.due = map[string]time.Time{}
			}
			t.due[text] = time.Now().Add(r.patience)
		case time.Now().After(due) && r.events.add(o, reason, text):
			t.due[text] = time.Now().Add(repetition)
		}
	}
}

// write writes the status of an object, if its kind has one. CRDs of a cluster's own may lack it.
func (r *reporter) write(ctx context.Context, o *object, fields any, t *reported) error {
	retry, warned := r.withoutStatus.Load(o.kind)
	if warned && time.Now().Before(retry.(time.Time)) {
		return nil
	}
	// With the version, nothing that somebody else has written meanwhile is overwritten.
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": o.UID, "resourceVersion": o.ResourceVersion}, "status": fields,
	})
	sum := sha256.Sum256(patch)
	if err != nil || sum == t.written { // its result is on its way here, or the API server drops what differs
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	client := r.client.Resource(o.kind.resource).Namespace(o.Namespace)
	// The CRD of an earlier release drops the newer fields. Its warning would be logged for each write.
	options := metav1.PatchOptions{FieldManager: "kvnet", FieldValidation: metav1.FieldValidationIgnore}
	switch _, err = client.Patch(ctx, o.Name, types.MergePatchType, patch, options, "status"); {
	case err == nil:
		t.written = sum
	case apierrors.IsConflict(err): // the newer version is on its way here
	case !apierrors.IsNotFound(err):
		return err
	case o.kind.parse == nil && !r.server.hasStatus(ctx, o.kind): // or else the object is gone
		if _, warned := r.withoutStatus.Swap(o.kind, time.Now().Add(statusProbeInterval)); !warned {
			r.log.Warn("no statuses are written for a kind, because its CRD has no status subresource", "kind", o.kind.name)
		}
	}
	return nil
}

// statusProbeInterval is how often a CRD without a status is tried again.
const statusProbeInterval = 10 * time.Second
