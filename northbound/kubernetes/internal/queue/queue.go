// Package queue shares workers fairly between namespaces.
package queue

import (
	"container/list"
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
	turns := &roundRobin[T]{share: share, tenants: map[string]*backlog[T]{}, background: map[T]*list.Element{}}
	items := workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[T]{Queue: turns})
	return &Fair[T]{turns: turns, TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[T](firstRetry, lastRetry),
		workqueue.TypedRateLimitingQueueConfig[T]{
			DelayingQueue: workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[T]{Queue: items}),
		})}
}

// AddBackground queues an item that the tenant's other items may overtake. Add makes it one of those.
// Background items get every second turn, so a busy tenant cannot keep them waiting.
func (q *Fair[T]) AddBackground(item T) {
	q.turns.markBackground(item)
	q.Add(item)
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
	// background has the places of items in backlog.background; nil for one that is about to be pushed.
	background map[T]*list.Element
}

// backlog has the items of one tenant.
type backlog[T any] struct {
	items      []T
	background list.List // of T
	// overtaken says that the last turn went to items.
	overtaken bool
	active    int
	ready     bool
}

func (b *backlog[T]) isEmpty() bool { return len(b.items)+b.background.Len() == 0 }

func (b *backlog[T]) pop() T {
	if b.background.Len() > 0 && (b.overtaken || len(b.items) == 0) {
		b.overtaken = false
		return b.background.Remove(b.background.Front()).(T)
	}
	item := b.items[0]
	b.items = b.items[1:]
	b.overtaken = true
	return item
}

func (r *roundRobin[T]) markBackground(item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, marked := r.background[item]; !marked {
		r.background[item] = nil
	}
}

// Touch implements workqueue.Queue. It is called when a waiting item is added again.
func (r *roundRobin[T]) Touch(item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if place := r.background[item]; place != nil {
		b := r.tenants[item.Tenant()]
		b.background.Remove(place)
		b.items = append(b.items, item)
	}
	delete(r.background, item)
}

// Push implements workqueue.Queue.
func (r *roundRobin[T]) Push(item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.tenants[item.Tenant()]
	if b == nil {
		b = &backlog[T]{}
		r.tenants[item.Tenant()] = b
	}
	if _, marked := r.background[item]; marked {
		r.background[item] = b.background.PushBack(item)
	} else {
		b.items = append(b.items, item)
	}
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
	r.ready = r.ready[1:]
	b.ready = false
	item := b.pop()
	delete(r.background, item)
	b.active++
	r.schedule(b)
	return item
}

func (r *roundRobin[T]) release(tenant string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.tenants[tenant]
	if b.active--; b.active == 0 && b.isEmpty() {
		delete(r.tenants, tenant)
	}
	r.schedule(b)
}

func (r *roundRobin[T]) schedule(b *backlog[T]) {
	if !b.ready && !b.isEmpty() && b.active < r.share {
		r.ready, b.ready = append(r.ready, b), true
	}
}
