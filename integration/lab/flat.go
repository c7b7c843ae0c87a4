package lab

import (
	"context"
	"errors"
	"fmt"
	"net"

	"kvnet/integration/ovs"
	"kvnet/model"
)

// FlatConfig says how the reference lab for FLAT networks is made.
type FlatConfig struct {
	Workers int // w1, w2, …
	// Gateways are gw1, gw2, …; 0 is one. Several share a segment outside, one
	// alone has the external host in its own bridge.
	Gateways int
	// Combined is how many of the workers, from w1 on, are gateways too. With it, 0 Gateways are none.
	// It needs bare hosts.
	Combined int
	// ExternalVLAN is the VLAN of the external host; 0: none.
	ExternalVLAN uint16
	// ControlledPhysical connects the gateway's physical bridges to the server
	// too, as bridges that kvnet makes will be. Otherwise they are learning
	// switches by themselves, as those of workers always are.
	ControlledPhysical bool
	// SideNetwork gives each gateway one more physical network, with the bridge BrSide and no
	// wire. It is one of the gateway's phyIntfs only with ControlledPhysical.
	SideNetwork bool
	// WithoutExternalPatch leaves the patch between br-int and br-external for
	// later (PlugExternal).
	WithoutExternalPatch bool
}

// The physical network of FlatConfig.SideNetwork, and its bridge.
const (
	SideNetwork = "side"
	BrSide      = "br-" + SideNetwork
)

// Names of the reference lab.
const (
	Gateway  = "gw1"
	External = "ext" // the upstream router and a server behind it
	lanNode  = "lan"
	wanNode  = "wan"

	BrInt      = "br-int"
	BrTun      = "br-tun"
	BrGw       = model.BridgeGateway
	BrExternal = "br-external"
	BrFlt      = "br-flt"
	brLAN      = "br-lan"
	brWAN      = "br-wan"
)

// Addresses of the external host.
const (
	PeerIP     = "172.16.0.1"
	PeerMAC    = "52:54:00:aa:bb:01"
	InternetIP = "203.0.113.5"
)

// Worker is the name of the i-th worker, from 1.
func Worker(i int) string { return fmt.Sprintf("w%d", i) }

// GatewayName is the name of the i-th gateway, from 1.
func GatewayName(i int) string { return fmt.Sprintf("gw%d", i) }

// BridgeDPID is the datapath id that a bridge of a node has, the one that kvnet
// and ONOS choose when a client names none.
func BridgeDPID(node, bridge string) model.DPID {
	d, _ := model.BridgeDeviceID(bridge + "-" + node).DPID()
	return d
}

// Controlled is a bridge that has a controller.
type Controlled struct {
	Node, Bridge string
	DPID         model.DPID
	Socket       string // where the bridge looks for its controller
}

// Name is node and bridge, for example "gw1/br-int".
func (c Controlled) Name() string { return c.Node + "/" + c.Bridge }

// Flat is the reference lab for FLAT networks:
//
//	VMs ─ br-int ─ br-flt ─┐                        ┌─ br-flt ─ br-int ─ br-external ─ ext
//	      (workers)        └────── provider LAN ────┘           (gw1)
//
// Several gateways have a switch between their br-external and ext.
type Flat struct {
	*Lab
	Gateways   []string
	Workers    []string
	Controlled []Controlled
	config     FlatConfig
	controller Listener
	bare       *Bare // nil: the lab has made the bridges itself
}

// NewFlat builds the reference lab, without VMs.
func NewFlat(ctx context.Context, c FlatConfig) (*Flat, error) {
	l, err := New()
	if err != nil {
		return nil, err
	}
	f, err := l.BuildFlat(ctx, c, nil)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return f, nil
}

// Listener accepts the OpenFlow connections of a switch. A relay is one.
type Listener interface {
	Listen(switchName, network, address string) (net.Addr, error)
}

