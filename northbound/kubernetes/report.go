package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/follow"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/queue"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// reportInterval is how often the statuses that changes concern are computed again. What an
// object waits for changes with the switches, faster than anybody reads.
const reportInterval = time.Second

// patience is how long an object waits for something before an event says so. Most wait for a
// moment only, for what is created together with them.
const patience = 10 * time.Second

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
// It has a tracker of its own, so that statuses delay no port.
type reporter struct {
	client   dynamic.Interface
	crds     crds
	events   *kubeevent.Writer
	log      *slog.Logger
	patience time.Duration
	gate     *restoreGate

	problems  func() waitsByObject
	refusalOf func(state.View, *source.Object) string
	outcomeOf func(*team.Object) *outcome

	objects  *source.Cache
	tracker  *follow.Tracker[statusKey]
	statuses *queue.Fair[statusKey]
	// waits are the problems of the last round.
	waits atomic.Pointer[waitsByObject]
	// reported has a *reported for each statusKey.
	reported sync.Map
	// withoutStatus has a time.Time for each *source.Kind whose CRD has no status: that of the next attempt.
	withoutStatus sync.Map
}

// statusKey names an object that gets a status or reminders.
type statusKey struct {
	kind   *source.Kind
	uid    types.UID
	tenant string
}

func (k statusKey) Tenant() string { return k.tenant }

func statusKeyOf(o *source.Object) statusKey { return statusKey{o.Kind, o.UID, o.Tenant()} }

// reported is what the reporter remembers of an object. It belongs to the worker that has its key.
type reported struct {
	// due has what the object waits for, and when an event is to say so.
	due map[reminder]time.Time
	// written is a hash of the last patch that was accepted.
	written [sha256.Size]byte
	// backoff is the pause after the last write, if that failed.
	backoff time.Duration
}

// follow starts the reporter's subscriptions.
func (r *reporter) follow(inputs *source.Inputs) {
	r.objects = inputs.Cache
	r.waits.Store(&waitsByObject{})
	r.tracker = follow.New(inputs, follow.Config[statusKey]{Queue: r.statuses.Add, OfObject: func(_ source.Snapshot, o *source.Object) []statusKey {
		if o.Kind.Reports || o.Kind.Makes != "" {
			return []statusKey{statusKeyOf(o)}
		}
		return nil
	}})
}

// run keeps the statuses true until ctx is done.
func (r *reporter) run(ctx context.Context) {
	var writers sync.WaitGroup
	defer unwind.Wait(writers.Wait)
	writers.Go(func() { queue.Serve(ctx, r.statuses, statusWriters, func(key statusKey) { r.update(ctx, key) }) })
	for pause.For(ctx, reportInterval) {
		r.round()
	}
}

// round queues the objects whose status or events may have changed.
func (r *reporter) round() {
	waits := waitsByObject{}
	// Without an object that has a status, nobody pays for the list.
	if r.problems != nil && slices.ContainsFunc(source.Kinds, func(k *source.Kind) bool { return k.Reports && r.objects.Snapshot().Len(k) > 0 }) {
		waits = r.problems()
	}
	before := *r.waits.Swap(&waits)
	for _, either := range []waitsByObject{before, waits} {
		for ref := range either {
			if !slices.EqualFunc(before[ref], waits[ref], func(a, b *model.Problem) bool { return *a == *b }) {
				r.tracker.Touch(ref)
			}
		}
	}
	r.tracker.Advance()
}

func (r *reporter) evaluate(key statusKey) (e evaluation) {
	r.tracker.Run(key, func(in source.Input) bool {
		o := in.ByUID(key.kind, string(key.uid))
		if o == nil {
			return false
		}
		status := statusInput{Input: in, waits: *r.waits.Load()}
		if o.Kind.Reports {
			in.ReadVersion(o)
			status.refusal = r.refusalOf(in.DB.View, o)
		}
		if o.Spec != nil {
			status.outcome = r.outcomeOf(o.Spec)
		}
		e = evaluation{object: o, undecided: true}
		// Until the gate opens, a status may be the only record of its values.
		if in.Listed(o.Kind) && (o.Spec == nil || r.gate.isOpen()) {
			e = evaluate(o, status)
		}
		return true
	})
	return e
}

// update queues the events of an object, and writes its status if that is no longer true.
func (r *reporter) update(ctx context.Context, key statusKey) {
	e := r.evaluate(key)
	o := e.object
	if o == nil {
		r.reported.Delete(key)
		return
	}
	known, _ := r.reported.LoadOrStore(key, &reported{due: map[reminder]time.Time{}})
	t := known.(*reported)
	if !e.undecided {
		r.remind(o, t, e.reminders)
	}
	if e.patch == nil {
		return
	}
	err := r.write(ctx, o, e.patch, t)
	if err == nil || ctx.Err() != nil {
		t.backoff = 0
		return
	}
	if t.backoff == 0 {
		r.log.Warn("cannot write an object's status; retrying", "object", o.String(), "error", sentence(err))
	}
	t.backoff = min(max(2*t.backoff, reportInterval), maxStatusBackoff)
	r.statuses.AddAfter(statusKeyOf(o), t.backoff)
}

// remind has an event written about what an object goes on waiting for.
func (r *reporter) remind(o *source.Object, t *reported, reminders []reminder) {
	maps.DeleteFunc(t.due, func(x reminder, _ time.Time) bool { return !slices.Contains(reminders, x) })
	for _, x := range reminders {
		switch due, known := t.due[x]; {
		case x.text == "":
			continue
		case !known:
			t.due[x] = time.Now().Add(r.patience)
		case !time.Now().Before(due) && r.events.Add(eventAbout(o, x.reason, x.text)):
			t.due[x] = time.Now().Add(repetition)
		}
		r.statuses.AddAfter(statusKeyOf(o), max(time.Until(t.due[x]), reportInterval))
	}
}

// write writes the status of an object, if its kind has one. CRDs of a cluster's own may lack it.
func (r *reporter) write(ctx context.Context, o *source.Object, fields any, t *reported) error {
	retry, warned := r.withoutStatus.Load(o.Kind)
	if warned && time.Now().Before(retry.(time.Time)) {
		r.statuses.AddAfter(statusKeyOf(o), time.Until(retry.(time.Time)))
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
	client := r.client.Resource(o.Kind.Resource).Namespace(o.Namespace)
	// The CRD of an earlier release drops the newer fields. Its warning would be logged for each write.
	options := metav1.PatchOptions{FieldManager: "kvnet", FieldValidation: metav1.FieldValidationIgnore}
	switch _, err = client.Patch(ctx, o.Name, types.MergePatchType, patch, options, "status"); {
	case err == nil:
		t.written = sum
	case apierrors.IsConflict(err): // the newer version is on its way here
	case !apierrors.IsNotFound(err):
		return err
	case !o.Kind.IsOptional() && !r.crds.HasStatus(ctx, o.Kind): // or else the object is gone
		if _, warned := r.withoutStatus.Swap(o.Kind, time.Now().Add(statusProbeInterval)); !warned {
			r.log.Warn("no statuses are written for a kind, because its CRD has no status subresource", "kind", o.Kind.Name)
		}
		fallthrough
	default:
		r.statuses.AddAfter(statusKeyOf(o), statusProbeInterval)
	}
	return nil
}

// statusProbeInterval is how often a CRD without a status is tried again.
const statusProbeInterval = 10 * time.Second
