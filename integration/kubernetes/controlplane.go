package kubernetes

import (
	"context"
	"fmt"
	"path/filepath"

	"kvnet/integration/cluster"
)

// ControlPlane is an API server whose Nodes are the machines of a cluster's servers.
type ControlPlane struct{ *API }

// StartControlPlane starts an API server that the cluster's later servers watch, and that ends with its lab.
// folder is that of this package.
func StartControlPlane(ctx context.Context, folder string, c *cluster.Cluster) (*ControlPlane, error) {
	ns, address, err := c.AddMachine(ctx, "apiserver")
	if err != nil {
		return nil, err
	}
	api, err := StartAPI(ctx, folder, filepath.Join(c.Dir, "kubernetes"), ns, address)
	if api != nil {
		c.OnClose(api.Close)
	}
	if err != nil {
		return nil, err
	}
	kubeconfig := filepath.Join(c.Dir, "kubeconfig")
	c.Args = append(c.Args, "--kubeconfig", kubeconfig)
	return &ControlPlane{api}, api.Account(ctx, kubeconfig)
}

// AddNodes creates Nodes that run no VMs.
func (p *ControlPlane) AddNodes(ctx context.Context, names ...string) error {
	const node = `---
apiVersion: v1
kind: Node
metadata: {name: %s, labels: {node-role.kubernetes.io/control-plane: ""}}
spec: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}
`
	var manifests []byte
	for _, name := range names {
		manifests = fmt.Appendf(manifests, node, name)
	}
	_, err := p.Feed(ctx, string(manifests), "kubectl create -f -")
	return err
}

// DeleteNode deletes a Node.
func (p *ControlPlane) DeleteNode(ctx context.Context, name string) error {
	_, err := p.Sh(ctx, "kubectl delete node "+name)
	return err
}
