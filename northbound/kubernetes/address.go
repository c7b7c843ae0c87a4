package kubernetes

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/internal/ipam"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/internal/reserved"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file decides which addresses VMs and ONOS-style objects get on request, and when a VM loses its own.
// The store checks requests once more in its transaction, and reports a lost race as a conflict.

// checkAddresses refuses a new address of an ONOS-style object that has a rival.
func checkAddresses(db state.View, old, next model.Object) error {
	own := func(h ipam.Holder) bool {
		return old != nil && h.Key == old.Key() && db.HolderObject(h).Kind() == old.Kind()
	}
	for _, h := range db.AddressesGained(old, next) {
		if rival, ok := decide.AddressRival(db, h, own); ok && !h.Role.IsRouting() {
			return fmt.Errorf("address %s of network %s is in use: it is %s", h.Addr, h.Network, rival.Describe(h.Network))
		}
	}
	return nil
}

// holder returns the use of an address by the interface.
func (r *portRequest) holder(ip netip.Addr, role ipam.Role) ipam.Holder {
	return ipam.Holder{Network: r.attachment.network, Addr: ip, Role: role, Key: r.mac.String()}
}

// owns reports whether a holder is the stored port of the interface, whose MAC or network may be about to change.
func (r *portRequest) owns(h ipam.Holder) bool {
	return r.old != nil && (h.Role == ipam.Port || h.Role == ipam.Allowed) && h.Key == r.old.Key()
}

// lostTo reports whether a holder in another network may have taken an address of the stored port while the
// port's network was missing. Nothing said then on which physical network the address was reserved.
func (r *portRequest) lostTo(db state.View, other ipam.Holder) bool {
	n := db.Network(r.old.NetworkID)
	return n != nil && other.Network != n.ID && other.Role != ipam.Node && model.Older(r.old, n) && model.Older(db.HolderObject(other), n)
}

// describe says what an address is that the interface cannot have. Only a VM that is no guest learns the
// names of other namespaces' VMs, and only in its own network.
func (r *portRequest) describe(db state.View, h ipam.Holder) string {
	if h.Role != ipam.Port || h.Network != r.attachment.network {
		return h.Describe(r.attachment.network)
	}
	p := db.PortByKey(h.Key)
	if r.attachment.confined && p.Origin.Namespace != r.vm.Namespace {
		return "in use by a VM in another namespace"
	}
	return fmt.Sprintf("in use by VM %q", nameFor(r.vm, p))
}

