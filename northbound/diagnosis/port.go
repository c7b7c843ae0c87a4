package diagnosis

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis/reserved"
)

// Warnings that many ports may have, for callers that summarise them.
const (
	PortOnAnyWorker = "the port has no deviceId and no interface has its MAC as attached-mac, so it is recognised by its MAC on all workers: " +
		"a VM on any unbound interface of the network can pose as it"
)

// ifGroupsOff returns a finding that begins with result if security groups are not enforced.
func ifGroupsOff(db state.Snapshot, result string) lint.Findings {
	if db.Policy().Enforced() {
		return nil
	}
	return lint.Found(result+": --security-groups is false").CausedBy(model.Ref{Kind: model.KindPolicy}, "securityGroups")
}

func unenforcedGroup(db state.Snapshot, _ *model.SecurityGroup) lint.Findings {
	return ifGroupsOff(db, "the security group has no effect")
}

// needsGroups warns of the fields that do nothing while security groups are not enforced.
func needsGroups(db state.Snapshot, o model.Object) lint.Findings {
	if p, ok := o.(*model.Port); ok && len(p.SecurityGroups) > 0 {
		return ifGroupsOff(db, "{securityGroups} have no effect")
	}
	if n, ok := o.(*model.Network); ok && n.ClusterIngress {
		return ifGroupsOff(db, "{clusterIngress} has no effect")
	}
	return nil
}

func closedPort(db state.Snapshot, p *model.Port) lint.Findings {
	if len(p.SecurityGroups) > 0 || !db.Policy().Enforced() {
		return nil
	}
	if !IsClosed(db, p) {
		return lint.Found("the port has no security group, so its %s has only the traffic that firewall policies allow", p.WorkloadKind())
	}
	return lint.Found("the port has no security group, so its %s has no traffic but DHCP and ARP", p.WorkloadKind())
}

// IsClosed reports whether neither a security group nor a firewall policy can allow any traffic of a port.
func IsClosed(db state.Snapshot, p *model.Port) bool {
	if len(p.SecurityGroups) > 0 || !db.Policy().Enforced() {
		return false
	}
	policies, _ := db.FirewallPoliciesOf(p)
	return !slices.ContainsFunc(policies, func(policy *model.FirewallPolicy) bool { return policy.Action == model.FirewallAllow })
}

// sourceWarnings says where port security does not treat the addresses of a port as they are written.
func sourceWarnings(db state.Snapshot, p *model.Port) (out lint.Findings) {
	policy := db.Policy()
	if p.IP.Is6() && policy.Guarded() {
		out.Add("{ipAddress} %s is not IPv4: the VM gets no DHCP lease, and may send IPv4 only from {allowedAddresses}", p.IP)
	}
	if len(p.AllowedAddresses) > 0 && !policy.Guarded() {
		out.Add("{allowedAddresses} only name virtual addresses and restrict nothing: --guard is false, so the VM may send from any address")
	}
	return out
}

// idleAllowedMACs warns of MACs that port security does not allow.
func idleAllowedMACs(db state.Snapshot, p *model.Port) (out lint.Findings) {
	for _, mac := range p.AllowedMACs {
		if why := handlers.WhyNotAllowed(db.View, p, mac); why != "" {
			out.Add("{allowedMacs}: %s has no effect, because it %s", mac, why)
		}
	}
	return out
}

// macsWithoutAddresses warns of nested machines that cannot send IP packets.
func macsWithoutAddresses(db state.Snapshot, p *model.Port) (out lint.Findings) {
	if len(p.AllowedMACs) > 0 && len(p.AllowedAddresses) == 0 && !p.Addressless() && db.Policy().Guarded() {
		out.Add("the machines with the {allowedMacs} have no address to send from: list their addresses in {allowedAddresses}")
	}
	return out
}

func portWithRouterMAC(db state.Snapshot, p *model.Port) lint.Findings {
	if r := db.RouterByMAC(p.MAC); r != nil {
		return lint.Found("{macAddress} %s is in use by the older %s: the port has no effect", p.MAC, lint.Name(p, r))
	}
	return nil
}

func addresslessPort(db state.Snapshot, p *model.Port) lint.Findings {
	if n := db.Network(p.NetworkID); p.Addressless() && (n == nil || n.ServesDHCP() && !n.ExternalIPv4) {
		return lint.Found(`the port has no {ipAddress}, so its DHCP requests go to a server in the network and it may use any free address; "auto" gives it one from kvnet`)
	}
	return nil
}

func declinedLease(db state.Snapshot, p *model.Port) lint.Findings {
	if why := DeclinedAddress(db.View, p); why != "" {
		return lint.Found("%s", why)
	}
	return nil
}

// clusterIngressWarnings says why the rules with cluster admit nobody to a port of a network with clusterIngress.
func clusterIngressWarnings(db state.Snapshot, p *model.Port) lint.Findings {
	if n := db.Network(p.NetworkID); n == nil || !n.ClusterIngress || p.IsPod() {
		return nil
	}
	hasRule := slices.ContainsFunc(p.SecurityGroups, func(id string) bool { return hasClusterRule(db.SecurityGroup(id)) })
	if !hasRule || db.PortStatus(p) == nil || db.PortStatus(p).Interface == "" {
		return nil
	}
	if p.Addressless() {
		return lint.Found("its rules with cluster have no effect: kvnet does not know the VM's address")
	}
	for other := range db.PortsByQualifiedVM(p.QualifiedVMName()) { // one interface of a VM is enough
		if st := db.PortStatus(other); VMName(other) == VMName(p) && st != nil && st.ClusterIngress != "" {
			return nil
		}
	}
	return lint.Found("its rules with cluster have no effect yet: the VM was started without {clusterIngress}, so restart or migrate it")
}

