package describe

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

// firewallPolicy adds what a policy selects, and the VMs that can send past it.
func (d *details) firewallPolicy(db state.Snapshot, p *model.FirewallPolicy) {
	if p.SelectsAll() {
		d.add("selects", "all ports")
	}
	ports := slices.Collect(db.PortsSelectedBy(p))
	d.addWorkloads(vmNames(ports))
	plain := slices.DeleteFunc(slices.Clone(ports), func(port *model.Port) bool { return !db.EscapesPolicies(port) })
	d.addWorkloadsWith("unfiltered interfaces in plain networks", plain)
	d.addWorkloadsWith("ports that it does not select", unselectedPorts(db, p, ports))
	unfiltered := slices.DeleteFunc(ports, func(port *model.Port) bool { return len(port.ForeignInterfaces) == 0 })
	d.addWorkloadsWith("interfaces outside kvnet", unfiltered)
}

// addWorkloadsWith lists the VMs and the pods of ports that have a property, if there are any.
func (d *details) addWorkloadsWith(property string, ports []*model.Port) {
	vms, pods := splitWorkloads(vmNames(ports))
	if len(vms) > 0 {
		d.addLinks("VMs with "+property, vms...)
	}
	if len(pods) > 0 {
		d.addLinks("pods with "+property, pods...)
	}
}

// unselectedPorts returns the other ports of the VMs that a policy selects. A port from REST or a file may have
// no namespace, and can then belong to any VM of its name.
func unselectedPorts(db state.Snapshot, policy *model.FirewallPolicy, selected []*model.Port) (ports []*model.Port) {
	names := map[string]bool{}
	paths := map[string]bool{}
	for _, port := range selected {
		names[port.VMName] = true
		paths[diagnosis.VMName(port)] = true
	}
	delete(names, "") // ports without a VM have nothing in common
	for name := range names {
		for port := range db.PortsByVM(name) {
			path := diagnosis.VMName(port)
			sameVM := paths[path] || paths[name] || path == name
			if sameVM && !policy.Selects(port) {
				ports = append(ports, port)
			}
		}
	}
	return ports
}

// vmNames lists the VMs of ports once each. A policy spans tenants, so the names include the namespace.
func vmNames(ports []*model.Port) (links []api.Link) {
	for _, port := range ports {
		name := diagnosis.VMName(port)
		if port.VMName == "" {
			name = port.Key()
		}
		links = append(links, api.LinkTo(model.RefOf(port), name))
	}
	slices.SortFunc(links, compareLinks)
	return slices.CompactFunc(links, func(a, b api.Link) bool { return a.Text == b.Text })
}

// firewallPoliciesOf adds the policies of a port in the order in which they decide, if it has any.
func (d *details) firewallPoliciesOf(db state.Snapshot, port *model.Port) {
	policies, names := db.FirewallPoliciesOf(port)
	for _, p := range policies {
		names = append(names, p.Name)
	}
	if len(names) > 0 {
		d.add("firewall policies", names...)
	}
	if policy := db.QuarantinedBy(port); policy != "" {
		d.add("quarantined by", policy)
	}
}
