package model

// FallbackReason says why the router's gateway answers for a floating IP, although its external network has
// DistributedFloatingIPs. It is empty if the VM's own node answers.
type FallbackReason string

// The reasons, in the order in which they are tried.
const (
	// FallbackNoVM is for the address of a load balancer, and for a port that is on no node.
	FallbackNoVM FallbackReason = "NoVM"
	// FallbackNotTunnelNetwork keeps the router's MAC at one port of the physical switch.
	FallbackNotTunnelNetwork FallbackReason = "NotTunnelNetwork"
	// FallbackOutsideSubnet is for an address whose next hop is the router's external address.
	FallbackOutsideSubnet FallbackReason = "OutsideSubnet"
	// FallbackRouterBandwidth lets one meter see all of the router's traffic.
	FallbackRouterBandwidth FallbackReason = "RouterBandwidth"
	// FallbackLoadBalancerMember is needed because only the gateway knows whose response a member's packet is.
	FallbackLoadBalancerMember FallbackReason = "LoadBalancerMember"
	// FallbackNodeNotGateway says that the VM's node lacks EnableGateway, or the uplink.
	FallbackNodeNotGateway FallbackReason = "NodeNotGateway"
	// FallbackNodeUnfit says that the network is not among the FloatingNetworks of the VM's node.
	FallbackNodeUnfit FallbackReason = "NodeUnfit"
)

// Explain returns the reason as a clause about the floating IP. It names no object, so teams may read it.
func (r FallbackReason) Explain() string {
	switch r {
	case FallbackNoVM:
		return "it forwards to no running VM"
	case FallbackNotTunnelNetwork:
		return "its VM is in a FLAT or VLAN network"
	case FallbackOutsideSubnet:
		return "its address is outside the external network's cidr"
	case FallbackRouterBandwidth:
		return "its router has a bandwidth limit"
	case FallbackLoadBalancerMember:
		return "its VM is or was a member of a load balancer"
	case FallbackNodeNotGateway:
		return "its VM's node is not a gateway with the external network's uplink"
	case FallbackNodeUnfit:
		return "its VM's node is drained, or is not known to reach the upstream router"
	}
	return string(r)
}

// DistributesFloatingIPs reports whether the network, which may be nil, has DistributedFloatingIPs where it has an effect.
func (n *Network) DistributesFloatingIPs() bool {
	return n != nil && n.DistributedFloatingIPs && !n.Type.IsTunnel() && !n.IsNodeEgress()
}
