package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"kvnet/integration/cluster"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// Addresses of deploy/examples: the upstream router, the VM web-1 outside and inside.
var (
	PeerIP     = netip.MustParseAddr("203.0.113.1")
	FloatingIP = netip.MustParseAddr("203.0.113.11")
	WebIP      = netip.MustParseAddr("10.10.0.11")
)

// Cluster is a Kubernetes cluster in miniature. The kube-apiserver, the hosts' switches and kvnet
// are real, and so is its CNI plugin. Kubelets, KubeVirt, Multus and ovs-cni are simulated.
type Cluster struct {
	*lab.Bare
	*API
	Servers []*cluster.Member

	kubevirt *kubevirt.Simulator
}

// Config says how a Cluster is made.
type Config struct {
	// Folder is that of this package.
	Folder string
	// Binary is the kvnet to run, on so many Servers.
	Binary  string
	Servers int
	Lab     lab.BareConfig
	// Teams installs the kinds of kvnet.io.
	Teams bool
}

// trustAllNamespaces lets a test define ONOS-style networks in any namespace.
const trustAllNamespaces = "--legacy-namespaces=*"

// outside is the network of deploy/examples that the gateways lead to.
const outside = "outside"

// StartCluster makes a cluster. Kvnet finds the hosts as its nodes.
func StartCluster(ctx context.Context, c Config) (k *Cluster, err error) {
	k = &Cluster{}
	if k.Bare, err = lab.NewBare(ctx, c.Lab); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, k.Close())
		}
	}()
	if err = k.Host(lab.External).IP(ctx, "addr", "add", PeerIP.String()+"/24", "dev", "eth0"); err != nil {
		return k, err
	}
	k.API, err = StartAPI(ctx, c.Folder, filepath.Join(k.Dir, "kubernetes"), k.ServerNS, lab.ServerIP)
	if k.API != nil {
		k.OnClose(k.API.Close)
	}
	if err != nil {
		return k, err
	}
	if _, err = k.Feed(ctx, k.nodes(), `
		kubectl apply --server-side --force-conflicts -k ../../deploy/crds
		kubectl apply -f -`); err != nil {
		return k, err
	}
	if k.kubevirt, err = k.simulator(ctx, labNodes{k.Lab, c.Binary}); err != nil {
		return k, err
	}
	account := filepath.Join(k.Dir, "kubeconfig")
	if err = k.Account(ctx, account); err != nil {
		return k, err
	}
	if c.Teams {
		if err = k.InstallTeamKinds(ctx); err != nil {
			return k, err
		}
	}
	k.Servers, err = cluster.OnBareHosts(ctx, k.Bare, server.Config{Binary: c.Binary, SecurityGroups: server.Default, Args: []string{"--kubeconfig", account, trustAllNamespaces}}, c.Servers)
	return k, err
}

// Close ends the cluster and removes all of it.
func (k *Cluster) Close() error { return k.Bare.Close() }

// nodes are the hosts as Kubernetes has them, with the annotations of docs/tasks/kubernetes.md.
func (k *Cluster) nodes() string {
	var all []string
	for _, n := range k.NodeBody().Nodes {
		annotations := map[string]string{"sonaproject.github.io/data-ip": n.DataIP}
		var labels map[string]string
		if slices.Contains(k.Gateways, n.Hostname) {
			labels = map[string]string{"node-role.kubernetes.io/control-plane": ""}
			annotations["sonaproject.github.io/gateway-config"] = fmt.Sprintf(`{"gatewayBridgeName":%q}`, outside)
			annotations["sonaproject.github.io/physnet-config"] = fmt.Sprintf(`[{"network":%q,"interface":%q}]`, outside, lab.IntfExternal)
		}
		b, err := json.Marshal(map[string]any{
			"apiVersion": "v1", "kind": "Node",
			"metadata": map[string]any{"name": n.Hostname, "labels": labels, "annotations": annotations},
			"status": map[string]any{"addresses": []any{map[string]any{"type": "InternalIP", "address": n.ManagementIP}},
				"conditions": []any{map[string]any{"type": "Ready", "status": "True"}}},
		})
		if err != nil {
			panic(err) // of nothing but texts
		}
		all = append(all, string(b))
	}
	return strings.Join(all, "\n---\n")
}

// Leader returns the server that leads.
func (k *Cluster) Leader(ctx context.Context) (*cluster.Member, error) {
	var serving []*cluster.Member
	for _, m := range k.Servers {
		if m.Serving() {
			serving = append(serving, m)
		}
	}
	return new(cluster.Cluster).LeaderAmong(ctx, serving)
}
