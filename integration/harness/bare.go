package harness

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/relay"
	"kvnet/integration/server"
)

// Bare is a lab of hosts that have nothing but Open vSwitch, with a server that makes their
// bridges.
type Bare struct {
	*lab.Bare
	*server.Server
	t testing.TB
}

// StartBare builds the lab and starts a server on its management network. The nodes are
// not written yet.
func StartBare(t testing.TB, ctx context.Context, c lab.BareConfig, o Options) *Bare {
	t.Helper()
	NeedRoot(t)
	l, err := lab.NewBare(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	binary, err := o.binary()
	if err != nil {
		t.Fatal(err)
	}
	args := o.Args
	if !ovs.InKernel() {
		args = append([]string{"--datapath-type=netdev"}, args...)
	}
	s, err := server.New(server.Config{
		Binary: binary, Dir: filepath.Join(l.Dir, "server"), Name: "n1", ManageBridges: true, SecurityGroups: o.SecurityGroups, Args: args,
		AuditInterval: o.AuditInterval, FullAuditInterval: o.FullAuditInterval, NS: l.ServerNS, Host: "127.0.0.1",
	})
	if err != nil {
		t.Fatal(err)
	}
	s.OpenFlow = "0.0.0.0:6653" // as shipped
	b := &Bare{l, s, t}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
		if err := s.CheckLog(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("end of the server's log:\n%s", s.LogTail())
		}
	})
	if err := s.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return b
}

// Must writes by REST.
func (b *Bare) Must(ctx context.Context, method, path string, body any) {
	b.t.Helper()
	if err := b.Write(ctx, method, path, body); err != nil {
		b.t.Fatal(err)
	}
}

// WriteNodes writes all nodes of the lab and waits until they are COMPLETE.
func (b *Bare) WriteNodes(ctx context.Context) {
	b.t.Helper()
	b.Must(ctx, http.MethodPost, server.NodePath, b.NodeBody())
	for _, node := range slices.Concat(b.Gateways, b.Workers) {
		b.WaitNode(ctx, node, "COMPLETE", "")
	}
}

// WaitNode waits until a node has a state and the reason for it.
func (b *Bare) WaitNode(ctx context.Context, node, state, reason string) {
	b.t.Helper()
	Eventually(b.t, ovs.Patience(Timeout), node+" "+state, func() error {
		n, err := b.ReadNode(ctx, node)
		if err == nil && (n.State != state || n.Reason != reason) {
			err = fmt.Errorf("it is %s: %q", n.State, n.Reason)
		}
		return err
	})
}

// startFlatOnBareHosts is StartFlat where kvnet makes the bridges. No relay stands between
// it and them.
func startFlatOnBareHosts(t testing.TB, ctx context.Context, c lab.FlatConfig, o Options) *Flat {
	t.Helper()
	b := StartBare(t, ctx, lab.BareConfig{Gateways: max(1, c.Gateways), Workers: c.Workers, ExternalVLAN: c.ExternalVLAN}, o.withAudits())
	b.WriteNodes(ctx)
	f := &Flat{Flat: b.Flat(), Rig: &Rig{Server: b.Server, Relay: relay.New(b.OpenFlow), t: t}}
	t.Cleanup(f.checkRecompute)
	return f
}
