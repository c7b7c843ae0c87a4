package guard

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const priorityUnderlay = flow.PriorityException + 1

// notExempt matches frames that no rule of exemptPort has passed.
var notExempt = handlers.InProviderNetwork.And(handlers.RegExempt, 0, 1)

// sentFrom matches IPv4 and ARP from a prefix, unless they are exempt.
func sentFrom(prefix netip.Prefix) []flow.Match {
	return []flow.Match{
		{Registers: notExempt, EthType: flow.EthTypeIPv4, IPSrc: prefix},
		{Registers: notExempt, EthType: flow.EthTypeARP, ARPSPA: prefix},
	}
}

// underlay drops what VMs of FLAT and VLAN networks send from a node's address, whatever their ports
// allow. It is in the first table that all their frames pass, also without port security.
func underlay(db state.View, n *model.Node) (rules []flow.Rule) {
	if !n.RunsVMs() || n.IntegrationDPID() == 0 {
		return nil
	}
	for _, prefix := range handlers.ProtectedPrefixes(db, n.Hostname) {
		for _, m := range sentFrom(prefix) {
			rules = append(rules, flow.Rule{Switch: n.IntegrationDPID(), Table: flow.TableServices, Priority: priorityUnderlay, Match: m})
		}
	}
	return rules
}

// exemptPort lets a port of a VLAN network use its own address although a node has it too. A separate VLAN may
// reuse the nodes' prefix, and only an administrator or an earlier release gives a port such an address.
func exemptPort(db state.View, p *model.Port, give handlers.Give) {
	if n := handlers.NetworkOf(db, p.NetworkID); n == nil || n.Type != model.NetworkVLAN || !p.IP.Is4() {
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
		give(handlers.OwnerOf(name, "exempt", p.Key()), flow.Set{Rules: rules}, nil)
	}
}