// availableAllowed returns allowed addresses without the new single ones that are in use in another network
// of the address space or for which kvnet responds, and notes those.
func (m *mirror) availableAllowed(r *portRequest, allowed []netip.Prefix) []netip.Prefix {
	db, stored := m.db.Snapshot().View, map[netip.Prefix]bool{}
	if current := r.current(); current != nil {
		for _, p := range current.AllowedAddresses {
			stored[p] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(allowed), func(p netip.Prefix) bool {
		if !p.IsSingleIP() {
			return false
		}
		others := slices.Collect(db.AddressConflicts(r.holder(p.Addr(), ipam.Allowed)))
		for _, other := range decide.IPv6Holders(db, r.attachment.network, p.Addr()) {
			if other.Network != r.attachment.network && r.holder(p.Addr(), ipam.Allowed).Conflicts(other) {
				others = append(others, other)
			}
		}
		if h, ok := reserved.Holder(db, r.attachment.network, p.Addr()); ok && !stored[p] {
			others = append(others, h)
		}
		for _, other := range others {
			if !r.owns(other) && (!stored[p] || r.lostTo(db, other)) {
				r.note("allowedAddresses: %s is refused: it is %s", p.Addr(), r.describe(db, other))
				return true
			}
		}
		return false
	})
}

// checkAddress refuses the address of a port if something else holds it, or if a guest in the network may
// not choose it. It clears an allocated address that is to be replaced.
func (m *mirror) checkAddress(r *portRequest, next *model.Port) error {
	db := m.db.Snapshot().View
	if err := r.checkIPv6(db, next); err != nil || !next.IP.IsValid() {
		return err
	}
	n := db.Network(next.NetworkID)
	if current := r.current(); current != nil && current.IP == next.IP {
		return r.checkStoredAddress(db, n, next)
	}
	if rival, ok := decide.AddressRival(db, r.holder(next.IP, ipam.Port), r.owns); ok {
		return fmt.Errorf("its address %s is %s", next.IP, r.describe(db, rival))
	}
	if err := m.teams.checkRequest(r.vm, team.Claim{Network: next.NetworkID, Address: next.IP}); err != nil && !r.restoring {
		return err
	}
	if n == nil || !r.attachment.confined {
		return nil
	}
	if n.ExternalIPv4 && !decide.Usable(n, next.IP) {
		return fmt.Errorf("its address %s is not a host address of network %s (%s), or is its gateway", next.IP, n.ID, n.Prefix())
	}
	held := m.teams.reservations.Held(string(r.vm.UID), team.Claim{Network: n.ID, Address: next.IP})
	anywhere := (r.restoring || held || n.ExternalIPv4) && decide.Usable(n, next.IP)
	if !anywhere && !decide.InPool(n, next.IP) {
		return fmt.Errorf("its address %s is outside of the pool of network %s, which does not belong to this namespace", next.IP, n.ID)
	}
	for other := range db.AddressHolders(n.ID, next.IP) {
		if !r.owns(other) {
			return fmt.Errorf("its address %s is reserved in network %s, which does not belong to this namespace", next.IP, n.ID)
		}
	}
	return nil
}

// checkReserved refuses a new address for which kvnet itself responds. One that the port has already stays, with a note.
func (r *portRequest) checkReserved(db state.View, next *model.Port) error {
	for _, c := range reserved.OfPort(db, next, r.old) {
		err := fmt.Errorf("its address %s is %s, and kvnet responds for it", c.Addr, c.Describe(next.NetworkID))
		if !c.Stored {
			return err
		}
		r.note("%w; give the VM another address", err)
	}
	return nil
}

// checkIPv6 refuses a new MAC or address that yields the IPv6 address of another holder, if the VM is a guest in the
// network. No team chooses an IPv6 address itself.
func (r *portRequest) checkIPv6(db state.View, next *model.Port) error {
	a, current := db.Network(next.NetworkID).Addressing6(), r.current()
	if !a.Prefix.IsValid() || current != nil && current.IP == next.IP && current.MAC == next.MAC {
		return nil
	}
	if next.IP.Is6() && !r.attachment.legacy {
		return fmt.Errorf("ipAddress %s is not an IPv4 address, from which the IPv6 address follows", next.IP)
	}
	if !r.attachment.confined {
		return nil
	}
	for _, ip := range []netip.Addr{a.OfPort(next), next.LinkLocalAddress()} {
		for _, other := range decide.IPv6Holders(db, next.NetworkID, ip) {
			if !r.owns(other) {
				return fmt.Errorf("its IPv6 address %s is reserved in network %s, which does not belong to this namespace", ip, next.NetworkID)
			}
		}
	}
	return nil
}

// checkStoredAddress is checkAddress for the address that the port has already. n may be nil. A duplicate
// that REST or an earlier release has stored stays, unless it never worked.
func (r *portRequest) checkStoredAddress(db state.View, n *model.Network, next *model.Port) error {
	_, err := netip.ParseAddr(nth(r.vm.vm.addresses[r.network], r.index).ip)
	allocated := next.IPGiven && err != nil
	if n != nil && r.replacesUnusable(n, next, allocated) {
		next.IP = netip.Addr{}
		return nil
	}
	var older error
	for other := range db.AddressConflicts(r.holder(next.IP, ipam.Port)) {
		if r.owns(other) {
			continue
		}
		taken := fmt.Errorf("its address %s is %s", next.IP, r.describe(db, other))
		switch lost := r.lostTo(db, other); {
		case lost && allocated:
			next.IP = netip.Addr{}
			return nil
		case lost:
			return taken
		case !model.Older(db.HolderObject(other), r.old):
		case other.Network == next.NetworkID && other.Role == ipam.Port && !next.IPGiven:
			return taken
		case older == nil:
			older = taken
		}
	}
	if older != nil {
		r.note("%w, which is older; change one of the two addresses", older)
	}
	return nil
}

// replacesUnusable reports whether a port needs another address because its network has another prefix or
// gateway now. A running VM in an ONOS-style network keeps its own: the definition may be edited at any
// time, and the VMs still reach each other.
func (r *portRequest) replacesUnusable(n *model.Network, next *model.Port, allocated bool) bool {
	first, _ := decide.PoolRange(n)
	switch running := r.vm.isStarted(); {
	case !first.IsValid() || decide.Usable(n, next.IP):
	case allocated && running && r.attachment.legacy:
		r.note("its address %s is not usable in network %s (%s); it gets another one when the VM is stopped", next.IP, n.ID, n.Prefix())
	case allocated:
		return true
	case !r.attachment.legacy && !n.Prefix().Contains(next.IP):
		r.note("ipAddress %s is outside of network %s (%s): change or remove it", next.IP, n.ID, n.Prefix())
	case !r.attachment.legacy && next.IP != n.GatewayIP:
		r.note("ipAddress %s is not a host address of network %s (%s): change or remove it", next.IP, n.ID, n.Prefix())
	}
	return false
}

// noteReportedAddresses notes the addresses that the guest has, as after an import, and that port security drops.
func (m *mirror) noteReportedAddresses(r *portRequest, p *model.Port) {
	db := m.db.Snapshot()
	n := db.Network(p.NetworkID)
	if policy := db.Policy(); n == nil || policy != nil && !policy.Guard {
		return
	}
	for _, ip := range r.reported {
		var remedy string
		switch {
		case ip == p.IP || ip == n.Addressing6().OfPort(p) || p.Allows(ip), ip.Is6() && !n.CIDR6.Contains(ip):
			continue
		case ip.Is6():
			remedy = fmt.Sprintf("let it use only %s, or list the address in allowedAddresses of the annotation %s", n.Addressing6().OfPort(p), addressesAnnotation)
		case !n.Prefix().Contains(ip):
			remedy = fmt.Sprintf("let it use DHCP, or attach the VM to a network with that address; this one is %s", n.Prefix())
		case r.attachment.confined && !n.ExternalIPv4 && !decide.InPool(n, ip):
			remedy = "let it use DHCP, or ask the network's owner for a pool with that address, or on a ProviderNetwork for ipv4Mode: External; then request it as ipAddress"
		default:
			remedy = fmt.Sprintf(`let it use DHCP, or give the VM's template the annotation %s: '[{"network":%q,"ipAddress":"%s"}]' and restart the VM`, addressesAnnotation, r.network, ip)
		}
		r.notes = append(r.notes, transient{fmt.Errorf("the guest has the address %s, whose packets port security drops: %s", ip, remedy)})
	}
}
