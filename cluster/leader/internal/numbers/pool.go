package numbers

import (
	"log/slog"
	"time"

	"kvnet/cluster/leader/internal/jobs"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// rest is how long the numbers of a deleted object are avoided. Switches flush its zones in the background, which would also
// remove the connections of their next holder. And the rules of a group id's next holder may be published before the deletion.
const rest = time.Minute

// Pool gives each object one number of a range. A chosen number stays reserved until it is seen stored,
// because a write may take effect although it was reported as failed.
type Pool struct {
	allocator *decide.Allocator
	reserved  map[string]uint32 // by the object's key
	// freed says when each number last lost its holder.
	freed    map[uint32]time.Time
	released jobs.Signal
	waiting  map[string]bool // the objects that were logged as having no number

	log          *slog.Logger
	holder, what string // for messages
}

// nextFunc implements decide.Numbers.
type nextFunc func() (uint32, bool)

func (f nextFunc) Next() (uint32, bool) { return f() }

func none(uint32) bool { return false }

// Lowest allocates the lowest free number to an object.
func (p *Pool) Lowest(db state.Snapshot, key string) decide.Numbers {
	return p.waitIfExhausted(db, key, func() (uint32, bool) { return p.reserve(key, none) })
}

// Rested is Lowest, but takes a number that has just been freed only if no other is free.
func (p *Pool) Rested(db state.Snapshot, key string) decide.Numbers {
	return p.waitIfExhausted(db, key, func() (uint32, bool) { return p.reserveRested(key, none) })
}

// waitIfExhausted makes a decision that gets no number run again when one is released.
func (p *Pool) waitIfExhausted(db state.Snapshot, key string, next nextFunc) nextFunc {
	return func() (uint32, bool) {
		if x, ok := next(); ok {
			return x, true
		}
		p.released.Await(db)
		if !p.waiting[key] {
			p.waiting[key] = true
			p.log.Error("no "+p.what+" is free", p.holder, key)
		}
		return 0, false
	}
}

func (p *Pool) reserveRested(key string, skip func(uint32) bool) (uint32, bool) {
	if x, ok := p.reserve(key, func(x uint32) bool { return time.Since(p.freed[x]) < rest || skip(x) }); ok {
		return x, true
	}
	return p.reserve(key, skip)
}

func (p *Pool) reserve(key string, skip func(uint32) bool) (uint32, bool) {
	if x, ok := p.reserved[key]; ok {
		return x, true
	}
	x, ok := p.allocator.Next()
	var skipped []uint32
	for ok && skip(x) {
		skipped = append(skipped, x)
		x, ok = p.allocator.Next()
	}
	for _, s := range skipped {
		p.allocator.Free(s)
	}
	if ok {
		p.reserved[key] = x
	}
	return x, ok
}

// endReservation is for an object whose number is stored now, or that was deleted.
func (p *Pool) endReservation(key string) {
	p.free(p.reserved[key]) // it may have been stored and removed before the decider saw it
	delete(p.reserved, key)
	delete(p.waiting, key)
}

// free takes one holder from a number.
func (p *Pool) free(x uint32) {
	p.allocator.Free(x)
	if x != 0 && !p.allocator.Used(x) {
		p.freed[x] = time.Now()
		p.released.Raise()
	}
}

// count follows the number in a stored object of type T.
func count[T model.Object](p *Pool, c model.Change, number func(T) uint32) {
	if now, ok := c.New.(T); ok {
		p.allocator.Use(number(now))
	}
	if old, ok := c.Old.(T); ok {
		p.free(number(old))
	}
}
