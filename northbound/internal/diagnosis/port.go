package diagnosis

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/internal/ipam"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/internal/defaults"
	"kvnet/northbound/internal/lint"
	"kvnet/northbound/internal/reserved"
)

// Warnings that many ports may have, for callers that summarise them.
const (
	PortStaysOpen   = "the port has no security group and stays open until --security-groups=true is given"
	PortOnAnyWorker = "the port has no deviceId and no interface has its MAC as attached-mac, so it is recognised by its MAC on all workers: " +
		"a VM on any unbound interface of the network can pose as it"
)

// groupWarnings says why a written security group doesn't hold, or not as it is written.
func groupWarnings(db state.Snapshot, g *model.SecurityGroup) []*model.Problem {
	return append(ifGroupsOff(db, "the security group has no effect"), warn(lint.MissingRemoteGroups(g, existsIn(db)))...)
}

func ifGroupsOff(db state.Snapshot, result string) []*model.Problem {
	if db.Policy().Enforced() {
		return nil
	}
	return warnOf(model.Ref{Kind: model.KindPolicy}, "securityGroups", result+": --security-groups is false")
}

// accessWarnings says what the security groups of a port mean for its VM, where that may
// surprise.
func accessWarnings(db state.Snapshot, p *model.Port) []*model.Problem {
	switch policy := db.Policy(); {
	case len(p.SecurityGroups) > 0:
		return ifGroupsOff(db, "securityGroups have no effect")
	case !policy.Enforced():
		return nil
	case policy.Closed():
		return warnOf(model.RefOf(p), "securityGroups", "the port has no security group, so its VM has no traffic but DHCP and ARP")
	}
	return []*model.Problem{{Code: model.CodePortOpen, Cause: model.RefOf(p), Field: "securityGroups", Message: PortStaysOpen}}
}

// sourceWarnings says where port security does not treat the addresses of a port as they are written.
func sourceWarnings(db state.Snapshot, p *model.Port) (out []string) {
	policy := db.Policy()
	if p.IP.Is6() && policy.Guarded() {
		out = append(out, fmt.Sprintf("ipAddress %s is not IPv4: the VM gets no DHCP lease, and may send IPv4 only from allowedAddresses", p.IP))
	}
	if len(p.AllowedAddresses) > 0 && !policy.Guarded() {
		out = append(out, "allowedAddresses only name virtual addresses and restrict nothing: --guard is false, so the VM may send from any address")
	}
	for _, mac := range p.AllowedMACs {
		if why := handlers.WhyNotAllowed(db.View, p, mac); why != "" {
			out = append(out, fmt.Sprintf("allowedMacs: %s has no effect, because it %s", mac, why))
		}
	}
	if len(p.AllowedMACs) > 0 && len(p.AllowedAddresses) == 0 && !p.Addressless() && policy.Guarded() {
		out = append(out, "the machines with the allowedMacs have no address to send from: list their addresses in allowedAddresses")
	}
	return out
}

// portWarnings says why a written port can't work as it is written.
func portWarnings(db state.Snapshot, p *model.Port) []*model.Problem {
	out := accessWarnings(db, p)
	for _, id := range p.SecurityGroups {
		if db.SecurityGroup(id) == nil {
			out = append(out, warnOf(model.Ref{Kind: model.KindSecurityGroup, Key: id}, "", lint.MissingGroup(id))...)
		}
	}
	out = append(out, warn(sourceWarnings(db, p))...)
	add := func(field, sentence string) { out = append(out, warnOf(model.RefOf(p), field, sentence)...) }
	n := db.Network(p.NetworkID)
	if n == nil {
		out = append(out, warnOf(model.Ref{Kind: model.KindNetwork, Key: p.NetworkID}, "", lint.MissingNetwork(p))...)
	}
	if r := db.RouterByMAC(p.MAC); r != nil {
		add("macAddress", fmt.Sprintf("macAddress %s is in use by the older %s: the port has no effect", p.MAC, model.NameFor(p, r)))
	}
	if p.Addressless() && (n == nil || n.ServesDHCP() && !n.ExternalIPv4) {
		add("", `the port has no ipAddress, so its DHCP requests go to a server in the network and it may use any free address; "auto" gives it one from kvnet`)
	}
	if w := DeclinedAddress(db.View, p); w != "" {
		add("ipAddress", w)
	}
	if n != nil && n.ClusterIngress {
		out = append(out, warn(clusterIngressWarnings(db, p))...)
	}
	if n != nil {
		out = slices.Concat(out, warn(addressWarnings(db, p, n)), workerWarnings(db, p, n))
	}
	return out
}

