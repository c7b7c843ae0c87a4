package kubernetes

import (
	"context"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/util/workqueue"

	"kvnet/northbound/kubernetes/internal/queue"
)

// refusal says why an object can't have what it wants.
type refusal struct {
	object *object
	err    error
}

// Error implements error.
func (r *refusal) Error() string { return r.object.String() + ": " + r.err.Error() }

// Unwrap returns the reason.
func (r *refusal) Unwrap() error { return r.err }

// refusals are the refusals in an error, which may hold several.
func refusals(err error) (out []*refusal) {
	switch x := err.(type) {
	case *refusal:
		return []*refusal{x}
	case interface{ Unwrap() []error }:
		for _, e := range x.Unwrap() {
			out = append(out, refusals(e)...)
		}
	case interface{ Unwrap() error }:
		return refusals(x.Unwrap())
	}
	return out
}

// note is an event that is to be written.
type note struct {
	object       *object
	reason, text string
}

// The limits of events. What exceeds them is in the log and in the report only.
const (
	// maxEventMessage is the size of a message in bytes.
	maxEventMessage = 1024
	// maxReasons is how many reasons of one reconciliation become events of one object.
	maxReasons = 10
	// An object gets objectBurst events at once, and then one in each objectInterval.
	objectBurst    = 25
	objectInterval = time.Minute
	// The events of a namespace are written namespaceBurst at once, and then namespaceRate in a second. maxNotes may wait.
	namespaceBurst = 100
	namespaceRate  = 5
	maxNotes       = 1000
)

// eventWriters is how many namespaces have an event written at the same time.
const eventWriters = 32

// requestTimeout bounds the write of an event or a status.
const requestTimeout = 5 * time.Second

// eventWriter writes events, which `kubectl describe` shows. Each namespace has a queue and a budget of its own.
type eventWriter struct {
	client   dynamic.Interface
	instance string
	log      *slog.Logger
	// queue has the tenants whose events wait.
	queue workqueue.TypedDelayingInterface[string]

	mu      sync.Mutex
	tenants map[string]*tenantEvents
	objects map[types.UID]*rate.Limiter
	pruned  time.Time
}

type tenantEvents struct {
	waiting []note
	budget  *rate.Limiter
	// warned says that a failed write was logged.
	warned atomic.Bool
}

func newEventWriter(client dynamic.Interface, instance string, log *slog.Logger) *eventWriter {
	return &eventWriter{
		client: client, instance: instance, log: log, queue: workqueue.NewTypedDelayingQueue[string](),
		tenants: map[string]*tenantEvents{}, objects: map[types.UID]*rate.Limiter{},
	}
}

// add queues an event. It returns false if the object or its namespace has too many.
func (w *eventWriter) add(o *object, reason, text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.prune()
	t := w.tenants[o.tenant()]
	if t == nil {
		t = &tenantEvents{budget: rate.NewLimiter(namespaceRate, namespaceBurst)}
		w.tenants[o.tenant()] = t
	}
	if len(t.waiting) == maxNotes {
		return false
	}
	if w.objects[o.UID] == nil {
		w.objects[o.UID] = rate.NewLimiter(rate.Every(objectInterval), objectBurst)
	}
	if !w.objects[o.UID].Allow() {
		return false
	}
	t.waiting = append(t.waiting, note{o, reason, truncate(text, maxEventMessage)})
	w.queue.Add(o.tenant())
	return true
}

// prune forgets the budgets that are full again. It is called with w.mu held.
func (w *eventWriter) prune() {
	if time.Since(w.pruned) < objectInterval {
		return
	}
	w.pruned = time.Now()
	maps.DeleteFunc(w.objects, func(_ types.UID, budget *rate.Limiter) bool { return budget.Tokens() >= objectBurst })
	maps.DeleteFunc(w.tenants, func(_ string, t *tenantEvents) bool {
		return len(t.waiting) == 0 && t.budget.Tokens() >= namespaceBurst
	})
}

// run writes events until ctx is done.
func (w *eventWriter) run(ctx context.Context) {
	queue.Serve(ctx, w.queue, eventWriters, func(tenant string) {
		t, n := w.take(tenant)
		if t == nil {
			return
		}
		if err := w.write(ctx, n); err != nil && ctx.Err() == nil && !t.warned.Swap(true) {
			w.log.Warn("an event was not written; further failures in its namespace may not be logged",
				"object", n.object.String(), "error", sentence(err))
		}
	})
}

// take returns the next event of a tenant, or nil if it has none or its budget is used up.
func (w *eventWriter) take(tenant string) (*tenantEvents, note) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.tenants[tenant]
	if t == nil || len(t.waiting) == 0 {
		return nil, note{}
	}
	if !t.budget.Allow() {
		w.queue.AddAfter(tenant, time.Second/namespaceRate)
		return nil, note{}
	}
	n := t.waiting[0]
	t.waiting = slices.Delete(t.waiting, 0, 1)
	w.queue.Add(tenant)
	return t, n
}

// eventName follows from the text, so another leader does not repeat the event.
func eventName(o *object, text string) string {
	sum := fnv.New64a()
	_, _ = fmt.Fprint(sum, o.UID, text)
	const room = validation.DNS1123SubdomainMaxLength - len(".0123456789abcdef")
	return fmt.Sprintf("%s.%x", strings.TrimRight(o.Name[:min(len(o.Name), room)], "-."), sum.Sum64())
}

func (w *eventWriter) write(ctx context.Context, n note) error {
	o := n.object
	namespace, now := o.Namespace, metav1.Now().UTC().Format(time.RFC3339)
	if namespace == "" {
		namespace = metav1.NamespaceDefault // as Kubernetes does it for nodes
	}
	event := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Event",
		"metadata": map[string]any{"name": eventName(o, n.text), "namespace": namespace},
		"involvedObject": map[string]any{
			"apiVersion": o.kind.resource.GroupVersion().String(), "kind": o.kind.name,
			"name": o.Name, "namespace": o.Namespace, "uid": string(o.UID),
		},
		"type": "Warning", "reason": n.reason, "message": n.text,
		"source": map[string]any{"component": "kvnet"}, "reportingComponent": "kvnet", "reportingInstance": w.instance,
		"firstTimestamp": now, "lastTimestamp": now, "count": int64(1),
	}}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := w.client.Resource(resource("", "events")).Namespace(namespace).Create(ctx, event, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) || apierrors.HasStatusCause(err, namespaceTerminating) {
		return nil
	}
	return err
}

// namespaceTerminating is the cause with which a namespace that is being deleted refuses new objects.
const namespaceTerminating metav1.CauseType = "NamespaceTerminating"

// truncate cuts the middle out of a text that has more than limit bytes. Messages begin with a field and end with a cause.
func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	const gap = " [...] "
	half := (limit - len(gap)) / 2
	return strings.ToValidUTF8(text[:half], "") + gap + strings.ToValidUTF8(text[len(text)-half:], "")
}
