package model

import (
	"cmp"
	"net/netip"
	"slices"
)

// The link by which a VM's launcher pod forwards connections from Kubernetes to the switch.
var (
	ClusterIngressPrefix = netip.MustParsePrefix("198.19.255.0/30")
	// ClusterIngressSource is the pod's address there. Guests see it as the client.
	ClusterIngressSource = netip.MustParseAddr("198.19.255.1")
	// ClusterIngressTarget stands for the VM, whose address the pod does not know.
	ClusterIngressTarget = netip.MustParseAddr("198.19.255.2")
	// ClusterPeer is the RemoteIPPrefix of every rule with Cluster. A client that does not know that field drops it when
	// it writes the rule back, and must not leave one that admits everybody.
	ClusterPeer = netip.PrefixFrom(ClusterIngressSource, 32)
)

// ResponderMAC is the source of the frames that kvnet sends to guests on behalf of no router, as in ONOS.
var ResponderMAC = MAC{0xfe, 0, 0, 0, 0, 0x02}

// ValidateClusterIngress checks the prefix of a network with ClusterIngress.
func ValidateClusterIngress(cidr netip.Prefix, f *Faults) {
	if cidr.Overlaps(ClusterIngressPrefix) {
		f.Add("clusterIngress needs %s for itself, which overlaps cidr %s", ClusterIngressPrefix, cidr)
	}
}

func (r *SecurityGroupRule) validateCluster(f *Faults, path string) {
	if !r.Cluster {
		return
	}
	list, _ := r.List()
	protocol, _ := r.ProtocolNumber()
	switch {
	case list.Egress:
		f.Add("%s.cluster is for ingress rules: no VM can connect to the cluster", path)
	case r.RemoteIPPrefix != ClusterPeer || list.Group != "":
		f.Add("%s.cluster excludes remoteIpPrefix and remoteGroupId: the guest does not see the client's address", path)
	case r.Family() != IPv4:
		f.Add("%s.cluster needs etherType IPv4", path)
	case protocol != 0 && protocol != protoTCP && protocol != protoUDP:
		f.Add("%s.cluster needs the protocol TCP or UDP, or none", path)
	}
}

// AdmitsCluster reports whether the group lets a VM's pod connect to a TCP or UDP port.
func (g *SecurityGroup) AdmitsCluster(protocol string, port int32) bool {
	wanted, _ := (&SecurityGroupRule{Protocol: &protocol}).ProtocolNumber()
	return slices.ContainsFunc(g.Rules, func(r SecurityGroupRule) bool {
		number, _ := r.ProtocolNumber()
		low := cmp.Or(r.PortRangeMin, r.PortRangeMax)
		high := cmp.Or(r.PortRangeMax, r.PortRangeMin)
		return r.Cluster && (number == 0 || number == wanted) && (low == nil || *high == 0 || *low <= port && port <= *high)
	})
}
