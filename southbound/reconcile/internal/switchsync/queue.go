package switchsync

import (
	"slices"
	"sort"
	"sync"
	"time"
)

// patience is for how long later transfers may pass one that waits. Unlike a fixed priority, it starves nobody.
type patience time.Duration

const (
	hasChange     patience = 0
	mayHaveChange          = patience(time.Minute)
	hasNoChange            = patience(2 * time.Minute)
)

// queue is a weighted semaphore that admits the least patient first.
type queue struct {
	mu      sync.Mutex
	free    int64
	waiting []*ticket // by due
}

type ticket struct {
	size     int64
	due      time.Time
	admitted chan struct{}
}

// update makes a change, and admits those who fit after it.
func (q *queue) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	for len(q.waiting) > 0 && q.waiting[0].size <= q.free {
		q.free -= q.waiting[0].size
		close(q.waiting[0].admitted)
		q.waiting = q.waiting[1:]
	}
}

// join returns a ticket, which must leave exactly once.
func (q *queue) join(size int64, p patience) *ticket {
	t := &ticket{size: size, due: time.Now().Add(time.Duration(p)), admitted: make(chan struct{})}
	q.update(func() { q.insert(t) })
	return t
}

// hurry moves a waiting ticket forward, if it would be further ahead by joining now.
func (q *queue) hurry(t *ticket, p patience) {
	q.update(func() {
		if due := time.Now().Add(time.Duration(p)); due.Before(t.due) && q.remove(t) {
			t.due = due
			q.insert(t)
		}
	})
}

func (q *queue) leave(t *ticket) {
	q.update(func() {
		select {
		case <-t.admitted:
			q.free += t.size
		default:
			q.remove(t)
		}
	})
}

func (q *queue) hasWaiters() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) > 0
}

func (q *queue) insert(t *ticket) {
	i := sort.Search(len(q.waiting), func(i int) bool { return q.waiting[i].due.After(t.due) })
	q.waiting = slices.Insert(q.waiting, i, t)
}

func (q *queue) remove(t *ticket) (found bool) {
	i := slices.Index(q.waiting, t)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return i >= 0
}
