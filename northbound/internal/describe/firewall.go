package describe

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/diagnosis"
)

// firewallPolicy adds what a policy selects, and the VMs that can send past it.
func (d *details) firewallPolicy(db state.Snapshot, p *model.FirewallPolicy) {
	if p.SelectsAll() {
		d.add("selects", "all ports")
	}
	ports := slices.Collect(db.PortsSelectedBy(p))
	vms := vmNames(ports)
	d.addWorkloads(vms)
	plain := slices.DeleteFunc(slices.Clone(ports), func(port *model.Port) bool { return !db.EscapesPolicies(port) })
	if len(plain) > 0 {
		d.add("VMs with unfiltered interfaces in plain networks", vmNames(plain)...)
	}
	if others := unselectedPorts(db, p, vms); len(others) > 0 {
		d.add("VMs with ports that it does not select", vmNames(others)...)
	}
	unfiltered := slices.DeleteFunc(ports, func(port *model.Port) bool { return len(port.ForeignInterfaces) == 0 })
	if len(unfiltered) > 0 {
		d.add("VMs with interfaces outside kvnet", vmNames(unfiltered)...)
	}
}

// unselectedPorts returns the ports of some VMs that a policy does not select. vms must be sorted.
func unselectedPorts(db state.Snapshot, policy *model.FirewallPolicy, vms []string) (ports []*model.Port) {
	for port := range db.Ports() {
		if _, found := slices.BinarySearch(vms, diagnosis.VMName(port)); found && !policy.Selects(port) {
			ports = append(ports, port)
		}
	}
	return ports
}

// vmNames lists the VMs of ports once each. A policy spans tenants, so the names include the namespace.
func vmNames(ports []*model.Port) (names []string) {
	for _, port := range ports {
		name := diagnosis.VMName(port)
		if port.VMName == "" {
			name = port.Key()
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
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
