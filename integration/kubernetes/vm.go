package kubernetes

import (
	"context"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/lab"
)

// VM is the VM of a VirtualMachine. Its methods run the sequences of the KubeVirt simulator in a few large steps.
type VM struct {
	// Mobile has the guest's namespace, and is nil while the VM is stopped. Use Migrate to move it.
	*lab.Mobile
	Name string

	simulated *kubevirt.VM
}

// VM returns the VM of a VirtualMachine in the namespace default. It isn't running yet.
func (k *Cluster) VM(ctx context.Context, name string) (*VM, error) {
	return k.VMIn(ctx, "default", name)
}

// VMIn is VM for any namespace.
func (k *Cluster) VMIn(ctx context.Context, namespace, name string) (*VM, error) {
	simulated, err := k.kubevirt.VM(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	return &VM{Name: name, simulated: simulated}, nil
}

// Start runs the VM on a worker, and returns the DHCP lease of its first Multus network.
func (v *VM) Start(ctx context.Context, worker string) (lease map[string]string, err error) {
	if err := v.simulated.Start(worker).Finish(ctx); err != nil {
		return nil, err
	}
	v.Mobile = &lab.Mobile{NS: v.simulated.NS(), Name: v.Name}
	return v.simulated.Boot(ctx)
}

// Stop ends the VM. The VirtualMachine stays.
func (v *VM) Stop(ctx context.Context) error {
	v.Mobile = nil
	return v.simulated.Stop().Finish(ctx)
}

// Migration is a live migration that has begun: the VM is plugged in on both workers, and runs on
// the first.
type Migration struct {
	vm   *kubevirt.VM
	rest *kubevirt.Sequence
}

// Migrate begins a live migration. The kernel of the new pod speaks with the VM's MAC at once.
func (v *VM) Migrate(ctx context.Context, worker string) (*Migration, error) {
	m := &Migration{v.simulated, v.simulated.Migrate(worker)}
	if err := m.rest.Through(ctx, kubevirt.MigrationStarted); err != nil {
		return nil, err
	}
	return m, m.Whisper()
}

// Whisper has the kernel of the new pod speak once more.
func (m *Migration) Whisper() error { return m.vm.Whisper() }

// Switch lets the VM run on the new worker, and KubeVirt say so.
func (m *Migration) Switch(ctx context.Context) error {
	return m.rest.Through(ctx, kubevirt.TargetReady)
}

// Complete ends a migration after Switch.
func (m *Migration) Complete(ctx context.Context) error { return m.rest.Finish(ctx) }

// Fail cancels a migration before Switch.
func (m *Migration) Fail(ctx context.Context) error { return m.vm.Cancel().Finish(ctx) }