// clusterIngressWarnings says why the rules with cluster admit nobody to a port of a network with clusterIngress.
func clusterIngressWarnings(db state.Snapshot, p *model.Port) []string {
	hasRule := slices.ContainsFunc(p.SecurityGroups, func(id string) bool { return hasClusterRule(db.SecurityGroup(id)) })
	if !hasRule || db.PortStatus(p) == nil || db.PortStatus(p).Interface == "" {
		return nil
	}
	if p.Addressless() {
		return []string{"its rules with cluster have no effect: kvnet does not know the VM's address"}
	}
	for other := range db.PortsByVM(p.VMName) { // one interface of a VM is enough
		if st := db.PortStatus(other); VMName(other) == VMName(p) && st != nil && st.ClusterIngress != "" {
			return nil
		}
	}
	return []string{"its rules with cluster have no effect yet: the VM was started without clusterIngress, so restart or migrate it"}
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
func addressWarnings(db state.Snapshot, p *model.Port, n *model.Network) (out []string) {
	add := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	gateway := handlers.GatewayAddress(db.View, n.ID)
	for h := range db.AddressHolders(n.ID, p.IP) {
		switch {
		case h.Role == ipam.Gateway && h.Network == n.ID && gateway == p.IP:
			add("ipAddress %s is the gateway of network %s, where its router answers", p.IP, model.Shown(n.ID))
		case h.Role == ipam.Gateway && handlers.GatewayAddress(db.View, h.Network) == p.IP:
			add("ipAddress %s is the gateway of network %s on the same physical network, where its router answers", p.IP, model.Shown(h.Network))
		case h.Role == ipam.VIP && h.Network == n.ID && p.IP.Is4():
			add("ipAddress %s is the VIP of a load balancer in network %s, where its router answers", p.IP, model.Shown(n.ID))
		case h.Role == ipam.NextHop && db.Router(h.Key).Peer.MAC != p.MAC:
			add("ipAddress %s is a router's peerRouter.ip, so the VM can receive that router's external traffic: "+
				"choose another address or, if the VM is the upstream router, write its MAC as peerRouter.mac", p.IP)
		}
	}
	for _, a := range p.AllowedAddresses {
		switch h, ok := reserved.Holder(db.View, n.ID, a.Addr()); {
		case !a.IsSingleIP():
		case a.Addr() == gateway && db.Policy().Guarded():
			add("allowedAddresses: %s is the gateway of network %s, which its router keeps: ARP from the VM for it is dropped", gateway, model.Shown(n.ID))
		case ok && h.Network == n.ID: // addressConflicts warns of other networks
			add("allowedAddresses: %s is %s, and kvnet responds for it: remove it", a.Addr(), h.Role)
		}
	}
	return append(dedup.List(out), lint.OutsideNetwork(p, n)...)
}

// workerWarnings says that the worker of a FLAT or VLAN port is not known, or lacks the network's uplink.
func workerWarnings(db state.Snapshot, p *model.Port, n *model.Network) []*model.Problem {
	// At the write, an interface that names the port is not bound to it yet. Without an unbound interface, nobody can pose as it.
	if handlers.MayBeAnywhere(db.View, p) && len(decide.InterfacesOf(db, p)) == 0 && len(handlers.FallbackSwitches(db.View)) > 0 {
		return []*model.Problem{{Code: model.CodePortUnbound, Field: "deviceId", Message: PortOnAnyWorker}}
	}
	if namesNoNode(db, p) {
		return warnf("deviceId %s is no node's integrationBridge, so the VM has no traffic: correct it, or leave it out", p.DeviceID)
	}
	if node := db.Node(handlers.PlaceOf(db.View, p).Worker); node != nil && lacksUplink(node, n) {
		return warnf("worker %s does not have physicalNetwork %s of network %s in its phyIntfs: the VM reaches only VMs on that worker",
			model.Shown(node.Hostname), model.Shown(n.PhysicalNetwork), model.Shown(n.ID))
	}
	return nil
}

// namesNoNode reports whether a port's deviceId is wrong. Before the first node is written, none can be right.
func namesNoNode(db state.Snapshot, p *model.Port) bool {
	_, isSwitch := p.DeviceID.DPID()
	if !isSwitch || !db.Policy().Closed() || handlers.PlaceOf(db.View, p).Worker != "" || len(decide.InterfacesOf(db, p)) > 0 {
		return false
	}
	return exists(db.Nodes())
}

// VMName returns the name of a port's VM with its namespace, if it or its network has one.
func VMName(p *model.Port) string { return defaults.VMPath(p.Origin.Namespace, p.VMName, p.NetworkID) }
