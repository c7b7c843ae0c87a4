package state

import (
	"iter"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/netid"
)

// This file says which object holds a MAC or an address that several want.

// oldest returns the oldest of some objects, or nil.
func oldest[T model.Object](objects iter.Seq[T]) (first T) {
	found := false
	for o := range objects {
		if !found || model.Older(o, first) {
			first, found = o, true
		}
	}
	return first
}

// RouterMAC returns the MAC that a router uses in its networks: its own, or its substitute while an
// older router or port has that. No two routers use one MAC, so on a gateway it identifies the
// router. It is zero if the router has none, or if both are taken.
func (v View) RouterMAC(r *model.Router) model.MAC { return v.routerMAC(r, false) }

// ActiveRouterMAC is RouterMAC for rules: it also avoids a MAC that is held down for another router.
func (v View) ActiveRouterMAC(r *model.Router) model.MAC { return v.routerMAC(r, true) }

func (v View) routerMAC(r *model.Router, active bool) model.MAC {
	if r.MAC.IsZero() || r.MAC.IsMulticast() {
		return r.MAC
	}
	for _, mac := range []model.MAC{r.MAC, r.SubstituteMAC()} {
		if active && v.holdDownAgainst(r, netid.MAC(mac), everywhere) != nil {
			continue
		}
		if holder := v.HolderOfMAC(mac); holder == nil || !model.Older(holder, r) {
			return mac
		}
	}
	return model.MAC{}
}

// HolderOfMAC returns the oldest port or router with a MAC, or nil. A router's substitute counts too.
func (v View) HolderOfMAC(mac model.MAC) (holder model.Object) {
	v.family = model.IPv4 // objects without IPv6 hold their MACs too
	if p := v.Port(mac); p != nil {
		holder = p
	}
	for _, index := range []*secondary[*model.Router]{routerByMAC, routerBySubstitute} {
		if r := oldest(list(v, typed(v.t).routers, index, mac.String())); r != nil && (holder == nil || model.Older(r, holder)) {
			holder = r
		}
	}
	return holder
}

// PortWithMAC returns the port whose own MAC it is, else the oldest that lists it as an allowed one, or nil.
// Ports of other tenants may list it too.
func (v View) PortWithMAC(mac model.MAC) *model.Port {
	if p := v.Port(mac); p != nil {
		return p
	}
	return oldest(list(v, typed(v.t).ports, portByAllowedMAC, mac.String()))
}

// PortsAllowingMAC iterates over the ports of a network that list a MAC as an allowed one.
func (v View) PortsAllowingMAC(networkID string, mac model.MAC) iter.Seq[*model.Port] {
	v.family = model.IPv4
	return list(v, typed(v.t).ports, portByNetworkMAC, mac.String()+networkID)
}

// PortsAllowingMACAnywhere is PortsAllowingMAC for all networks.
func (v View) PortsAllowingMACAnywhere(mac model.MAC) iter.Seq[*model.Port] {
	v.family = model.IPv4
	return list(v, typed(v.t).ports, portByAllowedMAC, mac.String())
}

// FirstToAllowMAC returns the oldest port that lists a MAC in a network or in another on its wire, or nil.
func (v View) FirstToAllowMAC(networkID string, mac model.MAC) *model.Port {
	v.family = model.IPv4
	wire := []string{networkID}
	if n := v.Network(networkID); n != nil {
		wire = v.AddressSpace(n, func(other *model.Network) bool { return oldest(v.PortsAllowingMAC(other.ID, mac)) != nil })
	}
	var ports []*model.Port
	for _, id := range wire {
		ports = slices.AppendSeq(ports, v.PortsAllowingMAC(id, mac))
	}
	return oldest(slices.Values(ports))
}

// IsNextHopMAC reports whether a MAC was written or learned for a router's upstream router.
func (v View) IsNextHopMAC(mac model.MAC) bool {
	v.family = model.IPv4
	written := oldest(list(v, typed(v.t).routers, routerByPeerMAC, mac.String()))
	learned := oldest(list(v, typed(v.t).routerStatuses, routerStatusByPeerMAC, mac.String()))
	return written != nil || learned != nil
}

// RouterByMAC returns the router that uses a MAC in its networks, or nil.
func (v View) RouterByMAC(mac model.MAC) *model.Router {
	if r, ok := v.HolderOfMAC(mac).(*model.Router); ok && v.ActiveRouterMAC(r) == mac {
		return v.Router(r.Name)
	}
	return nil
}

// RouterBySNAT returns the oldest router with an address in an external network, or nil.
func (v View) RouterBySNAT(networkID string, ip netip.Addr) *model.Router {
	if v.family == model.IPv6 {
		return v.routerByAddress6(networkID, ip)
	}
	return oldest(v.RoutersBySNAT(networkID, ip))
}

// PortByAddress returns the oldest port of a network whose own address is ip, or nil.
func (v View) PortByAddress(networkID string, ip netip.Addr) *model.Port {
	if v.family == model.IPv6 {
		return v.portByAddress6(networkID, ip)
	}
	return oldest(v.PortsByAddress(networkID, ip))
}

// HolderOfAddress returns the port to which packets for an address of a network go: the one whose own
// address it is, else the one that holds it as a virtual address. nil: there is none.
func (v View) HolderOfAddress(networkID string, ip netip.Addr) *model.Port {
	if p := v.PortByAddress(networkID, ip); p != nil {
		return p
	}
	for key := range v.PortStatusesByVirtualIP(networkID, ip) {
		if p := v.PortByKey(key); p != nil && p.NetworkID == networkID && p.Allows(ip) && v.PortStatus(p) != nil {
			return p
		}
	}
	return nil
}

// PortStatusesByVirtualIP iterates over the keys of the statuses that list a virtual address.
func (v View) PortStatusesByVirtualIP(networkID string, ip netip.Addr) iter.Seq[string] {
	return names(v, typed(v.t).portStatuses, portStatusByVirtualIP, addressKey(networkID, ip))
}

// PortOfFloatingIP returns the port that a floating IP stands for, or nil. The floating IP names a VM
// with a port behind its router. The fixed address is that port's own, or a virtual address that the
// port is allowed: then the result is whichever port holds it now, or the VM's until one does.
func (v View) PortOfFloatingIP(f *model.FloatingIP) *model.Port {
	r := v.Router(f.RouterName)
	if r == nil || f.VMName == nil || *f.VMName == "" || !f.FixedIP.IsValid() {
		return nil
	}
	var virtual *model.Port
	for p := range v.PortsByVM(*f.VMName) {
		if !slices.Contains(r.Internal, p.NetworkID) || p.IP != f.FixedIP && !p.Allows(f.FixedIP) {
			continue
		}
		if p.IP != f.FixedIP && v.Network(p.NetworkID).IsPlain() { // It would stand in for the VM's port that has the address.
			continue
		}
		switch holder := v.HolderOfAddress(p.NetworkID, f.FixedIP); {
		case p.IP == f.FixedIP && holder.MAC == p.MAC:
			return p
		case holder == nil:
			virtual = p
		case holder.IP != f.FixedIP:
			virtual = holder
		}
	}
	return virtual
}
