package decide

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// mayHold reports whether a port may hold a virtual address: one that it is allowed, that lies in its
// network, and that is neither the gateway's, a balancer's nor a port's own.
func mayHold(snap state.Snapshot, p *model.Port, ip netip.Addr) bool {
	db := snap.In(model.FamilyOf(ip))
	n := db.Network(p.NetworkID)
	if n == nil || !p.Allows(ip) || !n.Prefix().Contains(ip) || ip == n.GatewayIP || db.PortByAddress(n.ID, ip) != nil {
		return false
	}
	for name := range db.LoadBalancersByVIP(ip) {
		if db.LoadBalancer(name).NetworkID == n.ID {
			return false
		}
	}
	return true
}

// Announced returns the statuses that change when the VM of a port has announced an address: the
// port gains it as a virtual address, and its former holder loses it. It returns none if the port
// holds the address already or may not.
func Announced(db state.Snapshot, mac model.MAC, ip netip.Addr) (changed []*model.PortStatus) {
	p := db.Port(mac)
	if p == nil || !mayHold(db, p, ip) {
		return nil
	}
	next := namedPlace(db, p)
	if old := db.PortStatus(p); old != nil {
		if old.NetworkID != p.NetworkID || slices.Contains(old.VirtualIPs, ip) {
			return nil
		}
		*next = *old
		next.Meta = model.Meta{}
	}
	kept := next.VirtualIPs[max(0, len(next.VirtualIPs)+1-model.MaxVirtualIPs):]
	next.VirtualIPs = append(slices.Clone(kept), ip)
	for key := range db.PortStatusesByVirtualIP(p.NetworkID, ip) {
		if old, ok := db.Get(model.KindPortStatus, key).(*model.PortStatus); ok && key != p.Key() {
			former := *old
			former.Meta, former.VirtualIPs = model.Meta{}, nil
			for _, other := range old.VirtualIPs {
				if other != ip {
					former.VirtualIPs = append(former.VirtualIPs, other)
				}
			}
			changed = append(changed, &former)
		}
	}
	return append(changed, next)
}
