package harness

import (
	"cmp"
	"context"
	"testing"
	"time"

	"kvnet/integration/internal/labdump"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/relay"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// Timeout bounds the wait for something that must happen. It is generous for the sake of busy
// machines: a passing test never waits that long.
const Timeout = testbed.Timeout

// Long skips a test under -short.
func Long(t testing.TB) {
	t.Helper()
	LongUnless(t, false)
}

// LongUnless skips a case of a table under -short, unless it represents the table there.
func LongUnless(t testing.TB, representative bool) {
	t.Helper()
	if testing.Short() && !representative {
		t.Skip("make test-long runs it")
	}
}

// NeedRoot ends a test that cannot make network namespaces and switches.
func NeedRoot(t testing.TB) {
	t.Helper()
	testenv.NeedSwitch(t)
}

// Context is a context that ends with the test or after limit.
func Context(t testing.TB, limit time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	return ctx
}

// Lab is an empty lab that ends with the test.
func Lab(t testing.TB) *lab.Lab {
	t.Helper()
	NeedRoot(t)
	l, err := lab.New()
	check(t, err)
	t.Cleanup(func() {
		labdump.SaveIfFailed(t, l.Dir)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// Eventually calls check again and again until it returns nil, and fails the test
// with its last error when that takes longer than limit.
func Eventually(t testing.TB, limit time.Duration, what string, check func() error) {
	t.Helper()
	testenv.Within(t, limit, what, check)
}

// Options says how a rig's server is run.
type Options struct {
	AuditInterval, FullAuditInterval time.Duration
	SecurityGroups                   string // as in server.Config
	Args                             []string
	// Binary returns the server's binary. Default: server.Binary.
	Binary func() (string, error)
	// ManageBridges has kvnet make all bridges, on hosts that have nothing but Open vSwitch.
	// Only then are there tunnels.
	ManageBridges bool
	// Members is the size of a cluster on bare hosts, each server on a machine of its own. 0: one server in the lab's ServerNS.
	Members int
}

func (o Options) config(t testing.TB) server.Config {
	t.Helper()
	c := server.Config{AuditInterval: o.AuditInterval, FullAuditInterval: o.FullAuditInterval, SecurityGroups: o.SecurityGroups, Args: o.Args}
	if o.Binary != nil {
		var err error
		c.Binary, err = o.Binary()
		check(t, err)
	}
	return c
}

// withAudits are options with short intervals where none are given.
func (o Options) withAudits() Options {
	o.AuditInterval = cmp.Or(o.AuditInterval, 2*time.Second)
	o.FullAuditInterval = cmp.Or(o.FullAuditInterval, 5*time.Second)
	return o
}

// Rig is a running server with a relay in front of it.
type Rig struct {
	*server.Server
	Relay *relay.Relay
	t     testing.TB
}

// Start builds and starts a server with its data in dir, and a relay to it. When
// the test ends the server is stopped and its log is checked; if the test has
// failed the log is shown.
func Start(t testing.TB, ctx context.Context, dir string, o Options) *Rig {
	t.Helper()
	b := &testbed.Testbed{}
	newSite(t, b, b.StartRelayed(ctx, dir, o.withAudits().config(t)))
	return &Rig{b.Servers[0], b.Relay, t}
}

// RecomputeMetric counts what a full recompute found different from the
// incremental result. It has to be 0.
const RecomputeMetric = "kvnet_recompute_differences"

// checkRecompute checks a server that recomputes often enough to have done so.
func checkRecompute(t testing.TB, s *server.Server) {
	if !s.Running() || s.FullAuditInterval == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	value, ok, err := s.Metric(ctx, RecomputeMetric)
	if err != nil || !ok || value != 0 {
		t.Errorf("metric %s: %v, exists: %v, %v; want 0", RecomputeMetric, value, ok, err)
	}
}

// checkChecksums checks that no audit has had a mismatch without finding something to repair. So every lab tests that
// its Open vSwitch reports its rules as they were sent.
func checkChecksums(t testing.TB, s *server.Server) {
	if !s.Running() || s.AuditInterval == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	// In this order, because an audit counts its repairs first.
	mismatches, _, err := s.Metric(ctx, `kvnet_checksum_mismatches_total{reading="audit"}`)
	var repairs float64
	if mismatches > 0 {
		repairs, _, err = s.Metric(ctx, "kvnet_audit_repairs_total")
	}
	if err != nil || mismatches > repairs {
		t.Errorf("audits had %v checksum mismatches, but only %v repairs (%v)", mismatches, repairs, err)
	}
}

// Must writes by REST.
func (r *Rig) Must(ctx context.Context, method, path string, body any) {
	r.t.Helper()
	check(r.t, r.Write(ctx, method, path, body))
}

// Flat is the reference lab with a server.
type Flat struct {
	*lab.Flat
	*Rig
	*Site
}

// StartFlat builds the reference lab, starts a server, connects the switches and
// creates the nodes. It returns when all nodes are COMPLETE.
func StartFlat(t testing.TB, ctx context.Context, c lab.FlatConfig, o Options) *Flat {
	t.Helper()
	o = o.withAudits()
	if o.ManageBridges {
		if c.Combined == 0 {
			c.Gateways = max(1, c.Gateways)
		}
		b := StartBare(t, ctx, lab.BareConfig{Gateways: c.Gateways, Workers: c.Workers, Combined: c.Combined, ExternalVLAN: c.ExternalVLAN}, o)
		b.WriteNodes(ctx)
		return &Flat{b.Flat(), &Rig{b.Server, relay.New(b.OpenFlow), t}, b.Site} // no switch uses this relay
	}
	NeedRoot(t)
	b, err := testbed.NewFlat(ctx, c, o.config(t))
	site := newSite(t, b, err)
	check(t, b.Register(ctx, b.NodeBody()))
	return &Flat{b.Flat, &Rig{b.Servers[0], b.Relay, t}, site}
}

// In is the same lab for a subtest, whose faults are then its own.
func (f *Flat) In(t testing.TB) *Flat {
	t.Cleanup(func() { labdump.SaveIfFailed(t, f.Lab.Dir) })
	return &Flat{f.Flat, &Rig{f.Server, f.Relay, t}, &Site{f.Servers, f.bed, t}}
}

// WaitComplete waits until all nodes are COMPLETE.
func (f *Flat) WaitComplete(ctx context.Context) {
	f.Rig.t.Helper()
	check(f.Rig.t, testbed.WaitComplete(ctx, f.Server, f.Nodes()...))
}
