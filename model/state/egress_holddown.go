package state

import (
	"slices"

	"kvnet/model"
	"kvnet/model/netid"
)

// A host's conntrack knows a router of the node egress only by its address. So the hold-down of that address also names
// the hosts that may have entries for it.

var holdDownByEgressHost = by("egress-host", func(h *model.HoldDown) []string { return h.EgressHosts })

func (v View) egressHostsOf(router string) []string {
	if status := v.RouterStatus(router); status != nil {
		return status.EgressHosts
	}
	return nil
}

// takenEgressHoldDowns covers an edit that takes its address from a younger router on the node egress.
func (v View) takenEgressHoldDowns(old, next model.Object) []*model.HoldDown {
	has := v.externalAddressOf(next)
	if old == nil || !has.ip.Is4() || has == v.externalAddressOf(old) {
		return nil
	}
	holder := v.RouterBySNAT(has.network, has.ip)
	if holder == nil || holder.Name == has.router || !model.Older(old, holder) {
		return nil
	}
	hosts := v.egressHostsOf(holder.Name)
	if len(hosts) == 0 {
		return nil
	}
	return []*model.HoldDown{{Identifier: netid.Address(has.ip).String(), Holder: holder.Name, Life: holder.Created, Name: has.network, EgressHosts: hosts}}
}

// NeedsEgressCleanup reports whether one of a hold-down's EgressHosts must delete the conntrack entries of its address.
// It must not if the holder uses the address there again. That router's status then names the host for the next hold-down.
func (v View) NeedsEgressCleanup(h *model.HoldDown, hostname string) bool {
	address := netid.Parse(h.Identifier).Prefix.Addr()
	r := v.RouterBySNAT(h.Name, address)
	if r == nil || v.AddressHoldDown(r, h.Name, address) != nil {
		return true
	}
	status := v.RouterStatus(r.Name)
	return status == nil || status.Gateway != hostname
}

// HoldDownsOnEgressHost returns the hold-downs for which a host needs a cleanup.
func (v View) HoldDownsOnEgressHost(hostname string) []*model.HoldDown {
	holds := slices.Collect(list(v, typed(v.t).holdDowns, holdDownByEgressHost, hostname))
	return slices.DeleteFunc(holds, func(h *model.HoldDown) bool { return !v.NeedsEgressCleanup(h, hostname) })
}
