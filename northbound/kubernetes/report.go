package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/queue"
)

// reportInterval is how often the statuses that changes concern are computed again. What an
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

// requestTimeout bounds the write of a status or a view.
const requestTimeout = 5 * time.Second

// maxStatusBackoff is the longest pause before a failed write of a status is retried.
const maxStatusBackoff = time.Minute

// reporter writes the statuses of objects. A round only queues those whose inputs have changed, and waits for none.
type reporter struct {
	*session
	statuses *queue.Fair[*reported]
	changes  *state.Subscription
	// polls says that an object has had a status. Until then, nobody pays for the list of waits.
	polls bool
	// computing guards the next fields, and keeps the writers to one core together, so that they do not slow down rules.
	computing sync.Mutex
	follower  *state.Follower[struct{}]
	tracked   map[types.UID]*reported
	in        statusInput
	// withoutStatus has a time.Time for each *kind whose CRD has no status: that of the next attempt.
	withoutStatus sync.Map
}

// reported is what the reporter knows of an object.
type reported struct {
	owner string
	unit  *state.Unit[struct{}]
	// object is what the last round has found; computing guards it and unit. The rest belongs to the worker that has it.
	object *object

	// due has what the object waits for, and when an event is to say so.
	due map[string]time.Time
	// written is a hash of the last patch that was accepted.
	written [sha256.Size]byte
	// backoff is the pause after the last write, if that failed.
	backoff time.Duration
}

func (r *reported) Tenant() string { return r.owner }

// input names a subject for View.ReadInput. It changes whenever the subject has been reconciled, and so with its
// Kubernetes objects. That of a stored object also changes with its waits.
func (s subject) input() model.Ref { return model.Ref{Kind: s.kind, Key: s.key} }

func newReporter(s *session) *reporter {
	changes, _ := s.db.Subscribe()
	return &reporter{
		session: s, statuses: queue.NewFair[*reported](namespaceStatusWriters), changes: changes,
		follower: state.NewFollower[struct{}](), tracked: map[types.UID]*reported{},
	}
}

// report keeps the statuses true until ctx is done.
func (s *session) report(ctx context.Context) {
	r := newReporter(s)
	defer r.changes.Close()
	var writers sync.WaitGroup
	defer writers.Wait()
	writers.Go(func() { queue.Serve(ctx, r.statuses, statusWriters, func(t *reported) { r.update(ctx, t) }) })
	for pause.For(ctx, reportInterval) {
		r.round()
	}
}

// round queues the objects whose status or events may have changed.
func (r *reporter) round() {
	r.computing.Lock()
	defer r.computing.Unlock()
	r.mu.Lock()
	for uid, k := range r.touched {
		if r.objects[k].synced() {
			r.track(uid, r.objects[k].uid(string(uid)))
			delete(r.touched, uid)
		}
	}
	for x := range r.reconciled {
		r.follower.InputChanged(x.input())
	}
	r.reconciled = map[subject]bool{}
	r.mu.Unlock()
	db, changes := r.changes.Take()
	waits := map[model.Ref][]*model.Problem{}
	if r.polls {
		for _, p := range r.waits() {
			waits[p.Object] = append(waits[p.Object], p)
		}
	}
	for _, either := range []map[model.Ref][]*model.Problem{r.in.waits, waits} {
		for ref := range either {
			if !slices.EqualFunc(r.in.waits[ref], waits[ref], func(a, b *model.Problem) bool { return *a == *b }) {
				r.follower.InputChanged(ref)
			}
		}
	}
	r.in = statusInput{db: db, waits: waits}
	// A follower ignores an update of fields that no rule reads, so each becomes a deletion and a creation.
	var split []model.Change
	for _, c := range changes {
		split = append(split, model.Change{Kind: c.Kind, Key: c.Key, Old: c.Old}, model.Change{Kind: c.Kind, Key: c.Key, New: c.New})
	}
	for _, u := range r.follower.Update(db.View, split) {
		r.statuses.Add(u.Part.(*reported))
	}
}

