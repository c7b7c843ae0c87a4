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

// Announced returns the statuses that change when an address is announced from a port's own or allowed MAC: the
// port gains it as a virtual address, and its former holder loses it. It returns none if the port
// holds the address at that MAC already, or may not hold it.
func Announced(db state.Snapshot, mac model.MAC, ip netip.Addr) (changed []*model.PortStatus) {
	return AnnouncedBy(db, db.PortWithMAC(mac), mac, ip)
}

// AnnouncedBy is Announced for a MAC that several ports may list. p may be nil.
func AnnouncedBy(db state.Snapshot, p *model.Port, mac model.MAC, ip netip.Addr) (changed []*model.PortStatus) {
	if p == nil || !mayHold(db, p, ip) {
		return nil
	}
	next := namedPlace(db, p)
	if old := db.PortStatus(p); old != nil {
		if old.NetworkID != p.NetworkID || slices.Contains(old.VirtualIPs, ip) && old.MACOf(ip) == mac {
			return nil
		}
		next = withoutVirtual(old, ip)
	}
	for len(next.VirtualIPs) >= model.MaxVirtualAddresses {
		next = withoutVirtual(next, next.VirtualIPs[0])
	}
	addVirtual(next, ip, mac)
	for key := range db.PortStatusesByVirtualIP(p.NetworkID, ip) {
		if old, ok := db.Get(model.KindPortStatus, key).(*model.PortStatus); ok && key != p.Key() {
			changed = append(changed, withoutVirtual(old, ip))
		}
	}
	return append(changed, next)
}

func addVirtual(st *model.PortStatus, ip netip.Addr, mac model.MAC) {
	st.VirtualIPs = append(st.VirtualIPs, ip)
	if mac != st.MAC {
		st.VirtualMACs = append(st.VirtualMACs, model.VirtualMAC{IP: ip, MAC: mac})
	}
}

// withoutVirtual returns a status that lacks a virtual address, and has lists of its own.
func withoutVirtual(old *model.PortStatus, ip netip.Addr) *model.PortStatus {
	next := *old
	next.Meta = model.Meta{}
	next.VirtualIPs = nil
	for _, other := range old.VirtualIPs {
		if other != ip {
			next.VirtualIPs = append(next.VirtualIPs, other)
		}
	}
	next.VirtualMACs = nil
	for _, other := range old.VirtualMACs {
		if other.IP != ip {
			next.VirtualMACs = append(next.VirtualMACs, other)
		}
	}
	return &next
}
