// Package kubevirt simulates KubeVirt and Multus for tests and demos. It makes the API writes that KubeVirt 1.7.4 and
// Multus 4.2.4 made in the recordings of testdata, in their order, and a test can stop after each. It writes no
// VirtualMachineInstanceMigration and no status of a VirtualMachine.
package kubevirt

import (
	"context"
	"fmt"

	"kvnet/integration/netns"
)

// Simulator runs the VMs of one cluster.
type Simulator struct {
	API API
	// Nodes is nil if the cluster has no switches. Then VMs exist only in the API.
	Nodes Nodes
	// Kubelets says that kubelets write the status of pods.
	Kubelets bool
}

// Nodes makes and plugs pods.
type Nodes interface {
	// Sandbox returns the network namespace of a scheduled pod.
	Sandbox(ctx context.Context, p *Pod) (*netns.NS, error)
	// Add and Del make one call of the attachment's CNI plugin.
	Add(ctx context.Context, p *Pod, a Attachment) error
	Del(ctx context.Context, p *Pod, a Attachment) error
	// OpenGate sets the pod's condition ReadinessGate. It is called only with Kubelets.
	OpenGate(ctx context.Context, p *Pod) error
	// Exit ends the pod's process.
	Exit(ctx context.Context, p *Pod) error
	// AddNamespace makes a network namespace for a guest. It lasts as long as the Nodes.
	AddNamespace(ctx context.Context, name string) (*netns.NS, error)
}

// VM returns the VM of an existing VirtualMachine. It is not running yet.
func (s *Simulator) VM(ctx context.Context, namespace, name string) (*VM, error) {
	v := &VM{Namespace: namespace, Name: name, sim: s}
	if _, err := s.API.Get(ctx, v.ref(Machines)); err != nil {
		return nil, fmt.Errorf("read VM %s/%s: %w", namespace, name, err)
	}
	return v, nil
}
