package guard

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/internal/ipam"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// IPv6 has no ARP beside it: neighbour discovery is IP, and makes its claims in other fields than the source address.
// So the packets of a dual-stack port pass three checks: of the source, of the kind of message, and of the address that
// an advertisement is about. Ports of other networks skip the last two.

var (
	unspecified   = flow.Host(netip.IPv6Unspecified())
	anyIPv6       = flow.Match{EthType: flow.EthTypeIPv6}
	solicitation  = handlers.ICMPv6(flow.NeighbourSolicitation)
	advertisement = handlers.ICMPv6(flow.NeighbourAdvertisement)
)

// Priorities for any link-local source or target. Above them, other ports' allowed addresses are dropped, and above that the port's own pass.
const priorityLinkLocal, priorityLinkLocalTarget = flow.PriorityGeneral + 2, flow.PriorityGeneral - 2

// Priorities below those of the rules for one type of message.
const (
	priorityFragment    = flow.PriorityFallback
	priorityUnspecified = flow.PriorityFallback + 1
)

func from(m flow.Match, source netip.Prefix) flow.Match {
	m.IPSrc = handlers.MatchPrefix(source)
	return m
}

func about(m flow.Match, target netip.Prefix) flow.Match {
	m.NDTarget = handlers.MatchPrefix(target)
	return m
}

func anyCode(m flow.Match) flow.Match {
	m.ICMPCode = flow.OptUint8{}
	return m
}

func naming(m flow.Match, mac model.MAC) flow.Match {
	m.NDLinkAddress = flow.MAC(mac)
	return m
}

var (
	udp6  = flow.Match{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoUDP}
	icmp6 = flow.Match{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoICMPv6}

	listenerReports = []flow.Match{handlers.ICMPv6(handlers.MulticastListenerTypes[1]), handlers.ICMPv6(handlers.MulticastListenerTypes[3])}
)

// forbidden matches what no port may send.
func forbidden() []flow.Match {
	fromServer := udp6
	fromServer.TPSrc = handlers.DHCPv6Request.TPDst
	const noNextHeader = 59
	return []flow.Match{
		handlers.ICMPv6(flow.RouterAdvertisement), handlers.ICMPv6(flow.Redirect), handlers.DHCPv6Response, fromServer,
		// No match sees the type of a fragment. Only with this hop limit could it be neighbour discovery (RFC 6980).
		{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoICMPv6, IPTTL: flow.Uint8(packet.NDHopLimit), Fragment: flow.FragmentFirst},
		// A first fragment may end before its last header, and so hide what it is (RFC 7112). Then the userspace
		// datapath reports a hop limit of 0, and Linux no next header.
		{EthType: flow.EthTypeIPv6, IPTTL: flow.Uint8(0)}, {EthType: flow.EthTypeIPv6, IPProto: noNextHeader},
		// The switch shows no target for a message with an option twice.
		about(solicitation, unspecified), about(advertisement, unspecified),
	}
}

// firstFragments drop those of a protocol that have one of some values in a field of its header. An action can read
// the field, although a match cannot. It reads 0 if the fragment ends before that header.
func firstFragments(m flow.Match, read flow.Move, dropped ...uint16) []flow.Rule {
	m.Fragment, read.To = flow.FragmentFirst, handlers.Field(handlers.RegFragmentPort)
	rules := []flow.Rule{
		{Table: flow.TableMessages, Priority: priorityFragment, Match: m, Actions: []flow.Action{read}, Goto: flow.TableTargets},
		{Table: flow.TableTargets, Priority: priorityFragment, Match: m, Goto: flow.TableServices,
			Actions: []flow.Action{handlers.Load(handlers.RegFragmentPort, 0)}},
	}
	for _, value := range dropped {
		m.Registers = flow.Register(handlers.RegFragmentPort, uint32(value))
		rules = append(rules, flow.Rule{Table: flow.TableTargets, Priority: priorityFragment + 1, Match: m})
	}
	return rules
}

// messageChecks computes the rules that all dual-stack ports of a worker share.
func messageChecks(db state.View, n *model.Node, give handlers.Give) {
	switches := handlers.SwitchesOn(db, n.Hostname)
	if len(switches) == 0 {
		return
	}
	rules := []flow.Rule{
		{Table: flow.TableClaims, Priority: flow.PriorityFallback, Match: anyIPv6, Goto: flow.TableMessages},
		{Table: flow.TableMessages, Goto: flow.TableServices},
		{Table: flow.TableTargets},
	}
	rules = slices.Concat(rules, vrrpChecks(),
		firstFragments(udp6, flow.Move{From: flow.FieldUDPDst, Bits: 16}, 0, handlers.DHCPv6Response.TPDst.Value, handlers.DHCPv6Request.TPDst.Value),
		firstFragments(icmp6, flow.Move{From: flow.FieldICMPv6Type, Bits: 8}, 0))
	check := func(priority uint16, next uint8, matches ...flow.Match) {
		for _, m := range matches {
			rules = append(rules, flow.Rule{Table: flow.TableMessages, Priority: priority, Match: m, Goto: next})
		}
	}
	toRouters := handlers.ICMPv6(flow.RouterSolicitation)
	check(flow.PriorityException, 0, forbidden()...)
	// Without an address, a guest only solicits and joins multicast groups.
	check(priorityUnspecified, 0, from(icmp6, unspecified))
	check(flow.PriorityException, 0, from(advertisement, unspecified))
	check(flow.PrioritySpecific, flow.TableServices, listenerReports...)
	check(flow.PriorityGeneral, 0, anyCode(solicitation), anyCode(advertisement), toRouters)
	check(flow.PrioritySpecific, flow.TableServices, naming(solicitation, model.MAC{}), from(toRouters, model.LinkLocal), from(toRouters, unspecified))
	check(flow.PrioritySpecific, flow.TableTargets, naming(advertisement, model.MAC{}))
	var set flow.Set
	for _, s := range switches {
		set.Rules = handlers.AppendOn(set.Rules, s.DPID, rules...)
	}
	give(handlers.OwnerOf(name, "node", n.Hostname), counted(set), nil)
}

