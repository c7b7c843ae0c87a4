// Package kubeevent writes Kubernetes events, within limits for each object and namespace.
package kubeevent

import (
	"context"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/util/workqueue"

	"kvnet/northbound/kubernetes/internal/queue"
)

// Event is a warning about an object, unless it is Normal.
type Event struct {
	// Tenant is the object's namespace, or its kind if it has none.
	Tenant                            string
	APIVersion, Kind, Namespace, Name string
	UID                               types.UID
	Reason, Text                      string
	Normal                            bool
}

// The limits of events. What exceeds them is in the log and in the report only.
const (
	// MaxMessage is the size of a message in bytes.
	MaxMessage = 1024
	// An object gets objectBurst events at once, and then one in each objectInterval.
	objectBurst    = 25
	objectInterval = time.Minute
	// The events of a namespace are written namespaceBurst at once, and then namespaceRate in a second. MaxQueued may wait.
	namespaceBurst = 100
	namespaceRate  = 5
	MaxQueued      = 1000
)

// eventWriters is how many namespaces have an event written at the same time.
const eventWriters = 32

// requestTimeout bounds the write of an event.
const requestTimeout = 5 * time.Second

// Writer writes events, which `kubectl describe` shows. Each namespace has a queue and a budget of its own.
type Writer struct {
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
	waiting []Event
	budget  *rate.Limiter
	// warned says that a failed write was logged.
	warned atomic.Bool
}

// NewWriter returns a Writer that reports as instance.
func NewWriter(client dynamic.Interface, instance string, log *slog.Logger) *Writer {
	return &Writer{
		client: client, instance: instance, log: log, queue: workqueue.NewTypedDelayingQueue[string](),
		tenants: map[string]*tenantEvents{}, objects: map[types.UID]*rate.Limiter{},
	}
}

// Discard frees a Writer that never runs.
func (w *Writer) Discard() { w.queue.ShutDown() }

// Add queues an event. It returns false if the object or its namespace has too many.
func (w *Writer) Add(o Event) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.prune()
	t := w.tenants[o.Tenant]
	if t == nil {
		t = &tenantEvents{budget: rate.NewLimiter(namespaceRate, namespaceBurst)}
		w.tenants[o.Tenant] = t
	}
	if len(t.waiting) == MaxQueued {
		return false
	}
	if w.objects[o.UID] == nil {
		w.objects[o.UID] = rate.NewLimiter(rate.Every(objectInterval), objectBurst)
	}
	if !w.objects[o.UID].Allow() {
		return false
	}
	o.Text = Truncate(o.Text, MaxMessage)
	t.waiting = append(t.waiting, o)
	w.queue.Add(o.Tenant)
	return true
}

// Queued returns the events that wait to be written, those of one tenant in order.
func (w *Writer) Queued() (events []Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.tenants {
		events = append(events, t.waiting...)
	}
	return events
}

// prune forgets the budgets that are full again. It is called with w.mu held.
func (w *Writer) prune() {
	if time.Since(w.pruned) < objectInterval {
		return
	}
	w.pruned = time.Now()
	maps.DeleteFunc(w.objects, func(_ types.UID, budget *rate.Limiter) bool { return budget.Tokens() >= objectBurst })
	maps.DeleteFunc(w.tenants, func(_ string, t *tenantEvents) bool {
		return len(t.waiting) == 0 && t.budget.Tokens() >= namespaceBurst
	})
}

// Run writes events until ctx is done.
func (w *Writer) Run(ctx context.Context) {
	queue.Serve(ctx, w.queue, eventWriters, func(tenant string) {
		t, n := w.take(tenant)
		if t == nil {
			return
		}
		if err := w.write(ctx, n); err != nil && ctx.Err() == nil && !t.warned.Swap(true) {
			w.log.Warn("an event was not written; further failures in its namespace may not be logged",
				"object", n.Kind+" "+path.Join(n.Namespace, n.Name), "error", err)
		}
	})
}

// take returns the next event of a tenant, or nil if it has none or its budget is used up.
func (w *Writer) take(tenant string) (*tenantEvents, Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.tenants[tenant]
	if t == nil || len(t.waiting) == 0 {
		return nil, Event{}
	}
	if !t.budget.Allow() {
		w.queue.AddAfter(tenant, time.Second/namespaceRate)
		return nil, Event{}
	}
	n := t.waiting[0]
	t.waiting = slices.Delete(t.waiting, 0, 1)
	w.queue.Add(tenant)
	return t, n
}

// eventName follows from the text, so another leader adds no second event.
func eventName(o Event) string {
	sum := fnv.New64a()
	if o.Normal { // the warning that may follow needs another name
		o.Text = "Normal" + o.Text
	}
	_, _ = fmt.Fprint(sum, o.UID, o.Text)
	const room = validation.DNS1123SubdomainMaxLength - len(".0123456789abcdef")
	return fmt.Sprintf("%s.%x", strings.TrimRight(o.Name[:min(len(o.Name), room)], "-."), sum.Sum64())
}

func (w *Writer) write(ctx context.Context, o Event) error {
	namespace, now := o.Namespace, metav1.Now().UTC().Format(time.RFC3339)
	if namespace == "" {
		namespace = metav1.NamespaceDefault // as Kubernetes does it for nodes
	}
	severity := "Warning"
	if o.Normal {
		severity = "Normal"
	}
	event := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Event",
		"metadata": map[string]any{"name": eventName(o), "namespace": namespace},
		"involvedObject": map[string]any{
			"apiVersion": o.APIVersion, "kind": o.Kind,
			"name": o.Name, "namespace": o.Namespace, "uid": string(o.UID),
		},
		"type": severity, "reason": o.Reason, "message": o.Text,
		"source": map[string]any{"component": "kvnet"}, "reportingComponent": "kvnet", "reportingInstance": w.instance,
		"firstTimestamp": now, "lastTimestamp": now, "count": int64(1),
	}}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	events := w.client.Resource(schema.GroupVersionResource{Version: "v1", Resource: "events"}).Namespace(namespace)
	_, err := events.Create(ctx, event, metav1.CreateOptions{})
	switch {
	case apierrors.IsAlreadyExists(err):
		return renew(ctx, events, event.GetName(), now)
	case apierrors.HasStatusCause(err, NamespaceTerminating):
		return nil
	}
	return err
}

// renew gives an event the present time, so that a fault that lasts or recurs does not look old.
// kubectl describe shows firstTimestamp for an event whose count is 1.
func renew(ctx context.Context, events dynamic.ResourceInterface, name, now string) error {
	patch := fmt.Appendf(nil, `{"firstTimestamp":%q,"lastTimestamp":%[1]q}`, now)
	_, err := events.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// NamespaceTerminating is the cause with which a namespace that is being deleted refuses new objects.
const NamespaceTerminating metav1.CauseType = "NamespaceTerminating"

// Truncate cuts the middle out of a text that has more than limit bytes. Messages begin with a field and end with a cause.
func Truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	const gap = " [...] "
	half := (limit - len(gap)) / 2
	return strings.ToValidUTF8(text[:half], "") + gap + strings.ToValidUTF8(text[len(text)-half:], "")
}
