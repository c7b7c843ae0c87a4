package lab

import (
	"context"
	"fmt"

	"kvnet/integration/internal/nic"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// Mobile is a VM that moves between workers and keeps its connections, as in a live
// migration. Its eth0 is a bridge of the kernel, and of its interfaces to the workers one is
// a port of that.
type Mobile struct {
	*netns.NS
	Name string

	mac   string
	plugs map[*Node]string // the interfaces, by worker
	eth0  *nic.NIC
}

// AddMobile makes a VM that is plugged in nowhere.
func (l *Lab) AddMobile(ctx context.Context, c HostConfig) (*Mobile, error) {
	ns, err := l.AddNamespace(ctx, c.Name)
	if err != nil {
		return nil, err
	}
	eth0, err := nic.Add(ctx, ns, "eth0", c.MAC)
	if err != nil {
		return nil, fmt.Errorf("configure %s: %w", c.Name, err)
	}
	if err := configure(ctx, ns, "eth0", c.addressing()...); err != nil {
		return nil, err
	}
	return &Mobile{NS: ns, Name: c.Name, mac: c.MAC, plugs: map[*Node]string{}, eth0: eth0}, nil
}

// Plug plugs the VM into a bridge of a worker, as a CNI plugin does before the VM moves
// there, and returns the name of the bridge's port.
func (m *Mobile) Plug(ctx context.Context, n *Node, bridge string) (port string, err error) {
	return m.plug(ctx, n, bridge, ovs.Port{AttachedMAC: m.mac, InterfaceID: "default/" + m.Name + "/eth0"})
}

// PlugUnbound is Plug for an interface that names no VM.
func (m *Mobile) PlugUnbound(ctx context.Context, n *Node, bridge string) (port string, err error) {
	return m.plug(ctx, n, bridge, ovs.Port{})
}

// PlugPod is Plug as ovs-cni does it: it names the pod and the interface there.
func (m *Mobile) PlugPod(ctx context.Context, n *Node, bridge, uid, intf string) error {
	_, err := m.plug(ctx, n, bridge, ovs.Port{PodUID: uid, PodInterface: intf})
	return err
}

func (m *Mobile) plug(ctx context.Context, n *Node, bridge string, p ovs.Port) (port string, err error) {
	port, intf := "tap-"+m.Name, "to-"+n.Name
	if err := Veth(ctx, n.NS, port, m.NS, intf); err != nil {
		return "", fmt.Errorf("plug %s into %s of %s: %w", m.Name, bridge, n.Name, err)
	}
	if err := ovs.SetGuestOffloads(m.NS, intf); err != nil {
		return "", err
	}
	m.plugs[n] = intf
	p.Name = port
	return port, n.AddPort(ctx, bridge, p)
}

// Unplug takes away what Plug has made.
func (m *Mobile) Unplug(ctx context.Context, n *Node) error {
	if err := n.RemovePort(ctx, "tap-"+m.Name); err != nil {
		return err
	}
	intf := m.plugs[n]
	delete(m.plugs, n)
	return m.eth0.RemoveLink(ctx, intf)
}

// Run lets the VM go on on a worker where it is plugged in. The hypervisor there sends RARP.
func (m *Mobile) Run(ctx context.Context, n *Node) error {
	if err := m.eth0.Use(ctx, m.plugs[n]); err != nil {
		return fmt.Errorf("move %s to %s: %w", m.Name, n.Name, err)
	}
	return nic.Announce(m.NS, m.plugs[n], m.mac)
}

// Whisper sends what the kernel of a pod sends with the VM's MAC as soon as it has the
// interface: whether a neighbour has its address already.
func (m *Mobile) Whisper(n *Node) error { return nic.Solicit(m.NS, m.plugs[n], m.mac) }
