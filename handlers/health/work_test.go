package health

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/decide"
)

var (
	first  = netip.MustParseAddr("10.10.0.11")
	second = netip.MustParseAddr("10.10.0.12")
)

// world has the balancer lb, whose members answer as a test says.
type world struct {
	*handlertest.Lab
	checker *Checker

	mu      sync.Mutex
	sick    map[netip.Addr]error // what checks of members find
	slow    map[netip.Addr]bool  // those that don't answer
	atOnce  int
	most    int
	writes  int
	refuses error // what storing ends with
}

// during runs a Checker, with a clock that only waits move.
func during(t *testing.T, how *model.HealthCheck, f func(w *world)) {
	t.Helper()
	w := &world{Lab: handlertest.NewCloud(t), sick: map[netip.Addr]error{}, slow: map[netip.Addr]bool{}}
	w.write("lb", how, first, second)
	var all []model.Object
	for _, k := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		all = slices.AppendSeq(all, w.DB.Snapshot().Objects(k))
	}
	if err := w.DB.Replace(w.DB.Snapshot().Revision(), all); err != nil { // from now on the state is complete
		t.Fatal(err)
	}
	w.DB.SwitchConnected(model.Switch{DPID: 0xa1}, nil)
	synctest.Test(t, func(t *testing.T) {
		w.checker = New(Config{DB: w.DB, Recorder: w, Logger: slog.New(slog.DiscardHandler), Metrics: NewMetrics(nil)})
		w.checker.try = w.try
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- w.checker.Run(ctx) }()
		synctest.Wait()
		f(w)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func (w *world) write(name string, how *model.HealthCheck, members ...netip.Addr) {
	lb := &model.LoadBalancer{Name: name, NetworkID: "net1", VIP: netip.MustParseAddr("10.10.0.200"), HealthCheck: how, Members: members}
	w.Put(lb)
	st := w.DB.Snapshot().LoadBalancerStatus(name)
	if st == nil {
		st = &model.LoadBalancerStatus{Name: name, Life: lb.Created, GroupID: 1}
	}
	w.Put(decide.Checked(lb, st, nil))
}

func (w *world) try(ctx context.Context, _ loadbalancer.Source, _ uint16, member netip.Addr, _ model.HealthCheck) error {
	w.mu.Lock()
	err, slow := w.sick[member], w.slow[member]
	w.atOnce++
	w.most = max(w.most, w.atOnce)
	w.mu.Unlock()
	if slow {
		<-ctx.Done()
		err = ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.atOnce--
	return err
}

// Checked implements Recorder.
func (w *world) Checked(_ context.Context, states States) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.refuses != nil {
		return w.refuses
	}
	for name, members := range states {
		w.writes++
		db := w.DB.Snapshot()
		w.Put(decide.Checked(db.LoadBalancer(name), db.LoadBalancerStatus(name), members))
	}
	return nil
}

// refuse has err answer all writes; nil: none.
func (w *world) refuse(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refuses = err
}

func (w *world) find(member netip.Addr, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sick[member] = err
}

// expect lets time pass, after which the members must have these states.
func (w *world) expect(when string, after time.Duration, states ...model.MemberHealth) {
	w.T.Helper()
	time.Sleep(after)
	synctest.Wait()
	if got := w.DB.Snapshot().LoadBalancerStatus("lb").Health; !slices.Equal(got, states) {
		w.T.Errorf("%s: %v, want %v", when, got, states)
	}
}

func up(ip netip.Addr) model.MemberHealth { return model.MemberHealth{IP: ip, State: model.MemberUp} }

func down(ip netip.Addr, why string) model.MemberHealth {
	return model.MemberHealth{IP: ip, State: model.MemberDown, Reason: why}
}

func unknown(ip netip.Addr, why string) model.MemberHealth {
	return model.MemberHealth{IP: ip, State: model.MemberUnknown, Reason: why}
}

var everySecond = &model.HealthCheck{Type: model.CheckPing, Interval: new(int32(1))}

func TestAMemberIsDownAfterSomeFailedChecksAndUpAfterSomeGoodOnes(t *testing.T) {
	during(t, everySecond, func(w *world) {
		w.expect("before the first check", 0, unknown(first, "not checked yet"), unknown(second, "not checked yet"))
		w.expect("after one", time.Second, up(first), up(second))
		w.find(first, errors.New("connection was refused"))
		w.expect("two have failed", 2*time.Second, up(first), up(second))
		w.find(first, nil)
		w.expect("and then one not", time.Second, up(first), up(second))
		w.find(first, errors.New("connection was refused"))
		w.expect("two more have", 2*time.Second, up(first), up(second))
		w.expect("three have", time.Second, down(first, "connection was refused"), up(second))
		writes := w.writes
		w.expect("a minute later", time.Minute, down(first, "connection was refused"), up(second))
		if w.writes != writes {
			t.Errorf("%d writes say nothing new", w.writes-writes)
		}
		w.find(first, nil)
		w.expect("one was good", time.Second, down(first, "connection was refused"), up(second))
		w.expect("two were", time.Second, up(first), up(second))
	})
}

func TestOnlyAFailedCheckEndsTheConnectionsFromWhenAllWereDown(t *testing.T) {
	refused := errors.New("connection was refused")
	draining := func(ip netip.Addr) model.MemberHealth {
		h := down(ip, refused.Error())
		h.Draining = true
		return h
	}
	during(t, everySecond, func(w *world) {
		w.find(second, refused)
		w.expect("one is down", 3*time.Second, up(first), down(second, refused.Error()))
		w.find(first, refused)
		w.expect("both are", 3*time.Second, draining(first), draining(second))
		writes := w.writes
		w.expect("a minute later", time.Minute, draining(first), draining(second))
		if w.writes != writes {
			t.Errorf("%d writes say nothing new", w.writes-writes)
		}

		w.find(first, nil)
		w.expect("one has passed a check", time.Second, draining(first), draining(second))
		w.find(second, nil)
		w.expect("the other recovers later", time.Second, up(first), draining(second))
		w.find(second, refused)
		w.expect("and fails again", time.Second, up(first), down(second, refused.Error()))
		w.find(first, refused)
		w.expect("both are down again", 3*time.Second, draining(first), draining(second))
		w.find(first, nil)
		w.find(second, nil)
		w.expect("both recover", 2*time.Second, up(first), up(second))
	})
}

func TestMembersThatFailTogetherKeepTheirConnections(t *testing.T) {
	refused := errors.New("connection was refused")
	draining := down(first, refused.Error())
	draining.Draining = true
	during(t, everySecond, func(w *world) {
		w.expect("all is well", time.Second, up(first), up(second))
		w.find(first, refused)
		w.expect("one has failed a check", time.Second, up(first), up(second))
		w.find(second, refused)
		w.expect("it is DOWN before the other", 2*time.Second, draining, up(second))
		w.find(second, nil)
		w.expect("the other was well after all", 2*time.Second, down(first, refused.Error()), up(second))
	})
}

func TestWhatCannotBeCheckedIsNotDown(t *testing.T) {
	during(t, everySecond, func(w *world) {
		w.expect("all is well", 2*time.Second, up(first), up(second))
		port := w.DB.Snapshot().Port(model.MAC{0xfa, 0x16, 0x3e, 0, 0, 0x12})
		w.Delete(model.KindPort, port.Key())
		w.expect("without a port", time.Second, up(first), unknown(second, "waits for a port with address 10.10.0.12 in network net1"))
		w.Put(port)
		w.expect("with it", time.Second, up(first), up(second))

		w.find(first, sendError{errors.New("the switch is not connected")})
		w.find(second, errors.New("no answer"))
		w.DB.SwitchDisconnected(0xa1, "a test")
		w.expect("the switch is away for a moment", 2*time.Second, up(first), up(second))
		w.expect("and longer", time.Second, unknown(first, "the switch is not connected"), unknown(second, "switch of:00000000000000a1 is unresponsive"))
		w.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "" })
		w.expect("without a gateway", time.Second, unknown(first, "waits for a gateway node to run router r1"), unknown(second, "waits for a gateway node to run router r1"))
		if n := testutil.ToFloat64(w.checker.config.Metrics.WithLabelValues(failed)); n != 0 {
			t.Errorf("%v checks have failed", n)
		}
	})
}