// allowedIPv6 are the rules for what a dual-stack port may send. own is invalid if it has no address that it can use.
func allowedIPv6(db state.View, p *model.Port, own netip.Addr) (rules []flow.Rule) {
	add := func(table uint8, priority uint16, m flow.Match, next uint8) {
		rules = append(rules, flow.Rule{Table: table, Priority: priority, Match: handlers.SubjectOf(p.MAC).Match(m), Goto: next})
	}
	macs := handlers.AllowedMACs(db, p)
	all := senders(p.MAC, macs)
	vm := all[0]
	pass := func(priority uint16, m flow.Match, next uint8, actions ...flow.Action) {
		for _, s := range all {
			rules = append(rules, s.pass(priority, m, next, actions...))
		}
	}
	owns := func(s sender, priority uint16, ip netip.Addr) {
		rules = append(rules, s.pass(priority, from(anyIPv6, flow.Host(ip)), flow.TableMessages))
		add(flow.TableTargets, flow.PriorityException+1, about(advertisement, flow.Host(ip)), flow.TableServices)
	}
	add(flow.TablePortSecurity, priorityAddressed, anyIPv6, 0)
	pass(priorityOwn, from(icmp6, unspecified), flow.TableMessages)
	for _, mac := range handlers.MACsOf(db, p) {
		add(flow.TableMessages, flow.PrioritySpecific, naming(solicitation, mac), flow.TableServices)
		add(flow.TableMessages, flow.PrioritySpecific, naming(advertisement, mac), flow.TableTargets)
	}
	if own.IsValid() {
		owns(vm, priorityOwn, own)
	}
	owns(vm, priorityOwn, p.LinkLocalAddress())
	for _, mac := range macs {
		s := firstPass(p.MAC, mac)
		rules = append(rules, s.checkAddress(flow.EthTypeIPv6))
		owns(s, priorityOwn+1, model.WithMAC(model.LinkLocal, mac))
	}

	others := handlers.AllowedPrefixesIn(model.IPv6, p)
	for _, a := range others {
		pass(priorityAllowed, from(anyIPv6, a), flow.TableClaims)
		add(flow.TableTargets, flow.PriorityGeneral, about(advertisement, a), flow.TableServices)
	}
	// Many guests choose a random link-local address. A tunnel network has one tenant, and so lets them.
	if handlers.TunnelOf(db, p.NetworkID) != (handlers.Tunnel{}) {
		pass(priorityLinkLocal, from(anyIPv6, model.LinkLocal), flow.TableClaims)
		add(flow.TableTargets, priorityLinkLocalTarget, about(advertisement, model.LinkLocal), flow.TableServices)
		others = append(others, model.LinkLocal)
	}
	if slices.ContainsFunc(others, func(a netip.Prefix) bool { return ipam.Covers(a, model.LinkLocal) }) {
		return dedup.By(rules, flow.Rule.Key)
	}

	// Elsewhere it may be the router's or another tenant's. So it serves only for messages from which nobody learns a
	// neighbour, and solicitations go on from the port's own address.
	harmless := slices.Clone(listenerReports)
	if !handlers.ForwardsDHCP(db, p) {
		harmless = append(harmless, handlers.ICMPv6(flow.RouterSolicitation), handlers.DHCPv6Request)
	}
	for _, m := range harmless {
		pass(priorityLinkLocal, from(m, model.LinkLocal), flow.TableMessages)
	}
	if len(others) > 0 {
		pass(priorityLinkLocal, from(vrrp, model.LinkLocal), flow.TableClaims, markUnchecked...)
	}
	if own.IsValid() {
		fromOwn := flow.SetIP{Field: flow.FieldIPv6Src, IP: own}
		rules = append(rules, vm.pass(priorityLinkLocal, from(solicitation, model.LinkLocal), flow.TableMessages, fromOwn))
		if len(others) > 0 { // MetalLB advertises an allowed address from any link-local one. Neighbours learn only the target.
			pass(priorityLinkLocal, from(advertisement, model.LinkLocal), flow.TableMessages, fromOwn)
		}
	}
	return dedup.By(rules, flow.Rule.Key)
}
