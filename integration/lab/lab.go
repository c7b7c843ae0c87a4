package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/vishvananda/netlink"

	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// Lab holds namespaces and switches under names of its own, so that any number of
// labs can exist at a time.
type Lab struct {
	// Dir holds the switches' sockets and logs, and whatever else a test keeps.
	Dir string

	id      string
	nodes   []*Node
	hosts   []*Host
	wires   int
	closers []func() error // in the order of making
}

// Node is a machine with an Open vSwitch.
type Node struct {
	*ovs.Instance
	Name   string
	cables []cable // to other nodes
}

// cable is what is taken down when a cable is out.
type cable struct {
	ns   *netns.NS
	intf string
}

// Unplug takes all cables to other nodes out.
func (n *Node) Unplug(ctx context.Context) error { return n.setCables(ctx, "down") }

// Plug puts them in again.
func (n *Node) Plug(ctx context.Context) error { return n.setCables(ctx, "up") }

func (n *Node) setCables(ctx context.Context, state string) error {
	var errs []error
	for _, c := range n.cables {
		errs = append(errs, c.ns.IP(ctx, "link", "set", c.intf, state))
	}
	return errors.Join(errs...)
}

// Host is a VM or another machine with one interface, eth0.
type Host struct {
	*netns.NS
	Name string
	// Tap is the name of the interface at the switch.
	Tap string
}

var sequence atomic.Int64

// New makes an empty lab.
func New() (*Lab, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("a lab of namespaces and switches needs root: run this as root")
	}
	self, err := processID(os.Getpid())
	if err != nil {
		return nil, err
	}
	if err := reap(); err != nil {
		return nil, fmt.Errorf("clear away labs of dead processes: %w", err)
	}
	id := fmt.Sprintf("%s%s-%d", prefix, self, sequence.Add(1))
	dir, err := os.MkdirTemp("", id+"-")
	if err != nil {
		return nil, fmt.Errorf("make folder of the lab: %w", err)
	}
	// ovs-vswitchd and its tools may run as another user one day.
	if err := os.Chmod(dir, 0o755); err != nil {
		return nil, fmt.Errorf("open folder of the lab: %w", err)
	}
	l := &Lab{Dir: dir, id: id}
	l.closers = append(l.closers, func() error { return os.RemoveAll(dir) })
	return l, nil
}

// Close stops and removes everything in the reverse order of making.
func (l *Lab) Close() error {
	var errs []error
	for i := len(l.closers) - 1; i >= 0; i-- {
		errs = append(errs, l.closers[i]())
	}
	l.closers = nil
	return errors.Join(errs...)
}

// OnClose has f run by Close before what was made earlier is removed.
func (l *Lab) OnClose(f func() error) { l.closers = append(l.closers, f) }

// AddNode makes a node without bridges.
func (l *Lab) AddNode(ctx context.Context, name string) (*Node, error) {
	ns, err := l.AddNamespace(ctx, name)
	if err != nil {
		return nil, err
	}
	instance, err := ovs.Start(ctx, ns, filepath.Join(l.Dir, name))
	if err != nil {
		return nil, fmt.Errorf("start Open vSwitch of %s: %w", name, err)
	}
	l.OnClose(instance.Stop)
	n := &Node{Instance: instance, Name: name}
	l.nodes = append(l.nodes, n)
	return n, nil
}

// Node is the node of that name, which must exist.
func (l *Lab) Node(name string) *Node {
	for _, n := range l.nodes {
		if n.Name == name {
			return n
		}
	}
	panic("the lab has no node " + name)
}

// Host is the host of that name, which must exist.
func (l *Lab) Host(name string) *Host {
	for _, h := range l.hosts {
		if h.Name == name {
			return h
		}
	}
	panic("the lab has no host " + name)
}

// Wire joins two nodes by a veth pair whose ends are up, and returns the names of
// the ends.
func (l *Lab) Wire(ctx context.Context, a, b *Node) (endA, endB string, err error) {
	l.wires++
	endA, endB = fmt.Sprintf("w%da", l.wires), fmt.Sprintf("w%db", l.wires)
	if err := Veth(ctx, a.NS, endA, b.NS, endB); err != nil {
		return "", "", fmt.Errorf("wire %s to %s: %w", a.Name, b.Name, err)
	}
	a.cables, b.cables = append(a.cables, cable{a.NS, endA}), append(b.cables, cable{b.NS, endB})
	return endA, endB, nil
}

// HostConfig describes a host.
type HostConfig struct {
	Name    string
	MAC     string
	Address string   // with prefix length; empty: none
	Extra   []string // further addresses, on the loopback interface
	Gateway string   // of the default route; empty: none
	VLAN    uint16   // that the switch puts it into; 0: none
	MTU     int      // 0: that of Ethernet
	// InterfaceID is what the host's database says of its port: the keys iface-id and,
	// with MAC, attached-mac. Empty: neither.
	InterfaceID string
}

// AddHost makes a host and plugs it into a bridge of a node.
func (l *Lab) AddHost(ctx context.Context, n *Node, bridge string, c HostConfig) (*Host, error) {
	h, err := l.newHost(ctx, n.NS, c)
	if err != nil {
		return nil, err
	}
	port := ovs.Port{Name: h.Tap, Tag: c.VLAN}
	if c.InterfaceID != "" {
		port.AttachedMAC, port.InterfaceID = c.MAC, c.InterfaceID
	}
	if err := n.AddPort(ctx, bridge, port); err != nil {
		return nil, fmt.Errorf("plug %s into %s: %w", c.Name, bridge, err)
	}
	return h, nil
}

// newHost makes a host whose interface has its other end, h.Tap, in the namespace at.
func (l *Lab) newHost(ctx context.Context, at *netns.NS, c HostConfig) (*Host, error) {
	ns, err := l.AddNamespace(ctx, c.Name)
	if err != nil {
		return nil, err
	}
	h := &Host{NS: ns, Name: c.Name, Tap: "tap-" + c.Name}
	if err := Veth(ctx, at, h.Tap, ns, "eth0"); err != nil {
		return nil, fmt.Errorf("plug %s into %s: %w", c.Name, at.Name, err)
	}
	if err := ovs.SetGuestOffloads(ns, "eth0"); err != nil {
		return nil, err
	}
	changes := []linkChange{withMAC(c.MAC)}
	if c.MTU != 0 {
		changes = append(changes, withMTU(c.MTU))
	}
	if err := configure(ctx, ns, "eth0", append(changes, c.addressing()...)...); err != nil {
		return nil, err
	}
	for _, a := range c.Extra {
		if err := configure(ctx, ns, "lo", withAddress(a)); err != nil {
			return nil, err
		}
	}
	l.hosts = append(l.hosts, h)
	return h, nil
}

// AddNamespace makes a namespace without anything in it.
func (l *Lab) AddNamespace(ctx context.Context, name string) (*netns.NS, error) {
	ns, err := netns.Create(ctx, l.id+"-"+name)
	if err != nil {
		return nil, err
	}
	l.OnClose(ns.Delete)
	return ns, nil
}

// Veth makes a pair of interfaces and brings both up. IPv6 stays off: its
// neighbour discovery would be packets that no test has sent.
func Veth(ctx context.Context, a *netns.NS, nameA string, b *netns.NS, nameB string) error {
	if err := addVeth(a, nameA, b, nameB); err != nil {
		return err
	}
	if err := configure(ctx, a, nameA, withoutLinkLocal, netlink.LinkSetUp); err != nil {
		return err
	}
	return configure(ctx, b, nameB, withoutLinkLocal, netlink.LinkSetUp)
}
