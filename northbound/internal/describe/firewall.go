package describe

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// firewallPolicy adds what a policy selects, and the VMs that can send past it.
func (d *details) firewallPolicy(db state.Snapshot, p *model.FirewallPolicy) {
	if p.SelectsAll() {
		d.add("selects", "all ports")
	}
	ports := slices.Collect(db.PortsSelectedBy(p))
	d.addWorkloads(slices.Compact(shownNames(slices.Values(ports))))
	plain := slices.DeleteFunc(slices.Clone(ports), func(port *model.Port) bool { return !db.EscapesPolicies(port) })
	if len(plain) > 0 {
		d.add("VMs with unfiltered interfaces in plain networks", slices.Compact(shownNames(slices.Values(plain)))...)
	}
	unfiltered := slices.DeleteFunc(ports, func(port *model.Port) bool { return len(port.ForeignInterfaces) == 0 })
	if len(unfiltered) > 0 {
		d.add("VMs with interfaces outside kvnet", slices.Compact(shownNames(slices.Values(unfiltered)))...)
	}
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
