package harness

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/relay"
	"kvnet/integration/server"
)

// Timeout bounds the wait for something that must happen. It is generous for the sake of busy
// machines: a passing test never waits that long.
const Timeout = time.Minute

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

// NeedRoot fails a test that isn't run by root.
func NeedRoot(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("this test makes network namespaces and switches, which needs root: run it as root")
	}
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
	l, err := lab.New()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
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
	began := time.Now()
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > limit {
			t.Fatalf("%s: not within %s: %v", what, limit, err)
		}
		// Many checks start a process, so a long wait polls less often.
		time.Sleep(min(20*time.Millisecond+time.Since(began)/4, 250*time.Millisecond))
	}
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
}

// binary is the path of the server's binary.
func (o Options) binary() (string, error) {
	if o.Binary != nil {
		return o.Binary()
	}
	return server.Binary()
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
	binary, err := o.binary()
	if err != nil {
		t.Fatal(err)
	}
	o = o.withAudits()
	s, err := server.New(server.Config{
		Binary: binary, Dir: filepath.Join(dir, "server"), Name: "n1",
		AuditInterval: o.AuditInterval, FullAuditInterval: o.FullAuditInterval, SecurityGroups: o.SecurityGroups, Args: o.Args,
	})
	if err != nil {
		t.Fatal(err)
	}
	r := &Rig{Server: s, Relay: relay.New(s.OpenFlow), t: t}
	t.Cleanup(r.end)
	if err := s.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *Rig) end() {
	r.checkRecompute()
	if err := r.Stop(); err != nil {
		r.t.Error(err)
	}
	r.Relay.Close()
	if err := r.CheckLog(); err != nil {
		r.t.Error(err)
	}
	if r.t.Failed() {
		r.t.Logf("end of the server's log:\n%s", r.LogTail())
	}
}

// RecomputeMetric counts what a full recompute found different from the
// incremental result. It has to be 0.
const RecomputeMetric = "kvnet_recompute_differences"

func (r *Rig) checkRecompute() {
	if !r.Running() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	value, ok, err := r.Metric(ctx, RecomputeMetric)
	if err != nil || !ok || value != 0 {
		r.t.Errorf("metric %s: %v, exists: %v, %v; want 0", RecomputeMetric, value, ok, err)
	}
}

// Must writes by REST.
func (r *Rig) Must(ctx context.Context, method, path string, body any) {
	r.t.Helper()
	if err := r.Write(ctx, method, path, body); err != nil {
		r.t.Fatal(err)
	}
}

// Flat is the reference lab with a server.
type Flat struct {
	*lab.Flat
	*Rig
}

// StartFlat builds the reference lab, starts a server, connects the switches and
// creates the nodes. It returns when all nodes are COMPLETE.
func StartFlat(t testing.TB, ctx context.Context, c lab.FlatConfig, o Options) *Flat {
	t.Helper()
	if o.ManageBridges {
		return startFlatOnBareHosts(t, ctx, c, o)
	}
	NeedRoot(t)
	empty := Lab(t)
	rig := Start(t, ctx, empty.Dir, o)
	l, err := empty.BuildFlat(ctx, c, rig.Relay)
	if err != nil {
		t.Fatal(err)
	}
	f := &Flat{Flat: l, Rig: rig}
	f.Must(ctx, http.MethodPost, server.NodePath, l.NodeBody())
	f.WaitComplete(ctx)
	return f
}

// In is the same lab for a subtest, whose faults are then its own.
func (f *Flat) In(t testing.TB) *Flat {
	rig := *f.Rig
	rig.t = t
	return &Flat{Flat: f.Flat, Rig: &rig}
}

// WaitComplete waits until all nodes are COMPLETE.
func (f *Flat) WaitComplete(ctx context.Context) {
	f.t.Helper()
	for _, node := range slices.Concat(f.Gateways, f.Workers) {
		Eventually(f.t, Timeout, node+" COMPLETE", func() error {
			state, err := f.NodeState(ctx, node)
			if err == nil && state != "COMPLETE" {
				err = fmt.Errorf("it is %s", state)
			}
			return err
		})
	}
}
