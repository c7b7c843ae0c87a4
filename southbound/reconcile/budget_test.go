package reconcile

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
)

func TestLargeTransfersTakeTurnsButSlowSwitchesStopNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = transferBudget / (portion * sendCost)
		const large, small = room + 2, room + 3
		rules := []flow.Rule{rule(t, small, drop1)}
		for _, r := range rulesOf(t, 40, portion) {
			for r.Switch = 1; r.Switch <= large; r.Switch++ {
				rules = append(rules, r)
			}
		}
		e := still(t, map[flow.Owner]flow.Set{"w/a": {Rules: rules}})
		var sending atomic.Int32
		answer := make(chan struct{})
		flush := func(d model.DPID) {
			x, s := e.target(d), newFake(d)
			s.bundle = func(context.Context, []openflow.Message) error {
				sending.Add(1)
				<-answer
				return nil
			}
			x.session = s
			go func() {
				if err := x.flush(t.Context(), s); err != nil {
					t.Error(err)
				}
			}()
		}
		expect := func(what string, want int32) {
			synctest.Wait()
			if n := sending.Load(); n != want {
				t.Errorf("%s: %d switches are sent to, want %d", what, n, want)
			}
		}
		for d := range model.DPID(large) {
			flush(d + 1)
		}
		expect("large changes", room)
		flush(small)
		expect("and a small one", room+1)
		answer <- struct{}{}
		expect("after one answer", room+2)
		time.Sleep(slowTransfer)
		expect("without further answers", small)
		close(answer)
		synctest.Wait()
		if !e.budget.TryAcquire(transferBudget) {
			t.Error("a part of the budget was not given back")
		}
	})
}

func TestSlowAuditsStayWithinTheirBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = auditBudget / (portion * auditCost)
		e := still(t, nil)
		var running atomic.Int32
		answer := make(chan struct{})
		for d := range model.DPID(2 * room) {
			x, s := e.target(d+1), newFake(d+1)
			s.flows = func(context.Context, openflow.FlowQuery) ([]openflow.FlowEntry, error) {
				running.Add(1)
				<-answer
				return nil, nil
			}
			x.session, x.installed = s, portion
			go func() {
				if _, err := x.auditIfRoom(t.Context(), s, false); err != nil {
					t.Error(err)
				}
			}()
			time.Sleep(slowTransfer / 10)
		}
		if n := running.Load(); n != room {
			t.Errorf("%d audits run, want %d", n, room)
		}
		if !e.budget.TryAcquire(transferBudget) {
			t.Error("audits take the room of changes")
		}
		close(answer)
		synctest.Wait()
		if !e.audits.TryAcquire(auditBudget) {
			t.Error("a part of the budget was not given back")
		}
	})
}

func TestAuditWithoutRoomIsPostponedAndChangesGoOn(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.AuditInterval = time.Minute })
		s := w.connect(oftest.New(1))
		w.want("a", rulesOf(t, 40, portion)...)
		w.settled()
		if err := w.engine.audits.Acquire(t.Context(), auditBudget); err != nil {
			t.Fatal(err)
		}
		queries := s.Counts().FlowQueries
		time.Sleep(70 * time.Second)
		w.want("b", rule(t, 1, drop1))
		w.settled()
		if n := s.Counts().FlowQueries - queries; n != 0 {
			t.Errorf("%d audits without room", n)
		}
		w.engine.audits.Release(auditBudget)
		time.Sleep(2 * auditRetry)
		if n := s.Counts().FlowQueries - queries; n != 1 {
			t.Errorf("%d audits once there is room, want 1", n)
		}
	})
}

func TestANewLeaderReadsGatewaysFirstUnlessTheyHang(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		rules := rulesOf(t, 40, portion)
		for i := range rules {
			rules[i].Switch = 3
		}
		w.want("large", rules...)
		w.settled()
		before := w.switches[3].Counts().FlowQueries
		expect := func(when string, want int) {
			if n := w.switches[3].Counts().FlowQueries - before; n != want {
				w.t.Errorf("%s: the worker was read %d times, want %d", when, n, want)
			}
		}
		w.takeOver()
		time.Sleep(gatewayHeadStart / 2)
		expect("the gateways respond", 1)
		w.switches[1].Freeze()
		w.takeOver()
		time.Sleep(gatewayHeadStart / 2)
		expect("a gateway hangs", 1)
		time.Sleep(gatewayHeadStart)
		expect("after the head start", 2)
	})
}

func TestAuditsOfALargeFleetAreRarerAndYieldToTransfers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.AuditInterval = time.Minute })
		s := w.connect(oftest.New(1))
		w.want("a", rulesOf(t, 40, portion)...)
		w.settled()
		audits := func(d time.Duration) int {
			before := s.Counts().FlowQueries
			time.Sleep(d)
			return s.Counts().FlowQueries - before
		}
		ctx, cancel := context.WithCancel(t.Context())
		w.engine.budget.TryAcquire(1)
		go func() { _ = w.engine.budget.Acquire(ctx, transferBudget) }()
		if n := audits(5 * time.Minute); n != 0 {
			t.Errorf("%d audits while a transfer waits", n)
		}
		if n := w.engine.installed.Swap(4 * rulesPerAudit); n != portion {
			t.Errorf("%d rules are counted, want %d", n, portion)
		}
		cancel()
		if n := audits(10 * time.Minute); n != 3 {
			t.Errorf("%d audits in ten intervals with four times the rules, want 3", n)
		}
	})
}