func TestWhatIsStoredCountsForTheNextLeader(t *testing.T) {
	during(t, everySecond, func(w *world) {
		lb, st := w.DB.Snapshot().LoadBalancer("lb"), w.DB.Snapshot().LoadBalancerStatus("lb")
		w.Put(decide.Checked(lb, st, map[netip.Addr]model.MemberHealth{first: down(first, "as the last leader said")}))
		w.expect("one good check", time.Second, down(first, "as the last leader said"), up(second))
		w.expect("two", time.Second, up(first), up(second))
	})
}

func TestStatesThatCouldNotBeStoredAreStoredLater(t *testing.T) {
	during(t, everySecond, func(w *world) {
		w.refuse(errors.New("the store has no quorum"))
		w.expect("without a quorum", 3*time.Second, unknown(first, "not checked yet"), unknown(second, "not checked yet"))
		w.refuse(nil)
		w.expect("with one", time.Second, up(first), up(second))
	})
}

func TestABalancerWithoutAHealthCheckIsLeftAlone(t *testing.T) {
	during(t, everySecond, func(w *world) {
		w.expect("with one", time.Second, up(first), up(second))
		w.write("lb", nil, first, second)
		w.expect("without", 0)
		n := testutil.ToFloat64(w.checker.config.Metrics.WithLabelValues(passed))
		time.Sleep(time.Minute)
		if now := testutil.ToFloat64(w.checker.config.Metrics.WithLabelValues(passed)); now != n {
			t.Errorf("%v checks", now-n)
		}
		w.write("lb", everySecond, second)
		w.expect("with one again", time.Second, up(second))
	})
}

// A balancer of which all members are dead takes no more than its share, and holds nobody up.
func TestDeadMembersHoldNobodyUp(t *testing.T) {
	slow := &model.HealthCheck{Type: model.CheckPing, Interval: new(int32(1)), Timeout: new(int32(1))}
	during(t, everySecond, func(w *world) {
		var many []netip.Addr
		for i := range 4 * ofBalancer {
			ip := netip.AddrFrom4([4]byte{10, 10, 1, 0}).As4()
			ip[2], ip[3] = byte(1+i>>8), byte(i)
			many = append(many, netip.AddrFrom4(ip))
			w.slow[many[i]] = true
			w.Put(&model.Port{MAC: model.MAC{2, 0, 0, 0, ip[2], ip[3]}, NetworkID: "net1", IP: many[i], DeviceID: "of:00000000000000c1"})
		}
		w.write("dead", slow, many...)
		w.expect("beside them", 3*time.Second, up(first), up(second))
		w.find(first, errors.New("no"))
		w.expect("as fast as ever", 3*time.Second, down(first, "no"), up(second))
		if w.most < ofBalancer || w.most > ofBalancer+2 {
			t.Errorf("%d checks at once", w.most)
		}
	})
}
