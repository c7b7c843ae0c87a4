package faults

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/internal/labdump"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
)

var (
	long  = flag.Bool("long", false, "hold partitions and outages for a minute")
	kills = flag.Int("kills", 5, "how often to kill the leader, and to hand its work over, for the figures of a fail-over")
)

// servers is the size of a cluster.
const servers = 3

// soon is what a cluster may take to get over a fault that has ended.
const soon = harness.Timeout

// fault is one case.
type fault struct {
	name string
	// short: the case also runs with -short.
	short bool
	// own: the case makes its own cluster, with started, and judges by itself.
	own bool
	// loses: packets may get lost, because a switch that forwards them is part of
	// the fault. Otherwise none may.
	loses bool
	// rewritten are the nodes whose rules may have been written anew.
	rewritten []string
	inject    func(f *field) error
}

// field is where a fault happens.
type field struct {
	*cluster.World
	t      testing.TB
	ctx    context.Context
	leader *cluster.Member
	mark   cluster.Mark
	notes  []string
	seed   uint64
	// verdict is that of a case with a cluster of its own; nil: it has none.
	verdict *cluster.Verdict
}

// note adds to what the table says about the case.
func (f *field) note(format string, args ...any) {
	f.notes = append(f.notes, fmt.Sprintf(format, args...))
}

// newLeader waits until another server than the leader so far is MASTER of all
// switches, and notes the time that this took.
func (f *field) newLeader() (*cluster.Member, error) {
	took, err := f.WaitMasters(f.ctx, f.mark, f.leader)
	if err != nil {
		return nil, err
	}
	f.note("MASTER of all after %s", took.Round(time.Millisecond))
	return f.WaitLeader(f.ctx, soon)
}

// shared is the world that cases share as long as all goes well.
type shared struct{ world *cluster.World }

// started is a world in which a cluster of the shipped servers does its work.
func started(ctx context.Context, n int, small bool) (w *cluster.World, err error) {
	binary, err := server.Binary()
	if err != nil {
		return nil, err
	}
	return startedWith(ctx, cluster.Config{Binary: binary, SmallDisks: small}, n)
}

// startedWith calls each of prepare before the first server starts.
func startedWith(ctx context.Context, c cluster.Config, n int, prepare ...func(*cluster.World) error) (w *cluster.World, err error) {
	c.AuditInterval, c.FullAuditInterval = 2*time.Second, 5*time.Second
	if w, err = cluster.NewWorld(ctx, c); err != nil {
		return nil, err
	}
	if testing.Short() {
		w.BurstPause = 100 * time.Millisecond // leaves CPU for the labs of other packages
	}
	for _, p := range prepare {
		if err := p(w); err != nil {
			return nil, errors.Join(err, w.Close())
		}
	}
	if err = w.Found(ctx, n); err == nil {
		err = w.Configure(ctx, w.Members[0])
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// own starts a cluster of n servers for one case alone and calls inject under
// traffic, of which nothing may be lost.
func (f *field) own(n int, small bool, inject func() error) (err error) {
	if f.World, err = started(f.ctx, n, small); err != nil {
		return err
	}
	return f.underTraffic(inject)
}

// underTraffic is own for a cluster that the case has started.
func (f *field) underTraffic(inject func() error) (err error) {
	defer func() { err = f.end(err) }()
	if f.leader, err = f.WaitLeader(f.ctx, soon); err != nil {
		return err
	}
	traffic, err := f.StartTraffic(f.ctx)
	if err != nil {
		return err
	}
	err = inject()
	loss := traffic.Stop()
	f.note("%d of %d packets lost", loss.Lost, loss.Sent)
	return errors.Join(err, loss.None())
}

// end removes a case's own cluster, whose logs and rules stay if the case has ended with an error.
func (f *field) end(err error) error {
	if err != nil {
		labdump.Save(f.t, f.Lab.Dir)
	}
	return errors.Join(err, f.Close())
}

// run runs a case and fills its row.
func (s *shared) run(t *testing.T, c fault) (r row) {
	t.Helper()
	ctx := harness.Context(t, ovs.Patience(5*time.Minute))
	r.name = c.name
	began := time.Now()
	defer func() { r.took = time.Since(began) }()
	if c.own {
		f := &field{t: t, ctx: ctx, seed: testseed.Get(t)}
		r.err = c.inject(f)
		r.notes, r.verdict, r.withoutTraffic = f.notes, f.verdict, true
		return r
	}
	if s.world == nil {
		if s.world, r.err = started(ctx, servers, false); r.err != nil {
			return r
		}
	}
	s.skeleton(ctx, c, &r)
	if r.err != nil || t.Failed() {
		s.show(t)
		r.err = errors.Join(r.err, s.close())
	}
	return r
}

func (s *shared) close() error {
	if s.world == nil {
		return nil
	}
	err := s.world.Close()
	s.world = nil
	return err
}

// show logs what the servers have to say.
func (s *shared) show(t testing.TB) {
	labdump.Save(t, s.world.Lab.Dir)
	for _, m := range s.world.Members {
		t.Logf("end of the log of %s:\n%s", m.Name, m.LogTail())
	}
}

// skeleton is what all cases have in common.
func (s *shared) skeleton(ctx context.Context, c fault, r *row) {
	f := &field{World: s.world, ctx: ctx}
	var before cluster.Record
	if f.leader, r.err = f.WaitLeader(ctx, soon); r.err != nil {
		return
	}
	if before, r.err = f.Record(ctx, f.leader); r.err != nil {
		return
	}
	traffic, err := f.StartTraffic(ctx)
	if err != nil {
		r.err = err
		return
	}
	f.mark = f.Mark()
	err = c.inject(f)
	if err == nil {
		err = f.recover(ctx)
	}
	r.loss, r.notes = traffic.Stop(), f.notes
	verdict := f.Judge(f.mark)
	r.verdict = &verdict
	if r.err = err; err != nil {
		return
	}
	r.err = f.compare(ctx, c, before, r)
}

// recover waits until the cluster is whole again.
func (f *field) recover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*soon)
	defer cancel()
	if err := f.Connect(ctx); err != nil {
		return err
	}
	if _, err := f.WaitLeader(ctx, soon); err != nil {
		return err
	}
	took, err := f.WaitWrites(ctx, soon)
	if err != nil {
		return err
	}
	if took > time.Second {
		f.note("all take writes %s after it", took.Round(100*time.Millisecond))
	}
	return f.WaitWorking(ctx)
}

