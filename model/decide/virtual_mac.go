package decide

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// SentFrom returns the statuses that change when a port, which may be nil, sends from an allowed MAC that it shares.
// It gains the MAC, and with it the virtual addresses that were announced from there: neighbours do not ask for those again.
func SentFrom(db state.Snapshot, p *model.Port, mac model.MAC) (changed []*model.PortStatus) {
	if p == nil || !slices.Contains(p.AllowedMACs, mac) {
		return nil
	}
	ports := slices.Collect(db.PortsAllowingMAC(p.NetworkID, mac))
	old := db.PortStatus(p)
	if old == nil {
		old = namedPlace(db, p)
	}
	if len(ports) < 2 || old.NetworkID != p.NetworkID {
		return nil
	}
	next := withoutVirtual(old, netip.Addr{})
	for _, other := range ports {
		st := db.PortStatus(other)
		if st == nil || other.MAC == p.MAC {
			continue
		}
		left, addresses := withoutMAC(st, mac)
		if len(addresses) > 0 || slices.Contains(st.HeldMACs, mac) {
			changed = append(changed, left)
		}
		for _, ip := range addresses {
			if mayHold(db, p, ip) && !slices.Contains(next.VirtualIPs, ip) && len(next.VirtualIPs) < model.MaxVirtualAddresses {
				addVirtual(next, ip, mac)
			}
		}
	}
	if !slices.Contains(old.HeldMACs, mac) {
		next.HeldMACs = append(slices.Clone(old.HeldMACs), mac)
	} else if len(changed) == 0 {
		return nil
	}
	return append(changed, next)
}

// withoutMAC returns a status that lacks an allowed MAC, and the virtual addresses that it loses with it.
func withoutMAC(old *model.PortStatus, mac model.MAC) (next *model.PortStatus, lost []netip.Addr) {
	next = withoutVirtual(old, netip.Addr{})
	next.HeldMACs = nil
	for _, other := range old.HeldMACs {
		if other != mac {
			next.HeldMACs = append(next.HeldMACs, other)
		}
	}
	for _, v := range old.VirtualMACs {
		if v.MAC == mac {
			next = withoutVirtual(next, v.IP)
			lost = append(lost, v.IP)
		}
	}
	return next, lost
}
