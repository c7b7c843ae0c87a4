package harness

import (
	"context"
	"net/http"
	"testing"

	"kvnet/integration/internal/labdump"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// Bare is a lab of hosts that have nothing but Open vSwitch, with a server that makes their
// bridges.
type Bare struct {
	*lab.Bare
	*server.Server
	*Site
}

// StartBare builds the lab and starts its servers on the management network. The nodes are
// not written yet.
func StartBare(t testing.TB, ctx context.Context, c lab.BareConfig, o Options) *Bare {
	t.Helper()
	NeedRoot(t)
	b, err := testbed.NewBare(ctx, c, o.config(t), o.Members)
	site := newSite(t, b, err)
	return &Bare{b.Bare, b.Servers[0], site}
}

// In is the same lab for a subtest, whose faults are then its own.
func (b *Bare) In(t testing.TB) *Bare {
	t.Cleanup(func() { labdump.SaveIfFailed(t, b.Lab.Dir) })
	return &Bare{b.Bare, b.Server, &Site{b.Servers, b.bed, t}}
}

// Must writes by REST.
func (b *Bare) Must(ctx context.Context, method, path string, body any) {
	b.t.Helper()
	check(b.t, b.Write(ctx, method, path, body))
}

// WriteNodes writes all nodes of the lab and waits until they are COMPLETE.
func (b *Bare) WriteNodes(ctx context.Context) {
	b.t.Helper()
	b.Must(ctx, http.MethodPost, server.NodePath, b.NodeBody())
	b.WaitHealthy(ctx)
}
