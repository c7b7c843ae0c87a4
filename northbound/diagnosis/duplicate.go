package diagnosis

import (
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// floatingIPRank says what decides between two floating IPs of one VM address.
func floatingIPRank(db state.Snapshot) string {
	if db.Policy().RanksFloatingIPsByAge() {
		return "older"
	}
	return "first by id"
}

// sharedFixedIP says that another floating IP of the same VM address comes first.
func sharedFixedIP(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	if !f.FloatingIP.Is4() || db.PortOfFloatingIP(f) == nil {
		return nil
	}
	if first := handlers.FirstFloatingIP(db.View, f); first != nil {
		return lint.Found("the floating IP has no effect: {fixedIp} %s can have only one, and has %s (%s), which is %s",
			f.FixedIP, lint.Name(f, first), first.FloatingIP, floatingIPRank(db))
	}
	return nil
}

// takenFixedIP is sharedFixedIP for the floating IP that comes first.
func takenFixedIP(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	if !f.FloatingIP.Is4() || db.PortOfFloatingIP(f) == nil || handlers.FirstFloatingIP(db.View, f) != nil {
		return nil
	}
	for other := range db.FloatingIPsByFixed(f.FixedIP.String()) {
		if f.CompetesWith(other) && db.PortOfFloatingIP(other) != nil {
			return lint.Found("%s (%s) has no effect now: {fixedIp} %s can have only one floating IP, and this one is %s",
				lint.Name(f, other), other.FloatingIP, f.FixedIP, floatingIPRank(db))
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
func sharedNameOfVM(db state.Snapshot, p *model.Port) lint.Findings {
	n := db.Network(p.NetworkID)
	if !hasLocalNames(n) || p.IsPod() || p.Addressless() || p.HostName() == "" {
		return nil
	}
	name := localNameOf(n, p.HostName(), p.Origin)
	for lb := range db.LoadBalancersByHostName(n.ID, name.label) {
		if localNameOf(n, lb.HostName(), lb.Origin) == name && !isOnlyMember(lb, p) {
			return lint.Found("the DNS name %s now leads to this VM instead of %s: rename one of them", name.in(n), lint.Name(p, lb))
		}
	}
	for other := range db.PortsByHostName(n.ID, name.label) {
		if other.MAC != p.MAC && other.VMName != p.VMName && !other.IsPod() && !other.Addressless() && localNameOf(n, other.HostName(), other.Origin) == name {
			return lint.Found("the DNS name %s is also that of %s, so clients reach either: make the names differ before the first dot",
				name.in(n), nameOfVM(p, other))
		}
	}
	return nil
}

// sharedNameOfLoadBalancer says that a VM has the DNS name of a load balancer.
func sharedNameOfLoadBalancer(db state.Snapshot, lb *model.LoadBalancer) lint.Findings {
	n := db.Network(lb.NetworkID)
	if !hasLocalNames(n) || lb.HostName() == "" {
		return nil
	}
	name := localNameOf(n, lb.HostName(), lb.Origin)
	for p := range db.PortsByHostName(n.ID, name.label) {
		if !p.IsPod() && !p.Addressless() && localNameOf(n, p.HostName(), p.Origin) == name && !isOnlyMember(lb, p) {
			return lint.Found("the DNS name %s leads to %s instead of the vip: rename one of them", name.in(n), nameOfVM(lb, p)).At("name")
		}
	}
	return nil
}

// isOnlyMember reports whether a load balancer only exposes one VM, after which it is then often named.
// A Service has no member while that VM is not ready.
func isOnlyMember(lb *model.LoadBalancer, p *model.Port) bool {
	return slices.Equal(lb.Members, []netip.Addr{p.IP}) || len(lb.Members) == 0 && lb.Origin.Kind == defaults.ServiceOrigin
}

// sharedNodeAddress warns of an address that a node has in common with another, as after a copy of its entry.
func sharedNodeAddress(db state.Snapshot, n *model.Node) lint.Findings {
	for _, other := range slices.Concat(slices.Collect(db.NodesByAddress(n.DataIP)), slices.Collect(db.NodesByAddress(n.ManagementIP))) {
		switch {
		case other.Hostname == n.Hostname:
		case other.DataIP == n.DataIP && n.DataIP.IsValid():
			return lint.Found("{dataIp} %s of %s is also used by %s: tunnels reach only one of them", n.DataIP, model.RefOf(n), lint.Name(n, other))
		case other.ManagementIP == n.ManagementIP && n.ManagementIP.IsGlobalUnicast() && n.HasRole() && other.HasRole():
			return lint.Found("{managementIp} %s of %s is also used by %s: the servers take one Open vSwitch for both, so give each node its own address",
				n.ManagementIP, model.RefOf(n), lint.Name(n, other))
		}
	}
	return nil
}
