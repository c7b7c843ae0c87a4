// Package virtualip follows virtual addresses, such as those of VRRP: an address within a port's allowed
// addresses belongs to the port that last claimed it, by ARP or neighbour discovery.
package virtualip

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const name = "virtualip"

// ReportsOwner is the handler whose rules send the copies of ReportSender to the leader.
const ReportsOwner = name

// New makes the handler. It has an owner for each port with allowed addresses, and for its routers.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.ForFamilies(port), rule.ForFamilies(unheld), rule.For(macReports)}}
}

// port handles the claims to a port's allowed addresses.
func port(db state.View, p *model.Port, out *rule.Output) {
	prefixes := handlers.AllowedPrefixesIn(db.Family(), p)
	if len(prefixes) == 0 {
		return
	}
	set := out.Owner(db, name, "port", p.Key())
	sent := set.On(handlers.BridgesOf(db, p)...).About(p.MAC)
	if kept, ok := quarantinedAddresses(db, p); ok {
		dropClaims(db, sent, prefixes, kept)
	} else {
		reportClaims(db, sent, p, prefixes)
	}
}

// reportClaims sends the controller a copy of each claim.
func reportClaims(db state.View, sent rule.Draft, p *model.Port, prefixes []netip.Prefix) {
	copies := sent.In(flow.TableMetered, flow.PrioritySpecific)
	switch {
	case db.Family() == model.IPv6: // package dhcp claims this rule too
		copies = copies.IP()
	case len(p.AllowedMACs) > 0: // the listener checks the source MAC
		copies = copies.EthType(flow.EthTypeARP)
	default:
		copies = copies.EthType(flow.EthTypeARP).FromMAC(p.MAC)
	}
	copies.Do(act.PortMeter(p.MAC), act.ToLeader)
	for _, prefix := range prefixes {
		eachClaim(db, sent, prefix, func(claim rule.Draft, next uint8) {
			// The frame goes on first: a meter that refuses it ends what follows.
			claim.After(flow.Clone{act.Resubmit(next)}).Goto(flow.TableMetered)
		})
	}
}

// eachClaim starts a rule for each kind of claim to some addresses. finish also gets the table in which such a claim continues.
func eachClaim(db state.View, sent rule.Draft, prefix netip.Prefix, finish func(claim rule.Draft, next uint8)) {
	prefix = handlers.MatchPrefix(prefix)
	claims := sent.In(flow.TableClaims, flow.PrioritySpecific)
	if db.Family() == model.IPv4 {
		finish(claims.ARPFrom(prefix), flow.TableServices)
		return
	}
	solicitation := claims.Discovery(flow.NeighbourSolicitation).From(prefix)
	advertisement := claims.Discovery(flow.NeighbourAdvertisement).Target(prefix)
	duplicateCheck := claims.Discovery(flow.NeighbourSolicitation).FromIP(netip.IPv6Unspecified()).LinkAddress(model.MAC{}).Target(prefix)
	if !db.Policy().Guarded() { // only port security has the other tables
		finish(solicitation, flow.TableServices)
		finish(advertisement, flow.TableServices)
		finish(duplicateCheck, flow.TableServices)
		return
	}
	finish(solicitation, flow.TableMessages)
	finish(advertisement.In(flow.TableTargets, flow.PrioritySpecific), flow.TableServices)
	finish(duplicateCheck.In(flow.TableMessages, flow.PrioritySpecific+1), flow.TableServices) // it replaces a rule of port security
}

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
