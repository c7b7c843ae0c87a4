package gate

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestFewAnswersWaitForRoom: those that wait hold memory too.
func TestFewAnswersWaitForRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := NewOutbox(1<<20, time.Minute)
		const length = 200 << 10
		leaveAll, ok := o.Enter(context.Background(), 2<<20) // takes all that there is
		if !ok {
			t.Fatal("an answer that is larger than the empty outbox is refused")
		}
		if _, ok := o.Enter(context.Background(), length); ok {
			t.Fatal("a full outbox has room")
		}
		first := make(chan bool)
		go func() {
			leave, ok := o.Enter(context.Background(), length)
			if ok {
				leave()
			}
			first <- ok
		}()
		synctest.Wait()
		if _, ok := o.Enter(context.Background(), length); ok {
			t.Error("a second one got room")
		}
		leaveAll()
		if !<-first {
			t.Error("the one that waited got no room")
		}
		if !o.room.TryAcquire(o.limit) || !o.waiting.TryAcquire(o.waitingLimit) {
			t.Error("not all room was given back")
		}
	})
}
