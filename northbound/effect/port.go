package effect

import (
	"fmt"

	"kvnet/model"
	"kvnet/model/state"
)

// groupWarnings says why a written security group doesn't hold, or not as it is written.
func groupWarnings(db state.Snapshot, g *model.SecurityGroup) (out []string) {
	if !db.Policy().Enforced() {
		out = append(out, "the security group has no effect: --security-groups is false")
	}
	for _, l := range g.Lists() {
		if l.Group != "" && l.Group != g.ID && db.SecurityGroup(l.Group) == nil {
			out = append(out, fmt.Sprintf("remoteGroupId: there is no security group %s yet", model.Shown(l.Group)))
		}
	}
	return out
}

// accessWarnings says what the security groups of a port mean for its VM, where that may
// surprise.
func accessWarnings(db state.Snapshot, p *model.Port) (out []string) {
	policy := db.Policy()
	switch {
	case !policy.Enforced():
		if len(p.SecurityGroups) > 0 {
			out = append(out, "securityGroups have no effect: --security-groups is false")
		}
	case len(p.SecurityGroups) > 0:
	case policy.Closed():
		out = append(out, "the port has no security group, so its VM has no traffic but DHCP and ARP")
	default:
		out = append(out, "the port has no security group and stays open until --security-groups=true is given")
	}
	for _, id := range p.SecurityGroups {
		if db.SecurityGroup(id) == nil {
			out = append(out, fmt.Sprintf("securityGroups: there is no security group %s yet", model.Shown(id)))
		}
	}
	if p.IP.Is6() && policy.Guarded() {
		out = append(out, fmt.Sprintf("ipAddress %s is not IPv4: the VM gets no DHCP lease, and may send IPv4 only from allowedAddresses", p.IP))
	}
	if len(p.AllowedAddresses) > 0 && !policy.Guarded() {
		out = append(out, "allowedAddresses have no effect: --guard is false, so the VM may send from any address")
	}
	return out
}

// portWarnings says why a written port can't work as it is written.
func portWarnings(db state.Snapshot, p *model.Port) []string {
	out := accessWarnings(db, p)
	if db.Network(p.NetworkID) == nil {
		out = append(out, fmt.Sprintf("networkId: there is no network %s yet", model.Shown(p.NetworkID)))
	}
	if r := db.RouterByMAC(p.MAC); r != nil {
		out = append(out, fmt.Sprintf("macAddress %s is that of router %s: the port has no effect", p.MAC, model.Shown(r.Name)))
	}
	if !p.IP.IsValid() {
		if !p.IPGiven {
			out = append(out, `the port has no ipAddress, so its VM gets none by DHCP; "auto" gives one`)
		}
		return out
	}
	for other := range db.PortsByAddress(p.NetworkID, p.IP) {
		if other.MAC != p.MAC {
			out = append(out, fmt.Sprintf("ipAddress %s is that of port %s, too", p.IP, other.MAC))
			break
		}
	}
	n := db.Network(p.NetworkID)
	if n == nil {
		return out
	}
	if p.IP == n.GatewayIP {
		out = append(out, fmt.Sprintf("ipAddress %s is the gateway of network %s", p.IP, model.Shown(n.ID)))
	}
	for _, a := range p.AllowedAddresses {
		if a.Contains(n.GatewayIP) {
			out = append(out, fmt.Sprintf("allowedAddresses: %s has the gateway of network %s in it, whose place the VM can take", a, model.Shown(n.ID)))
		}
	}
	if prefix := n.Prefix(); prefix.IsValid() && !prefix.Contains(p.IP) {
		out = append(out, fmt.Sprintf("ipAddress %s is outside of network %s, %s", p.IP, model.Shown(n.ID), prefix))
	}
	return out
}
