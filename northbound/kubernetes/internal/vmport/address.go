package vmport

import (
	"errors"
	"fmt"
	"net/netip"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/reserved"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file decides which addresses VMs get on request, and when a VM loses its own.
// The store checks requests once more in its transaction, and reports a lost race as a conflict.

// holder returns the use of an address by the interface.
func (r *request) holder(ip netip.Addr, role ipam.Role) ipam.Holder {
	return ipam.Holder{Network: r.attachment.network, Addr: ip, Role: role, Key: r.MAC.String()}
}

// owns reports whether a holder is the stored port of the interface, whose MAC or network may be about to change.
func (r *request) owns(h ipam.Holder) bool {
	return r.old != nil && (h.Role == ipam.Port || h.Role == ipam.Allowed) && h.Key == r.old.Key()
}

// lostTo reports whether a holder in another network may have taken an address of the stored port while the
// port's network was missing. Nothing said then on which physical network the address was reserved.
func (r *request) lostTo(db state.View, other ipam.Holder) bool {
	n := db.Network(r.old.NetworkID)
	return n != nil && other.Network != n.ID && other.Role != ipam.Node && model.Older(r.old, n) && model.Older(db.HolderObject(other), n)
}

// describe says what an address is that the interface cannot have. As under ONOS, a VM learns the names of
// other namespaces' VMs in an ONOS-style network in which it is no guest.
func (r *request) describe(db state.View, h ipam.Holder) string {
	if h.Role != ipam.Port || h.Network != r.attachment.network {
		return h.Describe(r.attachment.network)
	}
	p := db.PortByKey(h.Key)
	if (r.attachment.confined || !r.attachment.legacy) && p.Origin.Namespace != r.vm.Namespace {
		return "in use by a " + p.WorkloadKind() + " in another namespace"
	}
	return "in use by " + nameFor(r.vm, p)
}

// checkAddress refuses the address of a port if something else holds it, or if a guest in the network may
// not choose it. It clears an allocated address that is to be replaced.
func (r *request) checkAddress(next *model.Port) error {
	db := r.in.DB.View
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
	if err := r.claims.CheckRequest(r.vm, team.Claim{Network: next.NetworkID, Address: next.IP}); err != nil && !r.restoring {
		return err
	}
	if n == nil || !r.attachment.confined {
		return nil
	}
	if n.ExternalIPv4 && !decide.Usable(n, next.IP) {
		return fmt.Errorf("its address %s is not a host address of network %s (%s), or is its gateway", next.IP, n.ID, n.Prefix())
	}
	held := r.pod.isConfigured() || r.claims.HasReserved(r.vm, team.Claim{Network: n.ID, Address: next.IP})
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
func (r *request) checkReserved(db state.View, next *model.Port) error {
	for _, c := range reserved.OfPort(db, next, r.old) {
		err := fmt.Errorf("its address %s is %s, and kvnet responds for it", c.Addr, c.Describe(next.NetworkID))
		if !c.Stored {
			return err
		}
		r.warn(reservedAddress, "%v; give the VM another address", err)
	}
	return nil
}

// checkIPv6 refuses a new MAC or address that yields the IPv6 address of another holder, if the VM is a guest in the
// network. No team chooses an IPv6 address itself.
func (r *request) checkIPv6(db state.View, next *model.Port) error {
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
func (r *request) checkStoredAddress(db state.View, n *model.Network, next *model.Port) error {
	_, err := netip.ParseAddr(r.asked.IP)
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
		r.warn(addressInUse, "%v, which is older; change one of the two addresses", older)
	}
	return nil
}

// replacesUnusable reports whether a port needs another address because its network has another prefix or
// gateway now. A running VM in an ONOS-style network keeps its own: the definition may be edited at any
// time, and the VMs still reach each other.
func (r *request) replacesUnusable(n *model.Network, next *model.Port, allocated bool) bool {
	first, _ := decide.PoolRange(n)
	switch running := r.vm.IsStarted(); {
	case !first.IsValid() || decide.Usable(n, next.IP):
	case allocated && running && r.attachment.legacy:
		r.warn(outsideCIDR, "its address %s is not usable in network %s (%s); it gets another one when the VM is stopped", next.IP, n.ID, n.Prefix())
	case allocated:
		return true
	}
	return false
}

// addressesOf returns the addresses of an interface, and notes each that the VM asks for and does not get now.
func (r *request) addressesOf() source.Addressing {
	vm, current := r.vm.VM, r.current()
	asked := r.asked
	if r.restoring {
		granted, _ := grantedAddresses(r.in, r.vm, r.attachment, asked.Allowed, nil)
		return source.Addressing{IP: asked.IP, MACs: asked.MACs, Allowed: r.exclusiveOnWire(granted)}
	}
	allowed, refused := grantedAddresses(r.in, r.vm, r.attachment, asked.Allowed, current)
	for _, p := range refused {
		switch {
		case r.attachment.legacy:
			r.warn(diagnosis.RequestRefused, "allowedAddresses: %s is refused: it is not within the %s of network %s, which belongs to another namespace", p, source.GrantKey, r.attachment.network)
		case team.IsProvider(r.attachment.network):
			r.warn(diagnosis.RequestRefused, "allowedAddresses: %s is refused: it is not within the grantedAddresses of ProviderNetwork %s", p, r.Network)
		default:
			r.warn(diagnosis.RequestRefused, "allowedAddresses: %s is refused: network %s does not belong to this namespace", p, r.attachment.network)
		}
	}
	out := source.Addressing{IP: asked.IP, Allowed: r.availableAllowed(r.exclusiveOnWire(allowed)), MACs: asked.MACs}
	// A running guest keeps using its lease, and port security would drop its packets.
	edited := vm.Running && asked.IP != vm.Started.For(r.entry).IP
	if ip, err := netip.ParseAddr(asked.IP); err == nil && edited && current != nil && current.IP.IsValid() && current.IP != ip {
		out.IP = current.IP.String()
		r.warn(diagnosis.NeedsRestart, "ipAddress %s takes effect at the VM's next start; the running instance keeps %s", ip, current.IP)
		if r.in.DB.PortByAddress(current.NetworkID, ip) != nil {
			r.warn(diagnosis.RequestRefused, "ipAddress %s is in use by another VM: unless that changes, the interface has no port after the next start", ip)
		}
	}
	return out
}

// requestFormerAddress has a new port request the address that its interface has had, if that is available.
// From its next write on, the address counts as allocated again.
func (r *request) requestFormerAddress(next *model.Port) {
	former := team.Claim{Network: r.former.Network, Address: r.former.Address}
	requested := next.IP.IsValid() && !r.restoring // a running guest may not have the address of its spec yet
	if kept, _ := r.claims.ReservedAddress(r.vm, r.Name); kept.Network == next.NetworkID && !r.restoring {
		former = kept
		requested = requested && !r.vm.VM.Running
	}
	if r.current() != nil || requested || !former.HasValue() || former.Network != next.NetworkID {
		return
	}
	asBefore := *next
	asBefore.IP = former.Address
	asBefore.IPGiven = false
	db := r.in.DB.View
	err := errors.Join(r.checkAddress(&asBefore), r.checkReserved(db, &asBefore))
	switch n := db.Network(next.NetworkID); {
	case asBefore.IP == next.IP:
		return
	case n == nil || !decide.Usable(n, former.Address):
		err = errors.New("the network has another prefix or gateway now")
	case err == nil && !r.restoring && r.claims.IsOutranked(r.vm, former):
		err = claim.ErrOutranked
	}
	if err != nil {
		r.lost = append(r.lost, Lost{r.vm, former, err})
		return
	}
	*next = asBefore
}
