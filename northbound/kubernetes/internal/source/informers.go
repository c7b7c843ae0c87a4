package source

import (
	"context"
	"log/slog"
	"sync"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
)

// Options say how Informers read objects.
type Options struct {
	// AnnotateNode may add annotations to a Node before it is read. It may be nil.
	AnnotateNode func(metav1.Object) error
	// DefaultLoadBalancer applies Object.ServeByDefault.
	DefaultLoadBalancer bool
}

// Informers keep a Cache equal to a cluster.
type Informers struct {
	client  dynamic.Interface
	cache   *Cache
	options Options
	reach   *reach
}

// NewInformers returns the informers of all Kinds.
func NewInformers(client dynamic.Interface, into *Cache, options Options, log *slog.Logger) *Informers {
	return &Informers{client: client, cache: into, options: options, reach: &reach{log: log, fault: map[*Kind]string{}}}
}

// Status reports whether the API server can be read, and if not, why.
func (i *Informers) Status() (ok bool, reason string) { return i.reach.status() }

// Run watches until ctx is done.
func (i *Informers) Run(ctx context.Context) {
	silent := klog.NewContext(ctx, logr.Discard()) // reach logs what client-go would
	var all sync.WaitGroup
	for _, k := range Kinds {
		informer := cache.NewSharedIndexInformerWithOptions(i.listWatcher(k), &unstructured.Unstructured{}, cache.SharedIndexInformerOptions{ObjectDescription: k.Name})
		// Neither fails before the informer runs.
		_ = informer.SetTransform(func(x any) (any, error) { return i.parse(k, x) })
		handler, _ := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc:    i.put,
			UpdateFunc: func(_, x any) { i.put(x) },
			DeleteFunc: i.delete,
		})
		all.Go(func() { informer.RunWithContext(silent) })
		all.Go(func() { i.cache.SetListed(k, cache.WaitForCacheSync(ctx.Done(), handler.HasSynced)) })
	}
	all.Wait()
}

func (i *Informers) listWatcher(k *Kind) cache.ListerWatcher {
	resource := i.client.Resource(k.Resource)
	answered := func(err error) {
		i.reach.answered(k, err)
		i.cache.setAbsent(k, i.reach.absent(k))
	}
	return cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			list, err := resource.List(ctx, o)
			answered(err)
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			w, err := resource.Watch(context.WithValue(ctx, observerKey{}, answered), o)
			if err != nil { // only the transport knows whether a watch succeeded
				answered(err)
			}
			return w, err
		},
	}, i.client)
}

// parse keeps only what is of interest, so that no informer holds whole objects.
func (i *Informers) parse(k *Kind, x any) (any, error) {
	u, ok := x.(*unstructured.Unstructured)
	if !ok {
		return x, nil
	}
	if k == Nodes && i.options.AnnotateNode != nil {
		if err := i.options.AnnotateNode(u); err != nil {
			return nil, err
		}
	}
	raw, err := u.MarshalJSON()
	if err != nil {
		return nil, err
	}
	o, err := k.Read(raw)
	if err != nil {
		return nil, err
	}
	if i.options.DefaultLoadBalancer {
		o.ServeByDefault()
	}
	return o, nil
}

func (i *Informers) put(x any) {
	if o, ok := x.(*Object); ok {
		i.cache.Put(o)
	}
}

func (i *Informers) delete(x any) {
	if last, ok := x.(cache.DeletedFinalStateUnknown); ok {
		x = last.Obj
	}
	if o, ok := x.(*Object); ok {
		i.cache.Delete(o)
	}
}
