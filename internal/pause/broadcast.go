package pause

import "sync/atomic"

// Broadcast wakes all who wait for it. The zero value is ready for use. A nil one never fires.
type Broadcast struct {
	next atomic.Pointer[chan struct{}] // nil: nobody waits
}

// Next returns a channel that the next Fire closes. Call it before looking at what is awaited.
func (b *Broadcast) Next() <-chan struct{} {
	for b != nil {
		if c := b.next.Load(); c != nil {
			return *c
		}
		b.next.CompareAndSwap(nil, new(make(chan struct{})))
	}
	return nil
}

// Fire never blocks.
func (b *Broadcast) Fire() {
	if b == nil {
		return
	}
	if c := b.next.Swap(nil); c != nil {
		close(*c)
	}
}
