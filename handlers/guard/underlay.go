package guard

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const priorityUnderlay = flow.PriorityException + 1

// notExempt matches frames that no rule of exemptPort has passed.
var notExempt = handlers.InProviderNetwork.And(handlers.RegExempt, 0, 1)

// sentFrom matches IP packets from a prefix, and the ARP and neighbour advertisements that claim it, unless they are exempt.
func sentFrom(prefix netip.Prefix) []flow.Match {
	if prefix.Addr().Is6() {
		source, claim := from(anyIPv6, prefix), about(advertisement, prefix)
		source.Registers, claim.Registers = notExempt, notExempt
		return []flow.Match{source, claim}
	}
	return []flow.Match{
		{Registers: notExempt, EthType: flow.EthTypeIPv4, IPSrc: prefix},
		{Registers: notExempt, EthType: flow.EthTypeARP, ARPSPA: prefix},
	}
}

// The EtherTypes of VLAN tags.
const ethType8021Q, ethType8021AD = 0x8100, 0x88a8

// hiddenSource matches frames whose source address a host reads and the switch does not.
var hiddenSource = []flow.Match{
	// The switch parses one tag, and takes a further one for the EtherType. Linux skips any number of priority tags.
	{Registers: handlers.InProviderNetwork, EthType: ethType8021Q},
	{Registers: handlers.InProviderNetwork, EthType: ethType8021AD},
	// The switch sees only zeros in ARP with the hardware type IEEE 802, which Linux accepts.
	{Registers: handlers.InProviderNetwork, EthType: flow.EthTypeARP, ARPSPA: unset, ARPTPA: unset},
}

// underlay drops what VMs of FLAT and VLAN networks send from a node's address or MAC, whatever their ports allow.
func underlay(db state.View, n *model.Node) (rules []flow.Rule) {
	ipv6 := handlers.ProtectedPrefixes(db.In(model.IPv6), n.Hostname)
	prefixes := slices.Concat(handlers.ProtectedPrefixes(db, n.Hostname), ipv6)
	if !n.RunsVMs() || n.IntegrationDPID() == 0 || len(prefixes) == 0 {
		return nil
	}
	drop := func(table uint8, priority uint16, matches ...flow.Match) {
		for _, m := range matches {
			rules = append(rules, flow.Rule{Switch: n.IntegrationDPID(), Table: table, Priority: priority, Match: m})
		}
	}
	// This is the first table that all their frames pass, also without port security.
	drop(flow.TableServices, priorityUnderlay, hiddenSource...)
	if len(ipv6) > 0 { // the switch shows no target for an advertisement with an option twice, which Linux accepts
		hidden := about(advertisement, unspecified)
		hidden.Registers = handlers.InProviderNetwork
		drop(flow.TableServices, priorityUnderlay, hidden)
	}
	for _, prefix := range prefixes {
		drop(flow.TableServices, priorityUnderlay, sentFrom(prefix)...)
	}
	// No port with a node's MAC is attached, so MACs need rules only where VMs may use others than their ports'.
	policy := db.Policy()
	if policy.Guarded() && policy.Closed() {
		return rules
	}
	for _, mac := range handlers.ProtectedMACs(db, n.Hostname) {
		if !policy.Closed() { // before the switch learns where the MAC is
			drop(flow.TableClassifyMAC, flow.PriorityGeneral, flow.Match{EthSrc: mac})
		}
		if !policy.Guarded() {
			drop(flow.TablePortSecurity, priorityUnderlay, flow.Match{Registers: handlers.InProviderNetwork, EthSrc: mac})
		}
	}
	return rules
}

// exemptPort lets a port of a VLAN network use its own address although a node has it too. A separate VLAN may
// reuse the nodes' prefix, and only an administrator or an earlier release gives a port such an address.
func exemptPort(db state.View, p *model.Port, give handlers.Give) {
	if n := handlers.NetworkOf(db, p.NetworkID); n == nil || n.Type != model.NetworkVLAN || !db.Family().Has(p.IP) {
		return
	}
	var rules []flow.Rule
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		if !handlers.IsProtected(db, a.Worker, p.IP) {
			continue
		}
		for _, m := range sentFrom(flow.Host(p.IP)) {
			rules = append(rules, flow.Rule{
				Switch: a.DPID, Table: flow.TableServices, Priority: priorityUnderlay + 1, Match: handlers.SubjectOf(p.MAC).Match(m),
				Actions: []flow.Action{handlers.Load(handlers.RegExempt, 1), flow.Resubmit{Table: flow.TableServices}},
			})
		}
	}
	if len(rules) > 0 {
		give(handlers.OwnerOf(name, "port", p.Key(), "exempt"), flow.Set{Rules: rules}, nil)
	}
}
