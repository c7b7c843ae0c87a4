package hosts

import (
	"context"
	"sync"
	"time"

	"kvnet/southbound/ovsdb"
)

// longestTurn keeps a host that hangs after its first response from holding up the others.
const longestTurn = time.Second

type dialFunc = func(context.Context, ovsdb.Remote, ovsdb.Config) (*ovsdb.Session, error)

// turn delays the first reading of a host that nothing waits for.
type turn struct {
	dialAt time.Time
	slots  chan struct{} // has an element for each host that is being read
	// over ends when the host has been read, or must wait no longer.
	over context.Context
	end  context.CancelFunc
}

func newTurn(dialAt time.Time, slots chan struct{}) *turn {
	over, end := context.WithCancel(context.Background())
	return &turn{dialAt: dialAt, slots: slots, over: over, end: end}
}

// dialer wraps an ovsdb.Config.Dial. A host takes its slot only after it has responded, so an unreachable one delays no other.
func (t *turn) dialer(dial dialFunc) dialFunc {
	if dial == nil {
		dial = ovsdb.Dial
	}
	return func(ctx context.Context, remote ovsdb.Remote, c ovsdb.Config) (*ovsdb.Session, error) {
		select {
		case <-time.After(time.Until(t.dialAt)):
		case <-t.over.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		session, err := dial(ctx, remote, c)
		if err == nil && t.over.Err() == nil {
			t.awaitSlot(ctx)
		}
		return session, err
	}
}

func (t *turn) awaitSlot(ctx context.Context) {
	select {
	case t.slots <- struct{}{}:
		free := sync.OnceFunc(func() { <-t.slots })
		context.AfterFunc(t.over, free)
		time.AfterFunc(longestTurn, free)
	case <-t.over.Done():
	case <-ctx.Done():
	}
}
