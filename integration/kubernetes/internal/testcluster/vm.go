package testcluster

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
)

// VM is a running VirtualMachine. It stops when the test that started it ends.
type VM struct {
	// Simulated runs sequences step by step.
	Simulated *kubevirt.VM
	// MAC is that of the first interface.
	Namespace, Name, MAC string
	// IP and Lease are set by WaitLease. Lease has the options under udhcpc's names.
	IP    netip.Addr
	Lease map[string]string
	// NS is the network namespace that acts as the guest, with the interface eth0. It is nil for a QEMU guest.
	NS *netns.NS

	qemu *qemuGuest
}

// Manifest returns a VirtualMachine in a network. metadata is the YAML of its template's metadata,
// such as {labels: {app: web}}.
func Manifest(name, network, metadata string) string {
	return fmt.Sprintf(`
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: %s}
spec:
  runStrategy: Always
  template:
    metadata: %s
    spec:
      domain: {devices: {interfaces: [{name: net, bridge: {}}]}}
      networks: [{name: net, multus: {networkName: %s}}]
`, name, metadata, network)
}

// StartVM runs an existing VirtualMachine on a node, with a network namespace as its guest, and
// waits for its lease.
func (c *Cluster) StartVM(t testing.TB, namespace, name, node string) *VM {
	t.Helper()
	v := c.BootVM(t, namespace, name, node)
	v.WaitLease(t)
	return v
}

// BootVM is StartVM without DHCP.
func (c *Cluster) BootVM(t testing.TB, namespace, name, node string) *VM {
	t.Helper()
	return c.startVM(t, namespace, name, node, false)
}

// StartGuest runs an existing VirtualMachine on a node in QEMU, and waits for its lease. The guest
// serves its MAC over HTTP and echoes on TCP port 7.
func (c *Cluster) StartGuest(t testing.TB, namespace, name, node string) *VM {
	t.Helper()
	v := c.startVM(t, namespace, name, node, true)
	Eventually(t, "the guest boots", v.qemu.process.Booted)
	v.WaitLease(t)
	return v
}

func (c *Cluster) startVM(t testing.TB, namespace, name, node string, inQEMU bool) *VM {
	t.Helper()
	n := &nodes{c: c, t: t, sandboxes: map[*kubevirt.Pod]string{}}
	simulator := &kubevirt.Simulator{API: c.api, Nodes: n, Kubelets: true}
	if c.emulated() {
		simulator.Nodes = &cabledNodes{nodes: n, cables: map[string]int{}}
	}
	simulated, err := simulator.VM(t.Context(), namespace, name)
	if err != nil {
		t.Fatal(err)
	}
	v := &VM{Simulated: simulated, Namespace: namespace, Name: name}
	if inQEMU {
		v.qemu = &qemuGuest{nodes: n}
		simulated.Guest = v.qemu
	}
	t.Cleanup(func() {
		defer n.close()
		v.Stop(t)
	})
	Finish(t, simulated.Start(node))
	v.MAC, v.NS = simulated.NICs()[0].MAC, simulated.NS()
	return v
}

// Finish runs the rest of a sequence. It does not use the test's context, because cleanups call it too.
func Finish(t testing.TB, s *kubevirt.Sequence) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	if err := s.Finish(ctx); err != nil {
		t.Fatal(err)
	}
}

// SetReady sets the instance's Ready condition.
func (v *VM) SetReady(t testing.TB, ready bool) {
	t.Helper()
	if err := v.Simulated.SetReady(t.Context(), ready); err != nil {
		t.Fatal(err)
	}
}

// WaitLease waits until the guest has a DHCP lease.
func (v *VM) WaitLease(t testing.TB) {
	t.Helper()
	Eventually(t, "lease of "+v.Name, func() (err error) {
		if v.NS != nil {
			v.Lease, err = v.Simulated.Boot(t.Context())
			return err
		}
		out, err := v.Exec("cat /tmp/lease")
		v.Lease = map[string]string{}
		for line := range strings.Lines(out) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			v.Lease[name] = value
		}
		return err
	})
	var err error
	if v.IP, err = netip.ParseAddr(v.Lease["ip"]); err != nil {
		t.Fatalf("lease of %s: %v", v.Name, err)
	}
}

// Exec runs one line in the shell of a QEMU guest.
func (v *VM) Exec(command string) (string, error) { return v.qemu.process.Exec(command) }

// Migrate moves the VM to another node while it runs.
func (v *VM) Migrate(t testing.TB, node string) {
	t.Helper()
	Finish(t, v.Simulated.Migrate(node))
}

// Stop removes the VM's pods and instance. The VirtualMachine stays.
func (v *VM) Stop(t testing.TB) {
	t.Helper()
	Finish(t, v.Simulated.Stop())
}