// DeclinedAddress says that the VM of a port refuses its lease, or returns "".
func DeclinedAddress(db state.View, p *model.Port) string {
	if !db.PortStatus(p).Declines(p) {
		return ""
	}
	return fmt.Sprintf("the VM declined %s (DHCPDECLINE), because another machine in the network uses it: "+
		"remove the address there, or give the VM another one", p.IP)
}

// addressWarnings compares the addresses of a port with those of its network. Without a router, a VM may
// be the gateway.
func addressWarnings(db state.Snapshot, p *model.Port) lint.Findings {
	n := db.Network(p.NetworkID)
	if n == nil {
		return nil
	}
	var out fieldtext.List
	gateway := handlers.GatewayAddress(db.View, n.ID)
	for h := range db.AddressHolders(n.ID, p.IP) {
		switch {
		case h.Role == ipam.Gateway && h.Network == n.ID && gateway == p.IP:
			out.Add("{ipAddress} %s is the gateway of network %s, where its router answers", p.IP, model.Shown(n.ID))
		case h.Role == ipam.Gateway && handlers.GatewayAddress(db.View, h.Network) == p.IP:
			out.Add("{ipAddress} %s is the gateway of %s on the same physical network, where its router answers", p.IP, nameOfNetwork(db, p, h.Network))
		case h.Role == ipam.VIP && h.Network == n.ID && p.IP.Is4():
			out.Add("{ipAddress} %s is the VIP of a load balancer in network %s, where its router answers", p.IP, model.Shown(n.ID))
		case h.Role == ipam.NextHop && db.Router(h.Key).Peer.MAC != p.MAC:
			out.Add("{ipAddress} %s is a router's {peerRouter.ip}, so the VM can receive that router's external traffic: "+
				"choose another address or, if the VM is the upstream router, write its MAC as {peerRouter.mac}", p.IP)
		}
	}
	for _, a := range p.AllowedAddresses {
		switch h, ok := reserved.Holder(db.View, n.ID, a.Addr()); {
		case !a.IsSingleIP():
		case a.Addr() == gateway && db.Policy().Guarded():
			out.Add("{allowedAddresses}: %s is the gateway of network %s, which its router keeps: ARP from the VM for it is dropped", gateway, model.Shown(n.ID))
		case ok && h.Network == n.ID: // addressConflicts warns of other networks
			out.Add("{allowedAddresses}: %s is %s, and kvnet responds for it: remove it", a.Addr(), h.Role)
		}
	}
	return lint.FromTexts(dedup.List(out))
}

// unboundPort says that the worker of a FLAT or VLAN port is not known.
func unboundPort(db state.Snapshot, p *model.Port) lint.Findings {
	if db.Network(p.NetworkID) == nil {
		return nil
	}
	// At the write, an interface that names the port is not bound to it yet. Without an unbound interface, nobody can pose as it.
	if handlers.MayBeAnywhere(db.View, p) && len(decide.InterfacesOf(db, p)) == 0 && len(handlers.FallbackSwitches(db.View)) > 0 {
		return lint.Found(PortOnAnyWorker)
	}
	return nil
}

func unknownDevice(db state.Snapshot, p *model.Port) lint.Findings {
	if db.Network(p.NetworkID) != nil && namesNoNode(db, p) {
		return lint.Found("{deviceId} %s is no node's integrationBridge, so the VM has no traffic: correct it, or leave it out", p.DeviceID)
	}
	return nil
}

func workerWithoutUplink(db state.Snapshot, p *model.Port) lint.Findings {
	n := db.Network(p.NetworkID)
	if n == nil || n.Type.IsTunnel() {
		return nil
	}
	node := db.Node(handlers.PlaceOf(db.View, p).Worker)
	if node != nil && (lacksUplink(node, n) || n.PhysicalNetwork != "" && hasNoUplink(db.View, node)) {
		return lint.Found("worker %s does not have {physicalNetwork} %s of network %s in its {phyIntfs}: the VM reaches only VMs on that worker",
			model.Shown(node.Hostname), model.Shown(n.PhysicalNetwork), model.Shown(n.ID)).At("networkId")
	}
	return nil
}

// namesNoNode reports whether a port's deviceId is wrong. Before the first node is written, none can be right.
func namesNoNode(db state.Snapshot, p *model.Port) bool {
	_, isSwitch := p.DeviceID.DPID()
	if !isSwitch || !db.Policy().Enforced() || handlers.PlaceOf(db.View, p).Worker != "" || len(decide.InterfacesOf(db, p)) > 0 {
		return false
	}
	return exists(db.Nodes())
}

// VMName returns the name of a port's VM with its namespace, if it or its network has one.
func VMName(p *model.Port) string { return defaults.VMPath(p.Origin.Namespace, p.VMName, p.NetworkID) }