// compare holds everything against the record, and proves that new work is done.
func (f *field) compare(ctx context.Context, c fault, before cluster.Record, r *row) error {
	var errs []error
	if !c.loses {
		errs = append(errs, r.loss.None())
	}
	after, err := f.Record(ctx, f.Serving()[0])
	if err != nil {
		return err
	}
	differences := before.Differences(after, c.rewritten...)
	r.differ = len(differences)
	if r.differ > 0 {
		errs = append(errs, fmt.Errorf("the rules differ:\n%s", strings.Join(differences, "\n")))
	}
	if r.verdict.Writers() > 1 {
		errs = append(errs, fmt.Errorf("two servers wrote at once:\n%s", r.verdict))
	}
	for _, m := range f.Serving() {
		errs = append(errs, cluster.Await(ctx, soon, "the objects of "+m.Name, func() error { return before.CompareObjects(ctx, m) }))
	}
	if err := f.ProveWork(ctx); err != nil {
		return errors.Join(append(errs, err)...)
	}
	if err := f.WaitQuiet(ctx); err != nil {
		return errors.Join(append(errs, err)...)
	}
	after, err = f.Record(ctx, f.Serving()[0])
	if left := before.Differences(after, f.nodes()...); len(left) > 0 {
		errs = append(errs, fmt.Errorf("after new work the rules differ:\n%s", strings.Join(left, "\n")))
	}
	return errors.Join(append(errs, err)...)
}

// nodes are the names of all nodes.
func (f *field) nodes() []string { return slices.Concat(f.Gateways, f.Workers) }

// TestFaults injects each fault and prints a table: packets
// lost and the longest time between two answers, rules that differ afterwards,
// servers that a switch obeyed at once, and messages that switches refused.
func TestFaults(t *testing.T) {
	testenv.Alone(t)
	testenv.Repeat(t, testenv.RaceDetector, testenv.Short)
	harness.NeedRoot(t)
	var s shared
	t.Cleanup(func() {
		if err := s.close(); err != nil {
			t.Error(err)
		}
	})
	var rows []row
	for _, c := range slices.Concat(faults, gatewayFaults) {
		t.Run(strings.ReplaceAll(c.name, " ", "-"), func(t *testing.T) {
			harness.LongUnless(t, c.short)
			if strings.HasPrefix(c.name, "gateway:") {
				testenv.Prefer(t, testenv.KernelDatapath) // which goes on forwarding without ovs-vswitchd
			}
			testenv.Separate(t)
			r := s.run(t, c)
			rows = append(rows, r)
			if r.err != nil {
				t.Error(r.err)
			}
		})
	}
	t.Logf("\n%s", table(rows))
}
