package testcluster

import (
	"encoding/json"
	"fmt"
	"testing"
)

// attachment is a secondary interface of a pod.
type attachment struct {
	pod   *Pod
	iface string
	mac   string // empty: the plugin chooses
	// config is spec.config of the NetworkAttachmentDefinition.
	config string
}

// plugin is what the harness reads of a CNI configuration.
type plugin struct {
	Type, Bridge string
	MTU, VLAN    int
}

func (a attachment) plugin(t testing.TB) (p plugin) {
	t.Helper()
	if err := json.Unmarshal([]byte(a.config), &p); err != nil {
		t.Fatalf("decode the CNI configuration %q: %v", a.config, err)
	}
	return p
}

// cni calls the node's plugin as Multus 4.3 does. Multus passes only spec.config on standard
// input, and every key of CNI_ARGS twice.
func (c *Cluster) cni(command, name string, a attachment) error {
	p := a.pod
	sandbox := fmt.Sprintf("%x", p.UID)[:64]
	pod := fmt.Sprintf("K8S_POD_NAMESPACE=%s;K8S_POD_NAME=%s;K8S_POD_INFRA_CONTAINER_ID=%s;K8S_POD_UID=%s", p.Namespace, p.Name, sandbox, p.UID)
	args := "IgnoreUnknown=true;" + pod + ";IgnoreUnknown=1;" + pod
	if a.mac != "" {
		args += ";MAC=" + a.mac
	}
	_, err := c.Node(p.Node).Feed(a.config, fmt.Sprintf(
		"CNI_COMMAND=%s CNI_CONTAINERID=%s CNI_NETNS=/var/run/netns/%s CNI_IFNAME=%s CNI_PATH=/opt/cni/bin:/opt/cni/bin CNI_ARGS='%s' /opt/cni/bin/%s",
		command, sandbox, p.netns, a.iface, args, name))
	return err
}

// hostVeth is the node's end of an attachment of type ovs.
func (a attachment) hostVeth() string { return "veth" + a.pod.UID[:8] }

// attach gives a pod an interface. For type ovs it makes the port that ovs-cni 0.39 makes.
func (c *Cluster) attach(t testing.TB, a attachment) {
	t.Helper()
	p := a.plugin(t)
	if p.Type != "ovs" {
		// The kubelet also retries.
		Eventually(t, "CNI ADD", func() error { return c.cni("ADD", p.Type, a) })
		return
	}
	node := c.Node(a.pod.Node)
	node.Until(t, "ovs-vsctl br-exists "+p.Bridge)
	node.Run(t, fmt.Sprintf(`veth=%s iface=%s ns=%s uid=%s bridge=%s mtu=%d tag=%d
		ip link add $veth mtu $mtu up type veth peer name $iface mtu $mtu netns $ns
		ip -n $ns link set $iface up
		nsenter --net=/run/netns/$ns ethtool -K $iface tx off # the userspace datapath fills in no checksums
		ovs-vsctl add-port $bridge $veth tag=$tag vlan_mode=access external_ids:contPodUid=$uid external_ids:contIface=$iface \
			external_ids:contNetns=/var/run/netns/$ns external_ids:owner=ovs-cni.network.kubevirt.io`,
		a.hostVeth(), a.iface, a.pod.netns, a.pod.UID, p.Bridge, p.MTU, p.VLAN))
}

func (c *Cluster) detach(t testing.TB, a attachment) {
	t.Helper()
	if p := a.plugin(t); p.Type == "ovs" {
		c.Node(a.pod.Node).Run(t, "ovs-vsctl --if-exists del-port "+a.hostVeth())
	} else if err := c.cni("DEL", p.Type, a); err != nil {
		t.Error(err)
	}
}