// BuildFlat builds the reference lab in an empty lab. The controller, if not nil, listens before
// each bridge is created: after a failed attempt a bridge backs off for up to 8 s.
func (l *Lab) BuildFlat(ctx context.Context, c FlatConfig, controller Listener) (*Flat, error) {
	f := &Flat{Lab: l, config: c, controller: controller}
	if err := f.build(ctx); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *Flat) build(ctx context.Context) error {
	if f.config.Combined > 0 {
		return errors.New("combined nodes need a lab whose bridges kvnet manages")
	}
	lan, err := f.AddNode(ctx, lanNode)
	if err != nil {
		return err
	}
	if err := lan.AddBridge(ctx, ovs.Bridge{Name: brLAN}); err != nil {
		return err
	}
	if err := f.buildGateways(ctx, lan); err != nil {
		return fmt.Errorf("build gateway: %w", err)
	}
	for i := range f.config.Workers {
		if err := f.buildWorker(ctx, lan, Worker(i+1)); err != nil {
			return fmt.Errorf("build worker: %w", err)
		}
	}
	return nil
}

// SpeedUpLearning makes the switches between several gateways learn a moved MAC within 100 ms. A physical switch learns
// from each frame, but Open vSwitch only when it reads the counters of its cached flows, by default every 500 ms.
func SpeedUpLearning(ctx context.Context, f *Flat) error {
	return errors.Join(f.Node(lanNode).RevalidateOften(ctx), f.Node(wanNode).RevalidateOften(ctx))
}

// buildGateways builds the gateways and the external host.
func (f *Flat) buildGateways(ctx context.Context, lan *Node) error {
	var wan *Node
	if f.config.Gateways > 1 {
		var err error
		if wan, err = f.AddNode(ctx, wanNode); err != nil {
			return err
		}
		if err := wan.AddBridge(ctx, ovs.Bridge{Name: brWAN}); err != nil {
			return err
		}
	}
	for i := range max(f.config.Gateways, 1) {
		if err := f.buildGateway(ctx, lan, wan, GatewayName(i+1)); err != nil {
			return err
		}
	}
	node, bridge := wan, brWAN
	if wan == nil {
		node, bridge = f.Node(Gateway), BrExternal
	}
	_, err := f.AddHost(ctx, node, bridge, HostConfig{
		Name: External, MAC: PeerMAC, Address: PeerIP + "/24", Extra: []string{InternetIP + "/32"}, VLAN: f.config.ExternalVLAN,
	})
	return err
}

// buildGateway builds a gateway and wires it to the provider LAN and, if there is
// one, to the switch outside.
func (f *Flat) buildGateway(ctx context.Context, lan, wan *Node, name string) error {
	gw, err := f.AddNode(ctx, name)
	if err != nil {
		return err
	}
	interior := []ovs.Port{
		{Name: "int-to-tun", Kind: ovs.Patch, Peer: "tun-to-int"},
		{Name: "int-to-flt", Kind: ovs.Patch, Peer: "flt-to-int"},
	}
	if !f.config.WithoutExternalPatch {
		interior = append(interior, externalPatch)
	}
	wire, lanEnd, err := f.Wire(ctx, gw, lan)
	if err != nil {
		return err
	}
	outer := []ovs.Port{{Name: "external-to-int", Kind: ovs.Patch, Peer: externalPatch.Name}}
	if wan != nil {
		end, wanEnd, err := f.Wire(ctx, gw, wan)
		if err != nil {
			return err
		}
		if err := wan.AddPort(ctx, brWAN, ovs.Port{Name: wanEnd}); err != nil {
			return err
		}
		outer = append(outer, ovs.Port{Name: end})
	}
	tunnel := append(tunnelPorts(), ovs.Port{Name: "tun-to-int", Kind: ovs.Patch, Peer: "int-to-tun"})
	var side []ovs.Bridge
	if f.config.SideNetwork {
		interior = append(interior, ovs.Port{Name: "int-to-side", Kind: ovs.Patch, Peer: "side-to-int"})
		side = []ovs.Bridge{{Name: BrSide, Controlled: f.config.ControlledPhysical, Ports: []ovs.Port{{Name: "side-to-int", Kind: ovs.Patch, Peer: "int-to-side"}}}}
	}
	for _, b := range append([]ovs.Bridge{
		{Name: BrInt, Controlled: true, Ports: interior},
		{Name: BrTun, Controlled: true, Ports: tunnel},
		{Name: BrExternal, Controlled: f.config.ControlledPhysical, Ports: outer},
		{Name: BrFlt, Controlled: f.config.ControlledPhysical, Ports: []ovs.Port{
			{Name: "flt-to-int", Kind: ovs.Patch, Peer: "int-to-flt"}, {Name: wire}}},
	}, side...) {
		if err := f.addBridge(ctx, gw, b); err != nil {
			return err
		}
	}
	f.Gateways = append(f.Gateways, name)
	return lan.AddPort(ctx, brLAN, ovs.Port{Name: lanEnd})
}

