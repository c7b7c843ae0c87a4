package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// labNodes plugs pods into the nodes of a lab. A pod is only a network namespace.
type labNodes struct {
	*lab.Lab
	plugin string // kvnet's
}

// Sandbox gives the pod an eth0, as every pod has, because clusterIngress forwards from there. It leads nowhere.
func (l labNodes) Sandbox(ctx context.Context, p *kubevirt.Pod) (*netns.NS, error) {
	ns, err := l.AddNamespace(ctx, "pod-"+p.UID[:8])
	if err != nil {
		return nil, err
	}
	return ns, ns.IP(ctx, "link", "add", "eth0", "type", "bridge")
}

func (labNodes) OpenGate(context.Context, *kubevirt.Pod) error { return nil }

func (labNodes) Exit(context.Context, *kubevirt.Pod) error { return nil }

// Add makes the port that ovs-cni makes for the type ovs, and calls kvnet's plugin for any other.
func (l labNodes) Add(ctx context.Context, p *kubevirt.Pod, a kubevirt.Attachment) error {
	if a.Plugin.Type != "ovs" {
		return l.cni(ctx, "ADD", p, a)
	}
	n, veth := l.Node(p.Node), p.HostVeth(a)
	if err := n.Vsctl(ctx, "br-exists", a.Plugin.Bridge); err != nil {
		return err
	}
	if err := lab.Veth(ctx, n.NS, veth, p.NS, a.Interface); err != nil {
		return err
	}
	settings := []string{"link", "set", a.Interface, "mtu", fmt.Sprint(cmp.Or(a.Plugin.MTU, 1500))}
	if a.RequestedMAC != "" {
		settings = append(settings, "address", a.RequestedMAC)
	}
	if err := errors.Join(p.NS.IP(ctx, settings...), ovs.SetGuestOffloads(p.NS, a.Interface)); err != nil {
		return err
	}
	return n.AddPort(ctx, a.Plugin.Bridge, ovs.Port{Name: veth, Tag: a.Plugin.VLAN, PodUID: p.UID, PodInterface: a.Interface})
}

func (l labNodes) Del(ctx context.Context, p *kubevirt.Pod, a kubevirt.Attachment) error {
	if a.Plugin.Type != "ovs" {
		return l.cni(ctx, "DEL", p, a)
	}
	return l.Node(p.Node).Vsctl(ctx, "--if-exists", "del-port", p.HostVeth(a))
}

func (l labNodes) cni(ctx context.Context, command string, p *kubevirt.Pod, a kubevirt.Attachment) error {
	_, err := l.call(ctx, command, p, a)
	return err
}

// call returns the output of kvnet's plugin.
func (l labNodes) call(ctx context.Context, command string, p *kubevirt.Pod, a kubevirt.Attachment) ([]byte, error) {
	call := lab.CNICall{Binary: l.plugin, Container: p.NS, IfName: a.Interface, Args: p.CNIArgs(p.NS.Name, a)}
	if err := json.Unmarshal([]byte(a.Config), &call.Config); err != nil {
		return nil, fmt.Errorf("read the CNI configuration: %w", err)
	}
	delete(call.Config, "ovsdb") // the lab's nodes have their own paths
	return l.Node(p.Node).CNI(ctx, command, call)
}
