package testcluster

import (
	"context"
	"fmt"
	"testing"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
)

// nodes plugs the pods of one VM, which real kubelets run.
type nodes struct {
	c         *Cluster
	t         testing.TB               // that started the VM
	sandboxes map[*kubevirt.Pod]string // the names of the pods' network namespaces on their nodes
	cleanups  []func() error
}

func (n *nodes) close() {
	for _, cleanup := range n.cleanups {
		if err := cleanup(); err != nil {
			n.t.Error(err)
		}
	}
}

func (n *nodes) Sandbox(_ context.Context, p *kubevirt.Pod) (*netns.NS, error) {
	name, err := n.c.sandbox(p.Namespace, p.Name, p.Node, p.UID)
	if err != nil {
		return nil, err
	}
	n.sandboxes[p] = name
	ns, remove, err := addLink(n.c.namespacePath(n.t, p.Node, name))
	if err == nil {
		n.cleanups = append(n.cleanups, remove)
	}
	return ns, err
}

func (n *nodes) AddNamespace(ctx context.Context, _ string) (*netns.NS, error) {
	ns, err := netns.Create(ctx, namespaceName())
	if err == nil {
		n.cleanups = append(n.cleanups, ns.Delete)
	}
	return ns, err
}

// Add makes the port that ovs-cni 0.39 makes for the type ovs, and calls the node's plugin for any other.
func (n *nodes) Add(_ context.Context, p *kubevirt.Pod, a kubevirt.Attachment) error {
	if a.Plugin.Type != "ovs" {
		return n.cni("ADD", p, a)
	}
	_, err := n.c.Node(p.Node).Try(fmt.Sprintf(`veth=%s iface=%s ns=%s uid=%s bridge=%s mtu=%d tag=%d mac=%s
		ovs-vsctl br-exists $bridge
		ip link add $veth mtu $mtu up type veth peer name $iface mtu $mtu ${mac:+address $mac} netns $ns
		ip -n $ns link set $iface up
		nsenter --net=/run/netns/$ns ethtool -K $iface tx off # the userspace datapath fills in no checksums
		ovs-vsctl add-port $bridge $veth tag=$tag vlan_mode=access external_ids:contPodUid=$uid external_ids:contIface=$iface \
			external_ids:contNetns=/var/run/netns/$ns external_ids:owner=ovs-cni.network.kubevirt.io`,
		p.HostVeth(a), a.Interface, n.sandboxes[p], p.UID, a.Plugin.Bridge, a.Plugin.MTU, a.Plugin.VLAN, a.RequestedMAC))
	return err
}

func (n *nodes) Del(_ context.Context, p *kubevirt.Pod, a kubevirt.Attachment) error {
	if a.Plugin.Type != "ovs" {
		return n.cni("DEL", p, a)
	}
	_, err := n.c.Node(p.Node).Try("ovs-vsctl --if-exists del-port " + p.HostVeth(a))
	return err
}

// cni calls the node's plugin as Multus does, which passes only spec.config on standard input.
func (n *nodes) cni(command string, p *kubevirt.Pod, a kubevirt.Attachment) error {
	sandbox := fmt.Sprintf("%x", p.UID)[:64]
	_, err := n.c.Node(p.Node).Feed(a.Config, fmt.Sprintf(
		"CNI_COMMAND=%s CNI_CONTAINERID=%s CNI_NETNS=/var/run/netns/%s CNI_IFNAME=%s CNI_PATH=/opt/cni/bin:/opt/cni/bin CNI_ARGS='%s' /opt/cni/bin/%s",
		command, sandbox, n.sandboxes[p], a.Interface, p.CNIArgs(sandbox, a), a.Plugin.Type))
	return err
}

// OpenGate uses a strategic merge patch, as KubeVirt does, which keeps the kubelet's conditions.
func (n *nodes) OpenGate(_ context.Context, p *kubevirt.Pod) error {
	_, err := n.c.Try(fmt.Sprintf(`kubectl -n %s patch pod %s --subresource status -p '{"status": {"conditions": [{"type": %q, "status": "True"}]}}'`,
		p.Namespace, p.Name, kubevirt.ReadinessGate))
	return err
}

// Exit ends the container, if it still runs. It then exits with 0, so its pod succeeds.
func (n *nodes) Exit(_ context.Context, p *kubevirt.Pod) error {
	_, err := n.c.Node(p.Node).Try(fmt.Sprintf(`
		for id in $(ctr -n k8s.io containers list -q 'labels."io.kubernetes.pod.uid"==%s,labels."io.kubernetes.container.name"==compute'); do
			ctr -n k8s.io task kill $id || true
		done`, p.UID))
	return err
}
