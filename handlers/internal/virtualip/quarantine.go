package virtualip

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A quarantined standby hears no master, and would take the virtual address from it.

// quarantinedAddresses returns the only addresses that a port may claim. ok is false if it is not restricted.
func quarantinedAddresses(db state.View, p *model.Port) (kept []netip.Addr, ok bool) {
	if db.QuarantinedBy(p) == "" {
		return nil, false
	}
	if p.Addressless() { // its own address is among those that it holds, or is yet to be learned
		st := db.PortStatus(p)
		if st == nil || !slices.ContainsFunc(st.VirtualIPs, netip.Addr.Is4) {
			return nil, false
		}
		kept = slices.Clone(st.VirtualIPs)
	}
	return dedup.List(append(kept, handlers.OwnAddress(db, p), p.LinkLocalAddress())), true
}

// dropClaims drops a port's claims to some prefixes, except those to the kept addresses.
func dropClaims(db state.View, p *model.Port, prefixes []netip.Prefix, kept []netip.Addr) (rules []flow.Rule) {
	for _, r := range passClaims(db, p, prefixes...) {
		r.Actions = []flow.Action{handlers.Load(handlers.RegDirection, handlers.DirectionDeniedEgress)}
		r.Goto = flow.TableDrops
		rules = append(rules, r)
	}
	for _, ip := range kept {
		if !slices.ContainsFunc(prefixes, func(a netip.Prefix) bool { return a.Contains(ip) }) {
			continue
		}
		for _, r := range passClaims(db, p, flow.Host(ip)) {
			r.Priority++
			rules = append(rules, r)
		}
	}
	return rules
}
