package diagnosis

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// duplicates warns of the values that a written object has in common with another.
func duplicates(db state.Snapshot, o model.Object) []string {
	switch x := o.(type) {
	case *model.FloatingIP:
		return sharedFixedIP(db, x)
	case *model.Port:
		return sharedNameOfVM(db, x)
	case *model.LoadBalancer:
		return sharedNameOfLoadBalancer(db, x)
	}
	return nil
}

// sharedFixedIP says which of two floating IPs of one VM address works.
func sharedFixedIP(db state.Snapshot, f *model.FloatingIP) []string {
	if !f.FloatingIP.Is4() || db.PortOfFloatingIP(f) == nil {
		return nil
	}
	f = withAge(db, f)
	rank := "first by id"
	if db.Policy().RanksFloatingIPsByAge() {
		rank = "older"
	}
	if first := handlers.FirstFloatingIP(db.View, f); first != nil {
		return []string{fmt.Sprintf("the floating IP has no effect: fixedIp %s can have only one, and has %s (%s), which is %s",
			f.FixedIP, model.NameFor(f, first), first.FloatingIP, rank)}
	}
	for other := range db.FloatingIPsByFixed(f.FixedIP.String()) {
		if f.CompetesWith(other) && db.PortOfFloatingIP(other) != nil {
			return []string{fmt.Sprintf("%s (%s) has no effect now: fixedIp %s can have only one floating IP, and this one is %s",
				model.NameFor(f, other), other.FloatingIP, f.FixedIP, rank)}
		}
	}
	return nil
}

// localName is what distinguishes the DNS names of one network.
type localName struct{ label, namespace string }

func localNameOf(n *model.Network, label string, origin model.Origin) localName {
	return localName{strings.ToLower(label), n.DNSNamespace(origin)}
}

func (l localName) in(n *model.Network) string {
	return strings.Join(slices.DeleteFunc([]string{l.label, l.namespace, n.DNSDomain}, func(part string) bool { return part == "" }), ".")
}

// hasLocalNames reports whether kvnet answers for the names in a network. n may be nil.
func hasLocalNames(n *model.Network) bool { return n != nil && n.DNSDomain != "" }

// sharedNameOfVM says that a port's DNS name is that of another VM, or hides that of a load balancer.
func sharedNameOfVM(db state.Snapshot, p *model.Port) []string {
	n := db.Network(p.NetworkID)
	if !hasLocalNames(n) || p.Addressless() || p.HostName() == "" {
		return nil
	}
	name := localNameOf(n, p.HostName(), p.Origin)
	for lb := range db.LoadBalancersByNetwork(n.ID) {
		if localNameOf(n, lb.HostName(), lb.Origin) == name && !isOnlyMember(lb, p) {
			return []string{fmt.Sprintf("the DNS name %s now leads to this VM instead of %s: rename one of them", name.in(n), model.NameFor(p, lb))}
		}
	}
	for other := range db.PortsByNetwork(n.ID) {
		if other.MAC != p.MAC && other.VMName != p.VMName && !other.Addressless() && localNameOf(n, other.HostName(), other.Origin) == name {
			return []string{fmt.Sprintf("the DNS name %s is also that of VM %s, so clients reach either: make the names differ before the first dot",
				name.in(n), model.Shown(other.QualifiedVMName()))}
		}
	}
	return nil
}

// sharedNameOfLoadBalancer says that a VM has the DNS name of a load balancer.
func sharedNameOfLoadBalancer(db state.Snapshot, lb *model.LoadBalancer) []string {
	n := db.Network(lb.NetworkID)
	if !hasLocalNames(n) || lb.HostName() == "" {
		return nil
	}
	name := localNameOf(n, lb.HostName(), lb.Origin)
	for p := range db.PortsByNetwork(n.ID) {
		if !p.Addressless() && localNameOf(n, p.HostName(), p.Origin) == name && !isOnlyMember(lb, p) {
			return []string{fmt.Sprintf("the DNS name %s leads to VM %s instead of the vip: rename one of them", name.in(n), model.Shown(p.QualifiedVMName()))}
		}
	}
	return nil
}

// isOnlyMember reports whether a load balancer only exposes one VM, after which it is then often named.
func isOnlyMember(lb *model.LoadBalancer, p *model.Port) bool {
	return slices.Equal(lb.Members, []netip.Addr{p.IP})
}

// sharedNodeAddress warns of an address that a node has in common with another, as after a copy of its entry.
func sharedNodeAddress(db state.Snapshot, n *model.Node) []*model.Problem {
	for other := range db.Nodes() {
		switch {
		case other.Hostname == n.Hostname:
		case other.DataIP == n.DataIP && n.DataIP.IsValid():
			return warnf("dataIp %s of %s is also used by %s: tunnels reach only one of them", n.DataIP, model.RefOf(n), model.RefOf(other))
		case other.ManagementIP == n.ManagementIP && n.ManagementIP.IsGlobalUnicast() && n.HasRole() && other.HasRole():
			return warnf("managementIp %s of %s is also used by %s: the servers take one Open vSwitch for both, so give each node its own address",
				n.ManagementIP, model.RefOf(n), model.RefOf(other))
		}
	}
	return nil
}
