// Package queue shares workers fairly between namespaces.
package queue

import (
	"context"
	"sync"
	"time"

	"k8s.io/client-go/util/workqueue"
)

// The pauses before a failed item is retried.
const (
	firstRetry = 200 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// tenantItem is an item of a Fair queue.
type tenantItem interface {
	comparable
	// Tenant is the item's namespace, or its kind if it has none.
	Tenant() string
}

// Fair is a work queue that serves tenants in turn, and gives each only a share of the workers. So neither
// the number of a tenant's items nor their duration delays other tenants. Len counts the tenants whose turn it can be.
type Fair[T tenantItem] struct {
	workqueue.TypedRateLimitingInterface[T]
	turns *roundRobin[T]
}

// NewFair returns a queue that hands out at most share items of one tenant at a time.
func NewFair[T tenantItem](share int) *Fair[T] {
	turns := &roundRobin[T]{share: share, tenants: map[string]*backlog[T]{}}
	items := workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[T]{Queue: turns})
	return &Fair[T]{turns: turns, TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[T](firstRetry, lastRetry),
		workqueue.TypedRateLimitingQueueConfig[T]{
			DelayingQueue: workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[T]{Queue: items}),
		})}
}

// Done ends the work on an item. The caller must call Get again: no other worker is woken for the tenant's next item.
func (q *Fair[T]) Done(item T) {
	q.turns.release(item.Tenant())
	q.TypedRateLimitingInterface.Done(item)
}

// Serve has workers handle the items of a queue until ctx is done, and then shuts the queue down.
func Serve[T comparable](ctx context.Context, q workqueue.TypedInterface[T], workers int, handle func(T)) {
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for item, over := q.Get(); !over && ctx.Err() == nil; item, over = q.Get() {
				handle(item)
				q.Done(item)
			}
		})
	}
	<-ctx.Done()
	q.ShutDown()
	all.Wait()
}

// roundRobin holds the items of a Fair queue.
type roundRobin[T tenantItem] struct {
	share int

	mu      sync.Mutex
	tenants map[string]*backlog[T]
	// ready are the tenants that have items and use less than their share, in the order of their turns.
	ready []*backlog[T]
}

// backlog has the items of one tenant.
type backlog[T any] struct {
	items  []T
	active int
	ready  bool
}

// Touch implements workqueue.Queue.
func (r *roundRobin[T]) Touch(T) {}

// Push implements workqueue.Queue.
func (r *roundRobin[T]) Push(item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.tenants[item.Tenant()]
	if b == nil {
		b = &backlog[T]{}
		r.tenants[item.Tenant()] = b
	}
	b.items = append(b.items, item)
	r.schedule(b)
}

// Len implements workqueue.Queue. The work queue waits while it is 0.
func (r *roundRobin[T]) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ready)
}

// Pop implements workqueue.Queue.
func (r *roundRobin[T]) Pop() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.ready[0]
	item := b.items[0]
	r.ready, b.items, b.ready = r.ready[1:], b.items[1:], false
	b.active++
	r.schedule(b)
	return item
}

func (r *roundRobin[T]) release(tenant string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.tenants[tenant]
	if b.active--; b.active == 0 && len(b.items) == 0 {
		delete(r.tenants, tenant)
	}
	r.schedule(b)
}

func (r *roundRobin[T]) schedule(b *backlog[T]) {
	if !b.ready && len(b.items) > 0 && b.active < r.share {
		r.ready, b.ready = append(r.ready, b), true
	}
}