// track queues the present version of an object, or forgets it for nil.
func (r *reporter) track(uid types.UID, o *object) {
	t := r.tracked[uid]
	if t == nil && o != nil {
		t = &reported{owner: o.tenant(), due: map[string]time.Time{}}
		t.unit, r.tracked[uid] = r.follower.Watch(t), t
	}
	if o != nil {
		t.object, r.polls = o, r.polls || o.kind.reports
		r.statuses.Add(t)
	} else if t != nil {
		r.follower.Unwatch(t.unit)
		delete(r.tracked, uid)
	}
}

// nodeFaults returns the events about a node that kvnet cannot serve, or not fully.
func nodeFaults(db state.Snapshot, hostname string) (reason string, faults []string) {
	s := db.NodeStatus(hostname)
	if s == nil || s.Reason == "" {
		return "", nil
	}
	faults = []string{s.Reason + failovers(db, hostname)}
	if s.Unsupported {
		return reasonUnsupported, faults
	}
	if h := db.Host(hostname); h != nil {
		// The reason has only the first cause, or else too many for one event.
		faults = append(faults, h.Agent.Problems...)
	}
	return reasonNodeFault, faults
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

// evaluate queues the events of an object, and returns it with a patch for its status, or nil. It records what it reads.
func (r *reporter) evaluate(t *reported) (o *object, patch any) {
	r.computing.Lock()
	defer r.computing.Unlock()
	if t.unit.Gone() {
		return nil, nil
	}
	o, in := t.object, r.in
	r.follower.Run(t.unit, func(db state.View) {
		in.db.View, in.refusal = db, r.refusalOf(db, o)
		var ready *metav1.Condition
		if o.kind == nodes {
			reason, faults := nodeFaults(in.db, o.Name)
			r.remind(o, reason, t, faults...)
		} else {
			patch, ready = r.statusPatch(o, in)
		}
		switch {
		case ready == nil && o.service != nil:
			r.remind(o, reasonUnreachableVM, t, r.unreachableVMs(db, o))
		case ready != nil && (ready.Reason == reasonWaiting || ready.Reason == reasonNoEffect):
			r.remind(o, ready.Reason, t, ready.Message)
		case ready != nil:
			clear(t.due)
		}
	})
	return o, patch
}

// update writes the status of an object if it is no longer true.
func (r *reporter) update(ctx context.Context, t *reported) {
	o, patch := r.evaluate(t)
	if patch == nil {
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
	r.statuses.AddAfter(t, t.backoff)
}

// setCondition sets a condition of a status. The API server rejects a status with too long a message.
func setCondition(conditions *[]metav1.Condition, c metav1.Condition) {
	c.Message = kubeevent.Truncate(c.Message, maxMessage)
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
		if o.spec != nil && !r.gate.isOpen() {
			return nil, nil // the status may be the only record of its values
		}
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
	fields := map[string]any{"conditions": s.Conditions, "observedGeneration": s.ObservedGeneration}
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
			continue
		case !known:
			t.due[text] = time.Now().Add(r.patience)
		case !time.Now().Before(due) && r.events.Add(o.event(reason, text)):
			t.due[text] = time.Now().Add(repetition)
		}
		r.statuses.AddAfter(t, max(time.Until(t.due[text]), reportInterval))
	}
}

// write writes the status of an object, if its kind has one. CRDs of a cluster's own may lack it.
func (r *reporter) write(ctx context.Context, o *object, fields any, t *reported) error {
	retry, warned := r.withoutStatus.Load(o.kind)
	if warned && time.Now().Before(retry.(time.Time)) {
		r.statuses.AddAfter(t, time.Until(retry.(time.Time)))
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
		fallthrough
	default:
		r.statuses.AddAfter(t, statusProbeInterval)
	}
	return nil
}

// statusProbeInterval is how often a CRD without a status is tried again.
const statusProbeInterval = 10 * time.Second
