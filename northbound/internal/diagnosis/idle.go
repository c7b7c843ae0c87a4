package diagnosis

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// idleValues warns of the values of a written object that do nothing, given the objects that it names.
func idleValues(db state.Snapshot, o model.Object) []string {
	switch x := o.(type) {
	case *model.Port:
		if n := db.Network(x.NetworkID); n != nil {
			return append(idleClusterRules(db, x, n), ungrantedMACs(x, n)...)
		}
	case *model.LoadBalancer:
		return unreachableMembers(db, x)
	case *model.FloatingIP:
		return misplacedFloatingIP(db, x)
	}
	return nil
}

// idleClusterRules warns of a port's group whose rules with cluster can apply to nobody. One network with clusterIngress is
// reason enough for them, because the group's ports there may be written later.
func idleClusterRules(db state.Snapshot, p *model.Port, n *model.Network) []string {
	if n.ClusterIngress {
		return nil
	}
	for _, id := range p.SecurityGroups {
		if g := db.SecurityGroup(id); hasClusterRule(g) && !hasClusterIngress(db) {
			return []string{fmt.Sprintf("the rules with cluster of security group %s have no effect: network %s needs clusterIngress", model.Shown(id), model.Shown(n.ID))}
		}
	}
	return nil
}

// hasClusterRule reports whether a group admits the clients of ordinary Services. g may be nil.
func hasClusterRule(g *model.SecurityGroup) bool {
	return g != nil && slices.ContainsFunc(g.Rules, func(r model.SecurityGroupRule) bool {
		list, noEffect := r.List()
		return list.Cluster && noEffect == ""
	})
}

func hasClusterIngress(db state.Snapshot) bool {
	for n := range db.Networks() {
		if n.ClusterIngress {
			return true
		}
	}
	return false
}

// ungrantedMACs warns of a MAC that a port may use although it is outside its network's grantedMacs.
func ungrantedMACs(p *model.Port, n *model.Network) []string {
	for _, mac := range p.AllowedMACs {
		inRange := slices.ContainsFunc(n.GrantedMACs, func(r model.MACRange) bool { return r.Contains(mac) })
		if len(n.GrantedMACs) > 0 && !inRange && n.GrantsMAC(p, mac) {
			return []string{fmt.Sprintf("allowedMacs: %s is allowed although it is outside the grantedMacs of network %s: "+
				"in a tunnel network, those restrict only the VMs of other Kubernetes namespaces", mac, model.Shown(n.ID))}
		}
	}
	return nil
}

// unreachableMembers warns of a member that no VM of the load balancer's network has, or can get as its ipAddress.
func unreachableMembers(db state.Snapshot, lb *model.LoadBalancer) []string {
	n := db.Network(lb.NetworkID)
	if n == nil || !n.Prefix().IsValid() {
		return nil
	}
	for _, ip := range lb.Members {
		if ip.Is4() && !n.Prefix().Contains(ip) && db.HolderOfAddress(n.ID, ip) == nil {
			return []string{fmt.Sprintf("members: %s is outside of network %s, %s: only the VMs of that network get connections", ip, model.Shown(n.ID), n.Prefix())}
		}
	}
	return nil
}

// misplacedFloatingIP warns of an address from another network than the router's external one. The rules ignore
// networkName, and an address of no known network may be on the upstream router's link.
func misplacedFloatingIP(db state.Snapshot, f *model.FloatingIP) []string {
	r := db.Router(f.RouterName)
	if r == nil || r.External == nil || offers(db.Network(r.External.NetworkID), f.FloatingIP) {
		return nil
	}
	for _, id := range append([]string{f.NetworkName}, r.Internal...) {
		if offers(db.Network(id), f.FloatingIP) {
			return []string{fmt.Sprintf("floatingIp %s belongs to network %s, but router %s serves it in its external network %s: take an address of that one",
				f.FloatingIP, model.Shown(id), model.Shown(r.Name), model.Shown(r.External.NetworkID))}
		}
	}
	return nil
}

// offers reports whether an address is in a network's prefix or floating pool. n may be nil.
func offers(n *model.Network, ip netip.Addr) bool {
	return n != nil && (n.Prefix().Contains(ip) || n.FloatingPool.Contains(ip))
}

// gatewayAsDNSServer warns of a habit from home routers. With a dnsDomain, the gateway address serves for local names.
func gatewayAsDNSServer(db state.Snapshot, n *model.Network) []string {
	if n.DNSDomain != "" || !n.Type.IsTunnel() || !slices.Contains(n.DNSes, n.GatewayIP) || handlers.GatewayAddress(db.View, n.ID) != n.GatewayIP {
		return nil
	}
	return []string{fmt.Sprintf("the DNS server %s is the address of the network's router, which resolves no names: name a DNS server that the VMs can reach", n.GatewayIP)}
}
