package decide

import (
	"net/netip"

	"kvnet/model"
	"kvnet/model/state"
)

// Declined returns the status of a port whose VM has declined an address by DHCP, or has accepted its own if ip is
// invalid. It returns nil if nothing changes.
func Declined(db state.Snapshot, mac model.MAC, ip netip.Addr) *model.PortStatus {
	p := db.Port(mac)
	if p == nil || ip.IsValid() && ip != p.IP {
		return nil
	}
	next := namedPlace(db, p)
	if old := db.PortStatus(p); old != nil {
		*next = *old
		next.Meta = model.Meta{}
	}
	if next.Declined == ip || next.NetworkID != p.NetworkID {
		return nil
	}
	next.Declined = ip
	return next
}
