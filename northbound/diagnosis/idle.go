package diagnosis

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// idleClusterRules warns of a port's group whose rules with cluster can apply to nobody. One network with clusterIngress is
// reason enough for them, because the group's ports there may be written later.
func idleClusterRules(db state.Snapshot, p *model.Port) lint.Findings {
	n := db.Network(p.NetworkID)
	if n == nil || n.ClusterIngress {
		return nil
	}
	for _, id := range p.SecurityGroups {
		if g := db.SecurityGroup(id); hasClusterRule(g) && !hasClusterIngress.Of(db.View, p.Origin.Namespace) {
			return lint.Found("the rules with cluster of security group %s have no effect: network %s needs {clusterIngress}", model.Shown(id), model.Shown(n.ID))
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

// hasClusterIngress says whether a network of a namespace, or of none, has clusterIngress. For the empty namespace, all networks count.
var hasClusterIngress = state.NewFact(func(db state.View, namespace string) bool {
	for n := range db.Networks() {
		if n.ClusterIngress && (namespace == "" || n.Origin.Namespace == "" || n.Origin.Namespace == namespace) {
			return true
		}
	}
	return false
})

// ungrantedMACs warns of a MAC that a port may use although it is outside its network's grantedMacs.
func ungrantedMACs(db state.Snapshot, p *model.Port) lint.Findings {
	n := db.Network(p.NetworkID)
	if n == nil {
		return nil
	}
	for _, mac := range p.AllowedMACs {
		inRange := slices.ContainsFunc(n.GrantedMACs, func(r model.MACRange) bool { return r.Contains(mac) })
		if len(n.GrantedMACs) > 0 && !inRange && n.GrantsMAC(p, mac) {
			return lint.Found("{allowedMacs}: %s is allowed although it is outside the {grantedMacs} of network %s: "+
				"in a tunnel network, those restrict only the VMs of other Kubernetes namespaces", mac, model.Shown(n.ID))
		}
	}
	return nil
}

// unreachableMembers warns of a member that no VM of the load balancer's network has, or can get as its ipAddress.
func unreachableMembers(db state.Snapshot, lb *model.LoadBalancer) lint.Findings {
	n := db.Network(lb.NetworkID)
	if n == nil || !n.Prefix().IsValid() {
		return nil
	}
	for _, ip := range lb.Members {
		if ip.Is4() && !n.Prefix().Contains(ip) && db.HolderOfAddress(n.ID, ip) == nil {
			return lint.Found("{members}: %s is outside of network %s, %s: only the VMs of that network get connections", ip, model.Shown(n.ID), n.Prefix())
		}
	}
	return nil
}

// misplacedFloatingIP warns of an address from another network than the router's external one. An address
// of no known network may be on the upstream router's link.
func misplacedFloatingIP(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	r := db.Router(f.RouterName)
	if r == nil || r.External == nil || db.Network(r.External.NetworkID).InPrefixOrFloatingPool(f.FloatingIP) {
		return nil
	}
	for _, id := range append([]string{f.NetworkName}, r.Internal...) {
		if db.Network(id).InPrefixOrFloatingPool(f.FloatingIP) {
			return lint.Found("{floatingIp} %s belongs to network %s, but router %s has the external network %s: take an address of that one",
				f.FloatingIP, model.Shown(id), model.Shown(r.Name), model.Shown(r.External.NetworkID))
		}
	}
	return nil
}
