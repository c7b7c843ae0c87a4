package switchsync

import (
	"testing"
	"testing/synctest"
	"time"
)

func (b *Budget) freeRoom() (free int64) {
	b.transfers.update(func() { free = b.transfers.free })
	return free
}

func TestLargeTransfersTakeTurnsButSlowSwitchesStopNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = transferBudget / (LargeTransfer * readCost)
		c := config()
		session := &scripted{bundleResult: make(chan error)}
		expect := func(when string, want int32) {
			if synctest.Wait(); session.bundles.Load() != want {
				t.Errorf("%s: %d switches are sent to, want %d", when, session.bundles.Load(), want)
			}
		}
		large := version(1, LargeTransfer)
		for range room + 2 {
			start(t, c, large, session)
		}
		expect("large changes", room)
		start(t, c, version(1, 1), session)
		expect("and a small one", room+1)
		session.bundleResult <- nil
		expect("after one response", room+2)
		time.Sleep(slowTransfer)
		expect("without further responses", room+3)
		close(session.bundleResult)
		if synctest.Wait(); c.Budget.freeRoom() != transferBudget {
			t.Error("a part of the budget was not given back")
		}
	})
}

// urgent is the environment of a gateway.
type urgent struct{ idle }

func (urgent) Urgent() bool { return true }

func TestUrgentTransfersWaitOnlyForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = urgentBudget / (LargeTransfer * readCost)
		c := config()
		c.Budget.transfers.free = 0
		session := &scripted{bundleResult: make(chan error)}
		large := version(1, LargeTransfer)
		for range room + 1 {
			s := New(1, c, urgent{}, idle{})
			s.Submit(large, false)
			run(t, s, session)
		}
		if synctest.Wait(); session.bundles.Load() != room {
			t.Errorf("%d switches are sent to, want %d", session.bundles.Load(), room)
		}
		close(session.bundleResult)
		if synctest.Wait(); session.bundles.Load() != room+1 {
			t.Error("the last switch did not get its turn")
		}
	})
}

func TestSlowAuditsStayWithinTheirBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = auditBudget / (LargeTransfer * auditCost)
		c := config()
		c.AuditInterval = Timeout / 2
		v := version(1, LargeTransfer)
		session := holding(v)
		session.readResult = make(chan error)
		for range 2 * room {
			start(t, c, v, session)
			session.readResult <- nil
		}
		time.Sleep(Timeout)
		if n := session.reads.Load() - 2*room; n != room {
			t.Errorf("%d audits run, want %d", n, room)
		}
		if c.Budget.freeRoom() != transferBudget {
			t.Error("audits take the room of changes")
		}
		close(session.readResult)
		if synctest.Wait(); !c.Budget.audits.TryAcquire(auditBudget) {
			t.Error("a part of the budget was not given back")
		}
	})
}

func TestAuditsYieldToChangesAndAreRarerInALargeFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config()
		session := holding(version(1, LargeTransfer))
		s := start(t, c, version(1, LargeTransfer), session)
		<-s.Added()
		expect := func(when string, during time.Duration, want int32) {
			before := session.reads.Load()
			time.Sleep(during)
			if n := session.reads.Load() - before; n != want {
				t.Errorf("%s: %d audits, want %d", when, n, want)
			}
		}
		c.Budget.audits.TryAcquire(auditBudget)
		expect("without room", 2*time.Minute, 0)
		session.flows = holding(version(2, LargeTransfer+1)).flows
		s.Submit(version(2, LargeTransfer+1), false)
		<-s.Added()
		c.Budget.audits.Release(auditBudget)
		expect("with room again", 2*auditRetry, 1)

		waiting := c.Budget.transfers.join(transferBudget+1, hasChange)
		expect("while a transfer waits", 5*time.Minute, 0)
		if n := c.Budget.installed.Swap(4 * rulesPerAudit); n != LargeTransfer+1 {
			t.Errorf("%d rules are counted", n)
		}
		c.Budget.transfers.leave(waiting)
		expect("ten intervals with four times the rules", 10*time.Minute, 3)
	})
}

func TestTheFirstAuditIsStretchedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config()
		session := holding(version(1, 1))
		<-start(t, c, version(1, 1), session).Added()
		c.Budget.installed.Store(10 * rulesPerAudit)
		time.Sleep(4 * c.AuditInterval)
		early := session.reads.Load() - 1
		time.Sleep(7 * c.AuditInterval)
		if n := session.reads.Load() - 1; early != 0 || n != 1 {
			t.Errorf("%d audits after 4 intervals and %d after 11, want 0 and 1", early, n)
		}
	})
}

func TestChangesStarveNoReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q queue
		reading := q.join(1, hasNoChange)
		time.Sleep(time.Duration(hasNoChange))
		q.join(1, hasChange)
		if q.waiting[0] != reading {
			t.Error("a change passes a reading that has waited long")
		}
	})
}
