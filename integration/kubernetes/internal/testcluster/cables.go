package testcluster

import (
	"context"
	"errors"
	"fmt"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
)

// cabledNodes plugs the pods of emulated nodes. The simulator gets a namespace on this machine for each pod, and a spare
// NIC of the node extends the pod's interface to there. So guests cost no emulation, and migrate as on other nodes.
//
//	br-int ── pod's interface ── bridge ── cableN ══ bridge on the hub ── the simulator's interface
type cabledNodes struct {
	*nodes
	cables map[string]int // by the name of the veth on the hub
}

func (n *cabledNodes) Sandbox(ctx context.Context, p *kubevirt.Pod) (*netns.NS, error) {
	name, err := n.c.sandbox(p.Namespace, p.Name, p.Node, p.UID)
	if err != nil {
		return nil, err
	}
	n.sandboxes[p] = name
	return n.AddNamespace(ctx, p.Name)
}

func (n *cabledNodes) Add(ctx context.Context, p *kubevirt.Pod, a kubevirt.Attachment) error {
	if err := n.nodes.Add(ctx, p, a); err != nil {
		return err
	}
	out, err := n.c.Node(p.Node).Try(fmt.Sprintf(`ns=%s iface=%s
		cd /sys/class/net; set -- cable*; cable=$1 id=${iface#pod}
		[[ $(ip -n $ns -o link show $iface) =~ mtu\ ([0-9]+).*link/ether\ ([0-9a-f:]+) ]]
		echo $cable ${BASH_REMATCH[@]:1}
		ip link set $cable netns $ns
		ip -n $ns -batch - <<<"link add k6t-$id type bridge mcast_snooping 0
			link set $iface down
			link set $iface name $id-nic
			link set $id-nic address 02:00:00:00:00:01 master k6t-$id up
			link set $id-nic type bridge_slave learning off
			link set $cable master k6t-$id up
			link set k6t-$id up"`, n.sandboxes[p], a.Interface))
	if err != nil {
		return err
	}
	var cable, mtu int
	var mac string
	if _, err := fmt.Sscanf(out, "cable%d %d %s", &cable, &mtu, &mac); err != nil {
		return fmt.Errorf("read %q: %w", out, err)
	}
	n.cables[p.HostVeth(a)] = cable
	return n.c.External.Batch(ctx, fmt.Sprintf("link add %s master cable%d-%d up type veth peer name %s address %s mtu %d netns %s\n",
		p.HostVeth(a), n.c.NodeIP(p.Node).As4()[3], cable, a.Interface, mac, mtu, p.NS.Name))
}

func (n *cabledNodes) Del(ctx context.Context, p *kubevirt.Pod, a kubevirt.Attachment) (err error) {
	if cable, plugged := n.cables[p.HostVeth(a)]; plugged {
		delete(n.cables, p.HostVeth(a))
		// After a reboot the pod is gone.
		_, err = n.c.Node(p.Node).Try(fmt.Sprintf("[ ! -e /run/netns/%s ] || ip -n %[1]s link set cable%d netns 1", n.sandboxes[p], cable))
		err = errors.Join(err, n.c.External.IP(ctx, "link", "delete", p.HostVeth(a)))
	}
	return errors.Join(err, n.nodes.Del(ctx, p, a))
}
