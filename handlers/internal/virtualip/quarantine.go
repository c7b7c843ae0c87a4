package virtualip

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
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
func dropClaims(db state.View, sent rule.Draft, prefixes []netip.Prefix, kept []netip.Addr) {
	for _, prefix := range prefixes {
		eachClaim(db, sent, prefix, func(claim rule.Draft, _ uint8) { claim.After(reg.DeniedEgress.Load()).Goto(flow.TableDrops) })
	}
	for _, ip := range kept {
		if slices.ContainsFunc(prefixes, func(a netip.Prefix) bool { return a.Contains(ip) }) {
			eachClaim(db, sent, flow.Host(ip), func(claim rule.Draft, next uint8) { claim.Above().Goto(next) })
		}
	}
}
