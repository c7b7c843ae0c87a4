// Command demokubevirt shows kvnet as the network of KubeVirt on one machine: a real
// kube-apiserver, hosts with real switches, and the manifests of deploy/examples, applied with
// kubectl as a user would. It plays KubeVirt itself: its VMs are namespaces. It checks everything
// that it shows and removes all of it in the end.
package main

import (
	"context"
	"net/netip"

	"kvnet/integration/cmd/internal/stage"
	"kvnet/integration/kubernetes"
	"kvnet/integration/probe"
	"kvnet/internal/test/testns"
)

func main() {
	testns.Enter()
	d := &demo{}
	d.Main(func(binary string) []func(context.Context) error {
		d.binary = binary
		return []func(context.Context) error{
			d.buildCluster,
			d.applyNetwork,
			d.startVM,
			d.reachVM,
			d.reachService,
			d.migrateVM,
			d.explainMistake,
		}
	}, d.close)
}

// demo is what has been built so far.
type demo struct {
	stage.Stage
	binary  string
	cluster *kubernetes.Cluster
	vm      *kubernetes.VM
	page    *probe.Service // that the VM serves
	// address and floatingIP are those that kvnet has chosen for the VM.
	address, floatingIP netip.Addr
}

func (d *demo) close() error {
	if d.page != nil {
		_ = d.page.Close()
	}
	if d.cluster == nil {
		return nil
	}
	return d.cluster.Close()
}
