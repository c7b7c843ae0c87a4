package lab

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/model"
)

// BareConfig says how a lab of bare hosts is made.
type BareConfig struct {
	Gateways, Workers int // gw1, gw2, … and w1, w2, …
	// Combined is how many of the workers, from w1 on, are gateways too.
	Combined int
	// ExternalVLAN is the VLAN of the external host; 0: none.
	ExternalVLAN uint16
	// Management and Tunnels are the families of the hosts' two addresses. Servers have the first.
	Management, Tunnels model.Family
}

// IPv6Only returns the same lab with hosts and servers that have no IPv4.
func (c BareConfig) IPv6Only() BareConfig {
	c.Management, c.Tunnels = model.IPv6, model.IPv6
	return c
}

// Addresses of a lab of bare hosts.
const (
	// ServerIP is the IPv4 address of the namespace for kvnet itself.
	ServerIP = "192.0.2.1"
	// OVSDBPort is where the hosts' databases listen.
	OVSDBPort = 6650
)

// The networks that join the hosts, each a bridge of the kernel in one namespace.
const (
	netManagement = "mgmt" // kvnet, OVSDB and OpenFlow
	netData       = "data" // tunnels
	netLAN        = "lan"  // physical network "flt", on all hosts
	netWAN        = "wan"  // physical network "external", on gateways
)

// Interfaces of a bare host to physical networks.
const (
	IntfFlat     = "eth1"
	IntfExternal = "eth2"
)

// Bare is a lab of hosts that have nothing but an Open vSwitch whose database listens
// for a manager. Kvnet makes the bridges.
//
//	          ┌── mgmt ───┬─────────┐
//	kvnet ────┘          gw1        w1 …
//	                      ├─ data ──┤     tunnels
//	                      ├─ lan  ──┤     eth1
//	ext ── wan ───────────┘               eth2
//
// In the userspace datapath a tunnel needs a bridge with the data address, br-phy, as an
// administrator would make it.
type Bare struct {
	*Lab
	// ServerNS is the namespace for kvnet, which is host 1 of the management network.
	ServerNS          *netns.NS
	Gateways, Workers []string
	// Management and Tunnels are the families of the addresses in NodeBody.
	Management, Tunnels model.Family

	fabric *netns.NS
	// combined has the workers that are wired to the external network, and says which of them are gateways.
	combined map[string]bool
}

// NewBare builds a lab of bare hosts, without VMs.
func NewBare(ctx context.Context, c BareConfig) (*Bare, error) {
	l, err := New()
	if err != nil {
		return nil, err
	}
	b := &Bare{Lab: l, Management: c.Management, Tunnels: c.Tunnels, combined: map[string]bool{}}
	if err := b.build(ctx, c); err != nil {
		_ = b.Close()
		return nil, err
	}
	return b, nil
}

func (b *Bare) build(ctx context.Context, c BareConfig) error {
	if c.Combined > c.Workers {
		return fmt.Errorf("%d of %d workers cannot be combined nodes", c.Combined, c.Workers)
	}
	var err error
	if b.fabric, err = b.AddNamespace(ctx, "net"); err != nil {
		return err
	}
	for _, network := range []string{netManagement, netData, netLAN, netWAN} {
		if err := addLinuxBridge(ctx, b.fabric, network); err != nil {
			return err
		}
	}
	if b.ServerNS, err = b.AddServer(ctx, "server", ManagementIP(b.Management, 1).String()); err != nil {
		return err
	}
	for i := range c.Gateways {
		name := GatewayName(i + 1)
		if err := b.addBare(ctx, name, firstGateway+i, netLAN, netWAN); err != nil {
			return fmt.Errorf("build gateway: %w", err)
		}
		b.Gateways = append(b.Gateways, name)
	}
	for i := range c.Workers {
		if err := b.AddWorker(ctx, Worker(i+1)); err != nil {
			return fmt.Errorf("build worker: %w", err)
		}
	}
	for _, name := range b.Workers[:c.Combined] {
		if _, err := b.SetGatewayRole(ctx, name, true); err != nil {
			return fmt.Errorf("build combined node: %w", err)
		}
	}
	_, err = b.addOutside(ctx, netWAN, HostConfig{Name: External, MAC: PeerMAC, Address: PeerIP + "/24", Extra: []string{InternetIP + "/32"}, VLAN: c.ExternalVLAN})
	return err
}

// AddServer adds a namespace for a server, which has an address in the management network.
func (b *Bare) AddServer(ctx context.Context, name, address string) (*netns.NS, error) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return nil, err
	}
	ns, err := b.AddNamespace(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := b.attach(ctx, ns, name, "eth0", netManagement); err != nil {
		return nil, err
	}
	return ns, configure(ctx, ns, "eth0", withHostAddress(ip)...)
}

// Flat is the lab as tests use the one whose bridges are made by the lab.
func (b *Bare) Flat() *Flat {
	return &Flat{Lab: b.Lab, Gateways: b.Gateways, Workers: b.Workers, bare: b}
}

// Underlay is the interface of the network between the nodes at which packets from a
// node's tunnels arrive.
func (f *Flat) Underlay(node string) (ns *netns.NS, intf string) {
	return f.bare.fabric, node + "-" + netData
}

// AddWorker adds one more bare host, for a worker.
func (b *Bare) AddWorker(ctx context.Context, name string) error {
	if err := b.addBare(ctx, name, firstWorker+len(b.Workers), netLAN); err != nil {
		return err
	}
	b.Workers = append(b.Workers, name)
	return nil
}

