package guard

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// VRRP speaks from the guest's link-local address, which is often random. Its checksum covers that address, so no rule can
// replace it. In FLAT and VLAN networks, a port with allowed IPv6 addresses may therefore send VRRP advertisements from any
// link-local address that cannot be another's: it is not formed from a MAC, is no small number such as routers have, and is
// no other port's allowed address. No receiver learns a neighbour from them.

const (
	protoVRRP = 112
	// Bits of handlers.RegVRRPSource: the source is still to be checked, and it is formed from a MAC.
	unchecked, fromMAC = 1 << 16, 0xfffe
)

var (
	vrrp = flow.Match{EthType: flow.EthTypeIPv6, IPProto: protoVRRP, IPDst: netip.MustParsePrefix("ff02::12/128")}
	// markUnchecked also copies the middle of the source's interface identifier.
	markUnchecked = []flow.Action{
		handlers.Load(handlers.RegVRRPSource, unchecked),
		flow.Move{From: flow.FieldIPv6Src, FromBit: 24, Bits: 16, To: handlers.Field(handlers.RegVRRPSource)},
	}
)

// vrrpChecks are the rules that all ports of a bridge share.
func vrrpChecks() []flow.Rule {
	small, eui64 := from(vrrp, netip.MustParsePrefix("fe80::/96")), vrrp
	small.Registers = flow.Registers{}.And(handlers.RegVRRPSource, unchecked, unchecked)
	eui64.Registers = flow.Register(handlers.RegVRRPSource, unchecked|fromMAC)
	unmark := []flow.Action{handlers.Load(handlers.RegVRRPSource, 0)}
	return []flow.Rule{
		{Table: flow.TableClaims, Priority: flow.PriorityGeneral + 1, Match: small},
		{Table: flow.TableClaims, Priority: flow.PriorityGeneral + 1, Match: eui64},
		{Table: flow.TableClaims, Priority: flow.PriorityGeneral, Match: vrrp, Actions: unmark, Goto: flow.TableMessages},
	}
}

// vrrpFromVirtualMACs passes a master's advertisements, which have the virtual MAC and the port's own address (RFC 5798, 7.2).
func vrrpFromVirtualMACs(db state.View, p *model.Port, own netip.Addr) (rules []flow.Rule) {
	for _, mac := range handlers.VirtualMACs(db, p) {
		s := firstPass(p.MAC, mac)
		if db.Family() == model.IPv6 {
			rules = append(rules, s.pass(priorityOwn+1, from(vrrp, flow.Host(p.LinkLocalAddress())), flow.TableMessages))
		} else if own.IsValid() {
			rules = append(rules, s.pass(priorityOwn+1, flow.Match{EthType: flow.EthTypeIPv4, IPProto: protoVRRP, IPSrc: flow.Host(own)}, flow.TableServices))
		}
	}
	return rules
}

// reserveLinkLocal keeps the allowed link-local addresses of a network's ports from other ports on its wire.
func reserveLinkLocal(db state.View, n *model.Network) (rules []flow.Rule) {
	if len(allowedLinkLocal.Of(db, n.ID)) == 0 {
		return nil
	}
	var bridges []claimant
	drop := func(table uint8, priority uint16, m flow.Match) {
		for _, c := range dedup.List(bridges) {
			m.Registers = c.segment.Exactly()
			rules = append(rules, flow.Rule{Switch: c.bridge, Table: table, Priority: priority, Match: m})
		}
	}
	if n.Type.IsTunnel() {
		bridges = claimantsOf(db, n.ID, model.LinkLocal.Addr())
	} else {
		for other := range db.Networks() {
			if !other.Type.IsTunnel() && other.VLAN() == n.VLAN() {
				bridges = append(bridges, claimants.Of(db, other.ID)...)
			}
		}
	}
	for _, a := range allowedLinkLocal.Of(db, n.ID) {
		if !n.Type.IsTunnel() {
			drop(flow.TablePortSecurity, priorityLinkLocal+1, from(vrrp, a))
		} else if a.IsSingleIP() { // a prefix may contain the random addresses of other guests
			drop(flow.TablePortSecurity, priorityLinkLocal+1, from(anyIPv6, a))
			drop(flow.TableTargets, priorityLinkLocalTarget+1, about(advertisement, a))
		}
	}
	return rules
}

// allowedLinkLocal are the allowed addresses of a network's ports that are a part of the link-local prefix.
var allowedLinkLocal = state.NewFact(state.NewUnion(state.WithOtherAddresses,
	func(_ state.View, _ string, p *model.Port) []netip.Prefix {
		return slices.DeleteFunc(handlers.AllowedPrefixesIn(model.IPv6, p), func(a netip.Prefix) bool {
			return a.Bits() <= model.LinkLocal.Bits() || !model.LinkLocal.Contains(a.Addr())
		})
	}, netip.Prefix.Compare).Of)
