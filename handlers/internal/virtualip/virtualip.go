// Package virtualip follows virtual addresses, such as those of VRRP: an address within a port's allowed
// addresses belongs to the port that last claimed it, by ARP or neighbour discovery.
package virtualip

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "virtualip"

// New makes the handler. It has an owner for each port with allowed addresses, and for its routers.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.ForFamilies(port), handlers.ForFamilies(unheld), handlers.For(macReports)}}
}

// port handles the claims to a port's allowed addresses.
func port(db state.View, p *model.Port, give handlers.Give) {
	prefixes := handlers.AllowedPrefixesIn(db.Family(), p)
	if len(prefixes) == 0 {
		return
	}
	var rules []flow.Rule
	if kept, ok := quarantinedAddresses(db, p); ok {
		rules = dropClaims(db, p, prefixes, kept)
	} else {
		rules = reportClaims(db, p, prefixes)
	}
	var set flow.Set
	for _, b := range handlers.BridgesOf(db, p) {
		set.Rules = append(set.Rules, handlers.On(b, rules...)...)
	}
	give(handlers.OwnerOf(name, "port", p.Key()), set, nil)
}

// reportClaims sends the controller a copy of each claim.
func reportClaims(db state.View, p *model.Port, prefixes []netip.Prefix) []flow.Rule {
	punt := handlers.ToController(0, p.MAC, flow.Match{EthType: flow.EthTypeARP})
	if db.Family() == model.IPv6 {
		punt = handlers.IPv6ToController(0, p.MAC)
	} else if len(p.AllowedMACs) > 0 {
		punt.Match.EthSrc = model.MAC{} // the listener checks it
	}
	rules := []flow.Rule{punt}
	for _, r := range passClaims(db, p, prefixes...) {
		// The frame goes on first: a meter that refuses it ends what follows.
		r.Actions = []flow.Action{flow.Clone{flow.Resubmit{Table: r.Goto}}}
		r.Goto = flow.TableMetered
		rules = append(rules, r)
	}
	return rules
}

// passClaims returns the rules that match a port's claims to some addresses, and continue in the next table.
func passClaims(db state.View, p *model.Port, prefixes ...netip.Prefix) (rules []flow.Rule) {
	pass := func(table, next uint8, m flow.Match) {
		priority := flow.PrioritySpecific
		if table == flow.TableMessages { // it replaces a rule of port security
			priority++
		}
		rules = append(rules, flow.Rule{Table: table, Priority: priority, Match: handlers.SubjectOf(p.MAC).Match(m), Goto: next})
	}
	solicitation, advertisement := handlers.ICMPv6(flow.NeighbourSolicitation), handlers.ICMPv6(flow.NeighbourAdvertisement)
	duplicateCheck := solicitation
	duplicateCheck.IPSrc, duplicateCheck.NDLinkAddress = flow.Host(netip.IPv6Unspecified()), flow.MAC(model.MAC{})
	for _, a := range prefixes {
		a = handlers.MatchPrefix(a)
		switch solicitation.IPSrc, advertisement.NDTarget, duplicateCheck.NDTarget = a, a, a; {
		case db.Family() == model.IPv4:
			pass(flow.TableClaims, flow.TableServices, flow.Match{EthType: flow.EthTypeARP, ARPSPA: a})
		case db.Policy().Guarded():
			pass(flow.TableClaims, flow.TableMessages, solicitation)
			pass(flow.TableTargets, flow.TableServices, advertisement)
			pass(flow.TableMessages, flow.TableServices, duplicateCheck)
		default: // only port security has those tables
			pass(flow.TableClaims, flow.TableServices, solicitation)
			pass(flow.TableClaims, flow.TableServices, advertisement)
			pass(flow.TableClaims, flow.TableServices, duplicateCheck)
		}
	}
	return rules
}
