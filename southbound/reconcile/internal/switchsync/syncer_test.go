package switchsync

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// idle is an environment and an observer that do nothing.
type idle struct{}

func (idle) Ports() (ruleset.Ports, bool)                                      { return nil, true }
func (idle) Assembling() bool                                                  { return false }
func (idle) Admits(time.Duration) bool                                         { return true }
func (idle) Urgent() bool                                                      { return false }
func (idle) Blocks([]uint64) string                                            { return "" }
func (idle) Wanted(*ruleset.Flow, bool)                                        {}
func (idle) Installed(*ruleset.Flow, bool)                                     {}
func (idle) Disconnected()                                                     {}
func (idle) Read(context.Context, *Conn, Reading) error                        { return nil }
func (idle) Idle(context.Context, *Conn) (time.Time, error)                    { return time.Time{}, nil }
func (idle) Sending(context.Context, *Conn, []*ruleset.Flow) ([]Packet, error) { return nil, nil }

// scripted is a session that always reports the same rules, and responds when the test says.
type scripted struct {
	Session
	flows          []openflow.FlowStats
	reads, bundles atomic.Int32
	// If set, each exchange waits for its result here.
	readResult, bundleResult chan error
}

func await(ctx context.Context, result chan error) error {
	if result == nil {
		return nil
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (*scripted) Close(string)                                           {}
func (*scripted) Groups(context.Context) ([]openflow.GroupEntry, error)  { return nil, nil }
func (*scripted) Meters(context.Context) ([]openflow.MeterConfig, error) { return nil, nil }

func (s *scripted) Bundle(ctx context.Context, _ []openflow.Message) error {
	s.bundles.Add(1)
	return await(ctx, s.bundleResult)
}

func (s *scripted) EachFlow(ctx context.Context, _ openflow.FlowQuery, each func(iter.Seq[*openflow.FlowStats])) error {
	s.reads.Add(1)
	each(func(yield func(*openflow.FlowStats) bool) {
		for i := range s.flows {
			yield(&s.flows[i])
		}
	})
	return await(ctx, s.readResult)
}

// version has so many rules. Those of a smaller one are among them.
func version(number uint64, size int) ruleset.Version {
	var rules []*flow.Rule
	for i := range size {
		match := flow.Match{EthType: flow.EthTypeIPv4, TunID: flow.Uint64(uint64(i))}
		rules = append(rules, &flow.Rule{Match: match, Actions: []flow.Action{flow.Output{Port: flow.Normal}}})
	}
	set, _ := ruleset.NewSet(ruleset.OwnSet).Edit(nil, []*ruleset.Block{new(ruleset.Encoder).Block("o", rules, nil)})
	return ruleset.Version{}.With(number, set)
}

func holding(v ruleset.Version) *scripted {
	s := &scripted{}
	for f := range (ruleset.Target{Version: v}).Flows(ruleset.AllKeys) {
		f = f.Clone()
		s.flows = append(s.flows, openflow.FlowStats{Cookie: f.Cookie, MatchBytes: f.Match, InstructionBytes: f.Instructions})
	}
	return s
}

func config() *Config {
	return &Config{
		Logger: slog.New(slog.DiscardHandler), Budget: NewBudget(), AuditInterval: time.Minute, RefusedBackoff: time.Hour,
		Messages: prometheus.NewCounterVec(prometheus.CounterOpts{}, []string{"kind"}), Bundles: prometheus.NewHistogram(prometheus.HistogramOpts{}),
		Refusals: prometheus.NewCounter(prometheus.CounterOpts{}), Repairs: prometheus.NewCounter(prometheus.CounterOpts{}),
		ConnectMismatches: prometheus.NewCounter(prometheus.CounterOpts{}), AuditMismatches: prometheus.NewCounter(prometheus.CounterOpts{}),
	}
}

func start(t testing.TB, c *Config, v ruleset.Version, session Session) *Syncer {
	s := New(1, c, idle{}, idle{})
	s.Submit(v, false)
	return run(t, s, session)
}

func run(t testing.TB, s *Syncer, session Session) *Syncer {
	s.Connect(session)
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return s
}

func TestAVersionIsConfirmedWhenWhatItWithdrawsIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		session := holding(version(0, 9))
		session.readResult = make(chan error)
		session.bundleResult = make(chan error)
		s := start(t, config(), version(1, 8), session)
		expect := func(when string, number uint64, want bool) {
			t.Helper()
			synctest.Wait()
			c := s.Contents()
			confirmed := c.Known && c.Version >= number
			for _, lastWanted := range c.Withdrawn {
				confirmed = confirmed && lastWanted >= number
			}
			if confirmed != want {
				t.Errorf("%s: version %d is confirmed: %t", when, number, !want)
			}
		}
		expect("unread", 1, false)
		close(session.readResult)
		expect("a former leader's rule is being deleted", 1, false)
		session.bundleResult <- nil
		expect("it is deleted", 1, true)
		expect("a version for other switches", 2, true)

		s.Submit(version(3, 7), true)
		expect("a wave holds the deletion", 3, false)
		expect("a wave holds the deletion", 1, true)
		s.Release(3)
		session.bundleResult <- &openflow.BundleError{Refused: []openflow.Refusal{{}}}
		expect("the deletion is refused", 3, false)
		s.Submit(version(4, 6), false)
		session.bundleResult <- nil
		expect("it is accepted", 4, true)

		s.Disconnect(session, nil)
		s.Submit(version(5, 7), false)
		expect("the switch misses an addition", 5, true)
		s.Submit(version(6, 5), false)
		expect("it misses a deletion", 6, false)

		s.Connect(session)
		session.bundleResult <- nil
		s.Submit(version(7, 6), false)
		session.bundleResult <- openflow.ErrClosed
		s.Disconnect(session, nil)
		s.Submit(version(8, 5), false)
		expect("an addition without a response is withdrawn", 8, false)
	})
}

