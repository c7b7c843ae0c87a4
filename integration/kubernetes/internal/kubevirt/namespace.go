package kubevirt

import (
	"context"
	"fmt"

	"kvnet/integration/internal/nic"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// namespaceGuest is a network namespace that acts as a guest. Its taps are veth pairs.
type namespaceGuest struct {
	ns      *netns.NS
	devices map[string]*device // by the name in the VM's spec
	links   int
}

type device struct {
	*nic.NIC
	pod  *Pod
	link string // leads to pod
}

func (g *namespaceGuest) Run(ctx context.Context, p *Pod, nics []NIC) (err error) {
	for name, d := range g.devices {
		if indexOf(nics, name) < 0 {
			delete(g.devices, name)
			if err := d.Remove(ctx); err != nil {
				return err
			}
		}
	}
	for _, n := range nics {
		d := g.devices[n.Name]
		if d == nil {
			d = &device{}
			if d.NIC, err = nic.Add(ctx, g.ns, n.Device, n.MAC); err != nil {
				return err
			}
			g.devices[n.Name] = d
		}
		if !p.attachment(n.Name).secondary() {
			continue
		}
		if d.pod != p {
			if err := g.connect(ctx, d, p, n); err != nil {
				return err
			}
		}
		if err := g.ns.IP(ctx, "link", "set", d.link, n.linkState()); err != nil {
			return err
		}
	}
	return nil
}

// connect moves a device to a new tap in a pod. As QEMU does, it announces the MAC only after a migration.
func (g *namespaceGuest) connect(ctx context.Context, d *device, p *Pod, n NIC) error {
	g.links++
	migrates := d.pod != nil
	d.pod, d.link = p, fmt.Sprint("link", g.links)
	tap, mtu, bridge := p.Tap(n.Name)
	if err := p.NS.Batch(ctx, fmt.Sprintf(`link add %[1]s mtu %[2]d type veth peer name %[4]s mtu %[2]d netns %[5]s
		link set %[1]s addrgenmode none
		link set %[1]s master %[3]s up
`, tap, mtu, bridge, d.link, g.ns.Name)); err != nil {
		return err
	}
	if err := g.ns.Batch(ctx, fmt.Sprintf("link set %[1]s addrgenmode none\nlink set %[1]s %[2]s\n", d.link, n.linkState())); err != nil {
		return err
	}
	if err := ovs.SetGuestOffloads(g.ns, d.link); err != nil {
		return err
	}
	if err := d.Use(ctx, d.link); err != nil || n.Down || !migrates {
		return err
	}
	return nic.Announce(g.ns, d.link, n.MAC)
}

func (g *namespaceGuest) Stop(ctx context.Context) error { return g.Run(ctx, nil, nil) }
