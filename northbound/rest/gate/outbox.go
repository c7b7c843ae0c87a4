package gate

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
)

// freeAnswer is the length below which an answer isn't counted.
const freeAnswer = 64 << 10

// Outbox bounds the memory of answers that are written and not yet taken. Who reads
// a long list slowly holds a copy of it, of which there must not be one for each
// connection.
type Outbox struct {
	limit, waitingLimit int64
	room, waiting       *semaphore.Weighted // in bytes
	wait                time.Duration
}

// waitingShare limits the answers that wait for room: together they may be as large as
// this part of the outbox.
const waitingShare = 4

// NewOutbox returns an outbox of limit bytes, in which a response waits at most wait for room.
func NewOutbox(limit int64, wait time.Duration) *Outbox {
	o := &Outbox{limit: limit, waitingLimit: max(1, limit/waitingShare), wait: wait}
	o.room, o.waiting = semaphore.NewWeighted(o.limit), semaphore.NewWeighted(o.waitingLimit)
	return o
}

// Enter takes room for an answer of a length, and waits for it if few others do. A single answer
// that is larger than the outbox takes all of it.
func (o *Outbox) Enter(ctx context.Context, length int) (leave func(), ok bool) {
	if length < freeAnswer {
		return func() {}, true
	}
	held := min(int64(length), o.limit)
	leave = func() { o.room.Release(held) }
	if o.room.TryAcquire(held) {
		return leave, true
	}
	waits := min(held, o.waitingLimit)
	if !o.waiting.TryAcquire(waits) {
		return nil, false
	}
	defer o.waiting.Release(waits)
	ctx, cancel := context.WithTimeout(ctx, o.wait)
	defer cancel()
	return leave, o.room.Acquire(ctx, held) == nil
}
