package source

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"kvnet/internal/pause"
)

// Options say how Informers read objects.
type Options struct {
	// AnnotateNode may add annotations to a Node before it is read. It may be nil.
	AnnotateNode func(metav1.Object) error
	// DefaultLoadBalancer applies Object.ServeByDefault.
	DefaultLoadBalancer bool
	// AttachPods has pods watched.
	AttachPods bool
	// PreferIPv6 applies Object.PreferIPv6.
	PreferIPv6 bool
}

// Informers keep a Cache equal to a cluster.
type Informers struct {
	client  rest.Interface
	cache   *Cache
	options Options
	reach   *reach
}

// NewInformers returns the informers of all Kinds.
func NewInformers(client rest.Interface, into *Cache, options Options, log *slog.Logger) *Informers {
	return &Informers{client: client, cache: into, options: options, reach: &reach{log: log, fault: map[*Kind]string{}}}
}

// Status reports whether the API server can be read, and if not, why.
func (i *Informers) Status() (ok bool, reason string) { return i.reach.status() }

// listBackoff ends at 2 s, with its jitter. With client-go's minute, a VM could arrive long before its FirewallPolicy after an outage.
var listBackoff = wait.Backoff{Duration: 400 * time.Millisecond, Factor: 2, Steps: 3, Cap: 1600 * time.Millisecond, Jitter: 0.25}

// Run watches until ctx is done.
func (i *Informers) Run(ctx context.Context) {
	silent := klog.NewContext(ctx, logr.Discard()) // reach logs what client-go would
	var all sync.WaitGroup
	for _, k := range Kinds {
		if k == Pods && !i.options.AttachPods {
			i.cache.SetListed(k, true)
			continue
		}
		reflector := cache.NewReflectorWithOptions(i.listWatcher(k), nil, kindStore{i.cache, k}, cache.ReflectorOptions{
			TypeDescription: k.Name, Logger: new(logr.Discard()), Backoff: new(listBackoff),
		})
		all.Go(func() { reflector.RunWithContext(silent) })
	}
	all.Wait()
}

// podPageSize bounds the memory for a list of pods, of which few are kept.
const podPageSize = 500

func (i *Informers) listWatcher(k *Kind) cache.ListerWatcher {
	l := listWatcher{
		client: i.client, resource: k.Resource,
		parse: func(raw []byte) (*Object, error) { return i.parse(k, raw) },
		answered: func(err error) {
			i.reach.answered(k, err)
			i.cache.setAbsence(k, i.reach.absence(k))
		},
	}
	switch k {
	case Pods:
		l.fieldSelector = livePods
		l.pageSize = podPageSize
	case EndpointSlices:
		l.labelSelector = handwrittenSlices
	}
	return &cache.ListWatch{ListWithContextFunc: pauseWhileAbsent(l.list), WatchFuncWithContext: l.watch}
}

const (
	// absentPause is added to the backoff of a kind that lacks its CRD or the permission. That can last for ever, and
	// each request is a line in the audit log.
	absentPause = 10 * time.Second
	// quickRetries go before that, because an API server that starts can refuse requests for a moment.
	quickRetries = 3
)

// pauseWhileAbsent slows a reflector down after repeated 404 and 403. Each of its failed attempts ends with a list.
func pauseWhileAbsent(list cache.ListWithContextFunc) cache.ListWithContextFunc {
	var refusals int
	var last time.Time
	return func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		objects, err := list(ctx, o)
		// After a longer gap the kind has been watched, which needs no list.
		if time.Since(last) > 2*absentPause {
			refusals = 0
		}
		last = time.Now()
		if !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
			refusals = 0
			return objects, err
		}
		if refusals++; refusals > quickRetries {
			pause.For(ctx, absentPause)
		}
		return nil, err
	}
}

// parse keeps only what is of interest.
func (i *Informers) parse(k *Kind, raw []byte) (_ *Object, err error) {
	if k == Nodes && i.options.AnnotateNode != nil {
		if raw, err = i.annotateNode(raw); err != nil {
			return nil, err
		}
	}
	o, err := k.Read(raw)
	if err != nil {
		return nil, err
	}
	if i.options.DefaultLoadBalancer {
		o.ServeByDefault()
	}
	if i.options.PreferIPv6 {
		o.PreferIPv6()
	}
	return o, nil
}

func (i *Informers) annotateNode(raw []byte) ([]byte, error) {
	var node unstructured.Unstructured
	if err := json.Unmarshal(raw, &node.Object); err != nil {
		return nil, err
	}
	if err := i.options.AnnotateNode(&node); err != nil {
		return nil, err
	}
	return node.MarshalJSON()
}

// kindStore writes the items of a reflector into a Cache.
type kindStore struct {
	cache *Cache
	kind  *Kind
}

// Add implements cache.ReflectorStore.
func (s kindStore) Add(x any) error { return s.Update(x) }

// Update implements cache.ReflectorStore.
func (s kindStore) Update(x any) error {
	o := x.(*item).Object
	if o.isIrrelevant() {
		return s.Delete(x)
	}
	s.cache.Put(o)
	return nil
}

// Delete implements cache.ReflectorStore.
func (s kindStore) Delete(x any) error {
	if o := x.(*item).Object; s.cache.Snapshot().At(s.kind, o.Path()) != nil {
		s.cache.Delete(o)
	}
	return nil
}

// Replace implements cache.ReflectorStore.
func (s kindStore) Replace(items []any, _ string) error {
	objects := make([]*Object, len(items))
	for i, x := range items {
		objects[i] = x.(*item).Object
	}
	s.cache.PutList(s.kind, slices.DeleteFunc(objects, (*Object).isIrrelevant))
	return nil
}

// Resync implements cache.ReflectorStore. No reflector has a period for it.
func (kindStore) Resync() error { return nil }