func TestComparison(t *testing.T) {
	type result struct{ additions, removals, strays int }
	for name, c := range map[string]struct {
		change func(*openflow.FlowStats)
		want   result
	}{
		"nothing": {func(*openflow.FlowStats) {}, result{}},
		"the order of the fields": {func(f *openflow.FlowStats) {
			m := f.MatchBytes
			second := 8 + int(m[7])
			f.MatchBytes = slices.Concat(m[:4], m[second:m[3]], m[4:second], m[m[3]:])
		}, result{}},
		"table":    {func(f *openflow.FlowStats) { f.Table++ }, result{1, 0, 1}},
		"priority": {func(f *openflow.FlowStats) { f.Priority++ }, result{1, 0, 1}},
		"match":    {func(f *openflow.FlowStats) { f.MatchBytes[9]++ }, result{1, 0, 1}},
		"actions":  {func(f *openflow.FlowStats) { f.InstructionBytes = nil }, result{1, 0, 0}},
		"timeout":  {func(f *openflow.FlowStats) { f.Hard = 5 }, result{1, 0, 0}},
		"cookie":   {func(f *openflow.FlowStats) { f.Cookie ^= 1 }, result{1, 1, 0}},
	} {
		v := version(1, 1)
		f := &holding(v).flows[0]
		c.change(f)
		s := follower(config(), v)
		sum := s.expect(ruleset.Keys{})
		if sum.rule(f); sum.mismatch() != (c.want != result{}) {
			t.Errorf("%s changed: mismatch is %t", name, sum.mismatch())
		}
		found := s.expect(ruleset.AllKeys)
		found.rule(f)
		found.finish()
		if got := (result{len(found.result.additions), len(found.result.removals), len(found.result.strays)}); got != c.want {
			t.Errorf("%s changed: %+v, want %+v", name, got, c.want)
		}
	}
}

func audit(t testing.TB, s *Syncer, keys ruleset.Keys) {
	if err := s.Do(t.Context(), func(ctx context.Context, c *Conn) error { return c.audit(ctx, keys) }); err != nil {
		t.Error(err)
	}
}

func TestAComparisonAllocatesNothingForEachRule(t *testing.T) {
	const rules = 5000
	v := version(1, rules)
	s := start(t, config(), v, holding(v))
	if n := testing.AllocsPerRun(3, func() { audit(t, s, ruleset.AllKeys) }); n > rules/20 || s.Status().Rules != rules {
		t.Errorf("an audit of %d rules allocates %v times, and finds %d", rules, n, s.Status().Rules)
	}
}

func TestAVersionDuringAnAuditIsNoRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		session := holding(version(1, 5))
		session.readResult = make(chan error)
		s := start(t, config(), version(1, 5), session)
		session.readResult <- nil
		go audit(t, s, ruleset.Keys{})
		synctest.Wait()
		s.Submit(version(2, 3), false)
		session.readResult <- nil
		<-s.Added()
		if repairs := testutil.ToFloat64(s.cfg.Repairs); repairs != 0 || s.Status().Rules != 3 {
			t.Errorf("%v repairs and %d rules, want 0 and 3", repairs, s.Status().Rules)
		}
	})
}

// BenchmarkAudit compares 100,000 rules.
func BenchmarkAudit(b *testing.B) {
	v := version(1, 100_000)
	s := start(b, config(), v, holding(v))
	for b.Loop() {
		audit(b, s, ruleset.Keys{})
	}
}