// addBare makes a bare host: number is the end of its addresses.
func (b *Bare) addBare(ctx context.Context, name string, number int, physical ...string) error {
	n, err := b.AddNode(ctx, name)
	if err != nil {
		return err
	}
	for i, network := range append([]string{netManagement, netData}, physical...) {
		intf := network
		if network != netManagement {
			intf = fmt.Sprintf("eth%d", i-1)
		}
		if err := b.attach(ctx, n.NS, name, intf, network); err != nil {
			return err
		}
		// The other end goes down, so that the host sees a loss of carrier.
		n.cables = append(n.cables, cable{b.fabric, name + "-" + network})
	}
	management := ManagementIP(b.Management, number)
	if err := configure(ctx, n.NS, netManagement, withHostAddress(management)...); err != nil {
		return err
	}
	at := DataInterface()
	if !ovs.InKernel() {
		// Linux would answer for the bridge's address with this interface's MAC, where no tunnel ends.
		if err := configure(ctx, n.NS, "eth0", netlink.LinkSetARPOff); err != nil {
			return err
		}
		if err := n.AddBridge(ctx, ovs.Bridge{Name: at, Ports: []ovs.Port{{Name: "eth0"}}}); err != nil {
			return err
		}
		if err := configure(ctx, n.NS, at, netlink.LinkSetUp); err != nil {
			return err
		}
	}
	if err := configure(ctx, n.NS, at, withHostAddress(DataIP(b.Tunnels, number))...); err != nil {
		return err
	}
	return n.Vsctl(ctx, "--no-wait", "set-manager", fmt.Sprintf("ptcp:%d:%s", OVSDBPort, bracketed(management)))
}

// attach joins a machine to a network by an interface.
func (b *Bare) attach(ctx context.Context, ns *netns.NS, machine, intf, network string) error {
	end := machine + "-" + network
	if err := Veth(ctx, ns, intf, b.fabric, end); err != nil {
		return fmt.Errorf("join %s to network %s: %w", machine, network, err)
	}
	return b.joinNetwork(ctx, end, network)
}

// joinNetwork makes the end of a cable a port of a network. In a physical network that port completes checksums and
// segments, as a wire demands. A veth pair would pass them on unfinished, and hide a wrong one.
func (b *Bare) joinNetwork(ctx context.Context, end, network string) error {
	if ovs.InKernel() && (network == netLAN || network == netWAN) {
		if err := b.fabric.DisableOffloads(end); err != nil {
			return err
		}
	}
	return configure(ctx, b.fabric, end, withMaster(network))
}

// addOutside makes a host in a physical network. If it is in a VLAN, a switch between them
// takes and gives its packets with the tag.
func (b *Bare) addOutside(ctx context.Context, network string, c HostConfig) (*Host, error) {
	if c.VLAN != 0 {
		n, err := b.AddNode(ctx, "sw-"+c.Name)
		if err != nil {
			return nil, err
		}
		if err := b.attach(ctx, n.NS, n.Name, "eth0", network); err != nil {
			return nil, err
		}
		if err := n.AddBridge(ctx, ovs.Bridge{Name: brLAN, Ports: []ovs.Port{{Name: "eth0"}}}); err != nil {
			return nil, err
		}
		return b.AddHost(ctx, n, brLAN, c)
	}
	h, err := b.newHost(ctx, b.fabric, c)
	if err != nil {
		return nil, err
	}
	return h, b.joinNetwork(ctx, h.Tap, network)
}

// AddLANHost plugs a machine into the physical network "flt".
func (b *Bare) AddLANHost(ctx context.Context, c HostConfig) (*Host, error) {
	return b.addOutside(ctx, netLAN, c)
}

// AddExternalHost plugs a machine into the physical network of the gateways' uplinks.
func (b *Bare) AddExternalHost(ctx context.Context, c HostConfig) (*Host, error) {
	return b.addOutside(ctx, netWAN, c)
}

// SetLink takes the cable between a host and a physical network out, or puts it in.
func (b *Bare) SetLink(ctx context.Context, node, intf string, up bool) error {
	network, state := netLAN, "down"
	if intf == IntfExternal {
		network = netWAN
	}
	if up {
		state = "up"
	}
	return b.fabric.IP(ctx, "link", "set", node+"-"+network, state)
}

// NodeBody is the body that creates all nodes of the lab.
func (b *Bare) NodeBody() NodeBody {
	var body NodeBody
	for i, g := range b.Gateways {
		n := b.nodeJSON(g, "GATEWAY", firstGateway+i)
		n.addExternalUplink()
		body.Nodes = append(body.Nodes, n)
	}
	for i, w := range b.Workers {
		n := b.nodeJSON(w, "WORKER", firstWorker+i)
		if n.EnableGateway = b.combined[w]; n.EnableGateway {
			n.addExternalUplink()
		}
		body.Nodes = append(body.Nodes, n)
	}
	return body
}

func (b *Bare) nodeJSON(name, kind string, number int) nodeJSON {
	n := newNodeJSON(name, kind, DataIP(b.Tunnels, number).String())
	n.ManagementIP = ManagementIP(b.Management, number).String()
	n.PhysIntfs = []physIntfJSON{{"flt", IntfFlat, BridgeDPID(name, BrFlt).String()}}
	return n
}
