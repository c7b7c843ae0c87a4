// Package defaults fills in what the short description of a network or a router leaves out: ids, MTU,
// gateway address, pool, next hop and the default security groups. It knows nothing of where a
// description comes from. Segment ids, MACs and addresses are allocated by package store.
package defaults

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"kvnet/model"
)

// PhysicalMTU is the default MTU of a network without tunnels.
const PhysicalMTU = 1500

// Subnet describes the addresses of a network. Only CIDR is required.
type Subnet struct {
	CIDR netip.Prefix
	// Gateway defaults to the first host address.
	Gateway netip.Addr
	// Pool defaults to all host addresses, without the gateway's if that is the first or the last.
	Pool           model.IPPool
	MTU            int32
	DNSServers     []netip.Addr
	DefaultRoute   bool
	DHCPOptions    model.DHCPOptions
	DNSDomain      string
	ClusterIngress bool
}

// TunnelNetwork returns a VXLAN network without a segment id.
func TunnelNetwork(id string, s Subnet) (*model.Network, error) {
	n, err := s.network(id, Tunnels{}.MTU())
	if err == nil {
		n.Type, n.DedicatedBridge = model.NetworkVXLAN, new(false)
	}
	return n, err
}

// ProviderNetwork returns a network on a physical network. VLAN 0 is untagged.
func ProviderNetwork(id, physicalNetwork string, vlan uint16, s Subnet) (*model.Network, error) {
	n, err := s.network(id, PhysicalMTU)
	if err != nil {
		return nil, err
	}
	n.Type, n.PhysicalNetwork = model.NetworkFLAT, physicalNetwork
	if vlan != 0 {
		n.Type, n.SegmentID = model.NetworkVLAN, strconv.Itoa(int(vlan))
	}
	var faults model.Faults
	n.Validate(&faults)
	return n, faults.Err()
}

// reserved are the ranges in which no host has an address.
var reserved = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("224.0.0.0/3")}

func (s Subnet) network(id string, mtu int32) (*model.Network, error) {
	switch p := s.CIDR; {
	case !p.IsValid():
		return nil, errors.New("cidr is missing")
	case !p.Addr().Is4() || p.Bits() < 8 || p.Bits() > 30:
		return nil, fmt.Errorf("cidr %s is not an IPv4 prefix of 8 to 30 bits", p)
	case p != p.Masked():
		return nil, fmt.Errorf("cidr %s has host bits: write %s", p, p.Masked())
	case slices.ContainsFunc(reserved, p.Overlaps):
		return nil, fmt.Errorf("cidr %s is not a range of unicast addresses", p)
	}
	first, last := hosts(s.CIDR)
	isHost := func(ip netip.Addr) bool { return ip.Is4() && !ip.Less(first) && !last.Less(ip) }
	gateway, pool := cmp.Or(s.Gateway, first), model.IPPool{Start: first, End: last}
	switch gateway {
	case first:
		pool.Start = first.Next()
	case last:
		pool.End = last.Prev()
	}
	pool = cmp.Or(s.Pool, pool)
	switch {
	case !isHost(gateway):
		return nil, fmt.Errorf("gateway %s is not a host address of %s", gateway, s.CIDR)
	case !isHost(pool.Start) || !isHost(pool.End):
		return nil, fmt.Errorf("pool %s to %s is not within the host addresses of %s", pool.Start, pool.End, s.CIDR)
	case pool.End.Less(pool.Start):
		return nil, fmt.Errorf("pool starts at %s, after its end %s", pool.Start, pool.End)
	}
	var faults model.Faults
	model.ValidateDNSDomain(s.DNSDomain, &faults)
	if s.ClusterIngress {
		model.ValidateClusterIngress(s.CIDR, &faults)
	}
	if s.DHCPOptions.Validate(&faults); len(faults) > 0 {
		return nil, faults.Err()
	}
	return &model.Network{
		ID: id, Name: id, CIDR: s.CIDR.String(), GatewayIP: gateway, IPPool: pool, MTU: cmp.Or(s.MTU, mtu),
		DNSes: s.DNSServers, DefaultRoute: s.DefaultRoute, DHCPOptions: s.DHCPOptions, Strict: true,
		DNSDomain: s.DNSDomain, ClusterIngress: s.ClusterIngress,
	}, nil
}

// hosts returns the first and the last host address of an IPv4 prefix.
func hosts(p netip.Prefix) (first, last netip.Addr) {
	b := p.Addr().As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])|^uint32(0)>>p.Bits())
	return p.Addr().Next(), netip.AddrFrom4(b).Prev()
}

// Router returns a router without a MAC and an external address. If external is not nil, the router does
// SNAT there, and its next hop is that network's gateway. Both need IPv4 there.
func Router(id string, internal []string, external *model.Network) *model.Router {
	r := &model.Router{Name: id, Internal: slices.Sorted(slices.Values(internal))}
	if external != nil {
		r.External = &model.External{NetworkID: external.ID}
	}
	if external != nil && !external.NoIPv4 {
		r.EnableSNAT = true
		r.Peer = &model.PeerRouter{IP: external.GatewayIP}
	}
	return r
}

// Groups returns the default security groups of a network. One accepts traffic from the network itself,
// and the other lets a VM send anywhere. They cover IPv6 if the network has it.
func Groups(n *model.Network) (ingress, egress *model.SecurityGroup) {
	in, out := []model.SecurityGroupRule{{Direction: Ingress, RemoteIPPrefix: n.Prefix()}}, []model.SecurityGroupRule{{Direction: Egress}}
	if ipv6 := new(model.IPv6.String()); n.CIDR6.IsValid() {
		in = append(in, model.SecurityGroupRule{Direction: Ingress, EtherType: ipv6, RemoteIPPrefix: n.CIDR6})
		if n.Type.IsTunnel() { // elsewhere, other networks may share the link
			in = append(in, model.SecurityGroupRule{Direction: Ingress, EtherType: ipv6, RemoteIPPrefix: model.LinkLocal})
		}
		out = append(out, model.SecurityGroupRule{Direction: Egress, EtherType: ipv6})
	}
	if n.ExternalIPv4 && n.Type.IsTunnel() { // the DHCP server is a VM, and its clients have no address yet
		const dhcpServerPort int32 = 67
		in = append(in, model.SecurityGroupRule{
			Direction: Ingress, RemoteIPPrefix: netip.MustParsePrefix("0.0.0.0/8"),
			Protocol: new("udp"), PortRangeMin: new(dhcpServerPort), PortRangeMax: new(dhcpServerPort),
		})
	}
	return Group(IngressGroupID(n.ID), in...), Group(EgressGroupID(n.ID), out...)
}

// The directions of security group rules.
const (
	Ingress = "ingress"
	Egress  = "egress"
)

// Group returns a security group whose rules are numbered by direction.
func Group(id string, rules ...model.SecurityGroupRule) *model.SecurityGroup {
	g := &model.SecurityGroup{ID: id, Name: id}
	count := map[string]int{}
	for _, r := range rules {
		r.ID, r.SecurityGroupID = fmt.Sprintf("%s-%d", r.Direction, count[r.Direction]), id
		count[r.Direction]++
		g.Rules = append(g.Rules, r)
	}
	return g
}