func (f *Flat) buildWorker(ctx context.Context, lan *Node, name string) error {
	w, err := f.AddNode(ctx, name)
	if err != nil {
		return err
	}
	wire, lanEnd, err := f.Wire(ctx, w, lan)
	if err != nil {
		return err
	}
	for _, b := range []ovs.Bridge{
		{Name: BrInt, Controlled: true, Ports: []ovs.Port{{Name: "int-to-flt", Kind: ovs.Patch, Peer: "flt-to-int"}}},
		{Name: BrTun, Controlled: true, Ports: tunnelPorts()},
		{Name: BrFlt, Ports: []ovs.Port{{Name: "flt-to-int", Kind: ovs.Patch, Peer: "int-to-flt"}, {Name: wire}}},
	} {
		if err := f.addBridge(ctx, w, b); err != nil {
			return err
		}
	}
	f.Workers = append(f.Workers, name)
	return lan.AddPort(ctx, brLAN, ovs.Port{Name: lanEnd})
}

// externalPatch leads from the gateway's br-int to the outside.
var externalPatch = ovs.Port{Name: "int-to-external", Kind: ovs.Patch, Peer: "external-to-int"}

// ExternalPatch is the name of the gateway's patch port to the outside.
var ExternalPatch = externalPatch.Name

// PlugExternal adds the gateway's patch port to the outside.
func (f *Flat) PlugExternal(ctx context.Context) error {
	return f.Node(Gateway).AddPort(ctx, BrInt, externalPatch)
}

func (f *Flat) addBridge(ctx context.Context, n *Node, b ovs.Bridge) error {
	b.DPID = BridgeDPID(n.Name, b.Name)
	if b.Controlled {
		c := Controlled{n.Name, b.Name, b.DPID, n.ControllerSocket(b.Name)}
		f.Controlled = append(f.Controlled, c)
		if f.controller != nil {
			if _, err := f.controller.Listen(c.Name(), "unix", c.Socket); err != nil {
				return err
			}
		}
	}
	return n.AddBridge(ctx, b)
}

// AddVM plugs a VM into br-int of a worker.
func (f *Flat) AddVM(ctx context.Context, worker string, c HostConfig) (*Host, error) {
	return f.AddHost(ctx, f.Node(worker), BrInt, c)
}

// AddLANHost plugs a machine into the provider LAN.
func (f *Flat) AddLANHost(ctx context.Context, c HostConfig) (*Host, error) {
	if f.bare != nil {
		return f.bare.AddLANHost(ctx, c)
	}
	return f.AddHost(ctx, f.Node(lanNode), brLAN, c)
}

func tunnelPorts() []ovs.Port {
	var ports []ovs.Port
	for _, t := range []string{"vxlan", "gre", "geneve"} {
		ports = append(ports, ovs.Port{Name: t, Kind: ovs.Tunnel, TunnelType: t})
	}
	return ports
}
