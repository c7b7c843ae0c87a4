// Package backend runs kvnet or OVN in a lab, and configures both from one description.
//
// Five consecutive networks make a tenant. They share a router with SNAT, and a security group that
// admits its own members and TCP port 80, and allows all egress.
package backend

import (
	"context"
	"fmt"
	"net/netip"

	"kvnet/integration/lab"
)

// Limits of the address plan.
const (
	NetworksPerTenant  = 5
	MaxNetworks        = 1000
	MaxPortsPerNetwork = 1000
)

// Nodes of a lab. Absent is registered but does not run, so that its ports need no interfaces.
const (
	Gateway = lab.Gateway
	Worker1 = "w1"
	Worker2 = "w2"
	Absent  = "w3"

	absentHost = 13 // the end of its addresses
)

// Settings of all networks.
const (
	MTU         = 1400
	ServicePort = 80
)

// Backend is a running network controller.
type Backend interface {
	// Create writes objects in a batch. It does not wait for their rules.
	Create(ctx context.Context, o Objects) error
	// SetMembers replaces the members of the load balancer.
	SetMembers(ctx context.Context, members []Port) error
	// Publish gives the load balancer PublicVIP, and denies a port's egress to one prefix. kvnet also checks the members.
	Publish(ctx context.Context, members []Port, restricted Port) error
}

// FloatingMode says where and how FloatingIP is translated.
type FloatingMode int

// The distributed modes need the uplink on the VM's worker.
const (
	// Centralized translates on the router's gateway.
	Centralized FloatingMode = iota
	// Distributed translates on the VM's worker.
	Distributed
	// DistributedStateless also keeps OVN from using conntrack for that, which kvnet never does.
	DistributedStateless
)

// Objects is a batch of new objects. A tenant is created with its first network.
type Objects struct {
	Networks []Network
	Ports    []Port
	// Floating gets FloatingIP, and Members are those of a load balancer at VIP. Both belong to
	// the first tenant, and may be nil.
	Floating *Port
	Members  []Port
}

// Addresses of the first tenant.
var (
	FloatingIP = netip.MustParseAddr("172.16.0.250")
	PublicVIP  = netip.MustParseAddr("172.16.0.251")
	VIP        = vipNetwork.address(5)
)

const (
	vipNetwork   Network = 1
	deniedPrefix         = "203.0.113.0/24"
)

// Network is the index of a GENEVE network.
type Network int

func (n Network) name() string      { return fmt.Sprintf("n%d", n) }
func (n Network) tenant() tenant    { return tenant(n / NetworksPerTenant) }
func (n Network) first() bool       { return n%NetworksPerTenant == 0 }
func (n Network) cidr() string      { return n.withPrefix(n.address(0)) }
func (n Network) gatewayIP() string { return n.address(1).String() }

func (n Network) withPrefix(a netip.Addr) string { return a.String() + "/22" }

func (n Network) address(host int) netip.Addr {
	v := 100<<16 + int(n)<<10 + host
	return netip.AddrFrom4([4]byte{10, byte(v >> 16), byte(v >> 8), byte(v)})
}

type tenant int

func (t tenant) router() string { return fmt.Sprintf("r%d", t) }
func (t tenant) group() string  { return fmt.Sprintf("g%d", t) }
func (t tenant) snatIP() string { return fmt.Sprintf("172.16.0.%d", 10+t) }
func (t tenant) mac() string    { return mac(1, int(t), 0) }

func mac(kind byte, a, b int) string {
	return fmt.Sprintf("fa:%02x:%02x:%02x:%02x:%02x", kind, byte(a>>8), byte(a), byte(b>>8), byte(b))
}

// Port is the port of a VM.
type Port struct {
	Network Network
	Index   int // within the network
	Worker  string
}

// Name is the name of the port and its VM.
func (p Port) Name() string { return fmt.Sprintf("p%d-%d", p.Network, p.Index) }

// IP is the address of the port.
func (p Port) IP() netip.Addr { return p.Network.address(10 + p.Index) }

// MAC is the MAC address of the port.
func (p Port) MAC() string { return mac(2, int(p.Network), p.Index) }

// Guest describes the VM. Its interface names the port in the ways of both controllers.
func (p Port) Guest() lab.HostConfig {
	return lab.HostConfig{
		Name: p.Name(), MAC: p.MAC(), Address: p.Network.withPrefix(p.IP()), Gateway: p.Network.gatewayIP(), MTU: MTU, InterfaceID: p.Name(),
	}
}
