package kubernetes

import (
	"context"
	"net/netip"
	"testing"

	"kvnet/integration/kubernetes/internal/kubevirt"
)

// vm returns the VM of an existing VirtualMachine. It has no guest, because a world has no switches.
func (w *world) vm(namespace, name string) *kubevirt.VM {
	w.t.Helper()
	simulator, err := w.api.simulator(w.ctx, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	v, err := simulator.VM(w.ctx, namespace, name)
	if err != nil {
		w.t.Fatal(err)
	}
	return v
}

func (w *world) run(s *kubevirt.Sequence) {
	w.t.Helper()
	finish(w.ctx, w.t, s)
}

func (w *world) through(s *kubevirt.Sequence, last kubevirt.Step) {
	w.t.Helper()
	through(w.ctx, w.t, s, last)
}

// vm returns the VM of an existing VirtualMachine.
func (k *Cluster) vm(ctx context.Context, t testing.TB, namespace, name string) *kubevirt.VM {
	t.Helper()
	v, err := k.kubevirt.VM(ctx, namespace, name)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func finish(ctx context.Context, t testing.TB, s *kubevirt.Sequence) {
	t.Helper()
	if err := s.Finish(ctx); err != nil {
		t.Fatal(err)
	}
}

func through(ctx context.Context, t testing.TB, s *kubevirt.Sequence, last kubevirt.Step) {
	t.Helper()
	if err := s.Through(ctx, last); err != nil {
		t.Fatal(err)
	}
}

// boot starts a VM and configures its interfaces. It returns its address in its first Multus network.
func boot(ctx context.Context, t testing.TB, v *kubevirt.VM, node string) netip.Addr {
	t.Helper()
	finish(ctx, t, v.Start(node))
	lease, err := v.Boot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return netip.MustParseAddr(lease["ip"])
}
