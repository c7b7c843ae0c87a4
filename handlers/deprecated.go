package handlers

import (
	"net/netip"

	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// ElectedGateway returns the node that is decided to be the gateway of a router.
// The node has an integration bridge that is a switch. If there is no such node
// yet, it is nil and the second result says what is missing.
//
// Deprecated: use SiteOf, whose reads are tracked.
func ElectedGateway(db state.Snapshot, router string) (*model.Node, Waiting) {
	st := db.RouterStatus(router)
	if st == nil || st.Gateway == "" {
		return nil, Waitf("a gateway node to run router %s", router)
	}
	n := db.Node(st.Gateway)
	if n == nil {
		return nil, Waitf("node %s", st.Gateway)
	}
	if n.IntegrationDPID() == 0 {
		return nil, Waitf("a valid integrationBridge on node %s", n.Hostname)
	}
	return n, ""
}

// PeerIP is the IPv4 address of the upstream router of r. It is invalid if there
// is none.
//
// Deprecated: use SiteOf.
func PeerIP(r *model.Router) netip.Addr {
	if r == nil || r.Peer == nil || !r.Peer.IP.Is4() {
		return netip.Addr{}
	}
	return r.Peer.IP
}

// VLANID is the VLAN id of a VLAN network; ok is false if its segment is none.
//
// Deprecated: use model.Network.Segment.
func VLANID(n *model.Network) (id uint16, ok bool) {
	s, ok := n.Segment()
	return uint16(s), ok && s >= 1 && s <= 4094
}

// DHCPRequests is a rule that sends all DHCP requests to the controller, without a meter.
//
// Deprecated: use ToController with DHCPRequest.
func DHCPRequests(table uint8) flow.Rule {
	return flow.Rule{Table: table, Priority: flow.PriorityDHCP, Match: DHCPRequest, Actions: []flow.Action{flow.Output{Port: flow.Controller, MaxLen: 0xffff}}}
}

// From matches what comes from a provider network on the gateway, by its first uplink.
//
// Deprecated: use IngressMatches.
func (g Gateway) From(db state.View, n *model.Network, tag uint16) flow.Match {
	if all, _ := g.IngressMatches(db, n.ID, tag); len(all) > 0 {
		return all[0]
	}
	return rule.Draft{}.Tagged(tag).Match()
}

// InFamily returns the view of a family, and a Give that emits its rules.
//
// Deprecated: kvnet's handlers write the rules of each family themselves.
func InFamily(db state.View, f model.Family, give Give) (state.View, Give) {
	if f == model.IPv4 {
		return db.In(f), give
	}
	return db.In(f), func(o flow.Owner, set flow.Set, waiting []Waiting) {
		if len(set.Rules)+len(set.Groups)+len(waiting) == 0 {
			return
		}
		translated := flow.Set{Rules: make([]flow.Rule, len(set.Rules)), Problems: set.Problems}
		for i, r := range set.Rules {
			translated.Rules[i] = r.ToIPv6()
		}
		for _, g := range set.Groups {
			translated.Groups = append(translated.Groups, g.ToIPv6())
		}
		give(o+"/"+IPv6Owner, translated, waiting)
	}
}

// ForFamilies is For with a function that runs for each family that the object has.
//
// Deprecated: kvnet's handlers write the rules of each family themselves.
func ForFamilies[T model.Object](f func(db state.View, o T, give Give)) Each {
	return For(func(db state.View, o T, give Give) {
		f(db, o, give)
		IfIPv6(db, o, give, f)
	})
}

// IfIPv6 runs f in the IPv6 view if an object exists there.
//
// Deprecated: kvnet's handlers write the rules of each family themselves.
func IfIPv6[T model.Object](db state.View, o T, give Give, f func(db state.View, o T, give Give)) {
	if o6, ok := db.In(model.IPv6).As(o).(T); ok {
		db, give = InFamily(db, model.IPv6, give)
		f(db, o6, give)
	}
}

// ForMembers runs a function for each member of a load balancer, in each family that it serves.
//
// Deprecated: kvnet's handlers write the rules of each family themselves.
func ForMembers(f func(db state.View, lb string, member netip.Addr, give Give)) Each {
	return ForEach((*model.LoadBalancer).MembersByFamily, func(db state.View, lb string, m model.Member, give Give) {
		db, give = InFamily(db, m.Family, give)
		switch ip := MemberAddress(db, lb, m.Listed); {
		case ip == m.Listed:
			f(db, lb, ip, give)
		case ip.IsValid(): // its IPv4 owner reports what it lacks
			f(db, lb, ip, func(o flow.Owner, set flow.Set, _ []Waiting) {
				give(o+flow.Owner("/"+m.Listed.String()), flow.Set{Rules: set.Rules, Groups: set.Groups}, nil)
			})
		}
	})
}

// IPv6ToController is the one rule by which a port's IPv6 packets go to the controller, through the port's meter.
// Each handler that claims it gets all of them.
//
// Deprecated: kvnet's handlers no longer use it.
func IPv6ToController(sw model.DPID, mac model.MAC) flow.Rule {
	r := ToController(sw, mac, flow.Match{EthType: flow.EthTypeIPv6})
	r.Match.EthSrc = model.MAC{} // a responder has overwritten it
	return r
}

// Expired returns m for packets that a router must not forward, one match for each TTL. They are for IPv4, unless m has
// the EtherType or an address of IPv6.
//
// Deprecated: kvnet's handlers no longer use it.
func Expired(m flow.Match) []flow.Match {
	packets := rule.Draft{}.Matching(m)
	if m.EthType == flow.EthTypeIPv6 || m.IPSrc.Addr().Is6() || m.IPDst.Addr().Is6() {
		packets = packets.Family(model.IPv6)
	}
	return []flow.Match{packets.TTL(0).Match(), packets.TTL(1).Match()}
}

// RouterFlag matches packets on a gateway by one flag.
//
// Deprecated: kvnet's handlers no longer use it.
func RouterFlag(flag uint32, set bool) flow.Registers {
	if set {
		return reg.RouterFlag(flag).Set().Match()
	}
	return reg.RouterFlag(flag).Unset().Match()
}

// EntryRule returns a rule of a gateway's flow.TableGwEntry for the packets with a VLAN tag, or for 0 without one.
// Its actions get them untagged.
//
// Deprecated: kvnet's handlers no longer use it.
func EntryRule(priority uint16, m flow.Match, tag uint16, actions ...flow.Action) flow.Rule {
	m = rule.Draft{}.Matching(m).Tagged(tag).Match()
	if tag != 0 {
		actions = append([]flow.Action{flow.PopVLAN{}}, actions...)
	}
	return flow.Rule{Table: flow.TableGwEntry, Priority: priority, Match: m, Actions: actions}
}

// AlsoFromOwnMAC adds a copy for the port's own MAC of each rule for frames from its LinkAddress. Linux receives
// for a virtual address at the virtual MAC, but responds by whichever interface has the route.
//
// Deprecated: kvnet's handlers no longer use it.
func AlsoFromOwnMAC(db state.View, p *model.Port, rules []flow.Rule) []flow.Rule {
	allowed := LinkAddress(db, p)
	for _, r := range rules {
		if allowed != p.MAC && r.Match.EthSrc == allowed {
			r.Match.EthSrc = p.MAC
			rules = append(rules, r)
		}
	}
	return rules
}

// TCPOpening matches the flags of the packet that opens a TCP connection.
//
// Deprecated: kvnet's handlers no longer use it.
var TCPOpening = flow.Masked16{Value: flow.TCPSyn, Mask: flow.TCPSyn | flow.TCPAck}

// BeforeHairpin matches the packets that lack PastHairpin.
//
// Deprecated: kvnet's handlers no longer use it.
var BeforeHairpin = reg.BeforeHairpin.Match()

// Field returns the field of a register.
//
// Deprecated: kvnet's handlers no longer use it.
func Field(register int) flow.Field { return reg.Register(register).Field() }

// The numbers of registers, and a value of RegOrigin.
//
// Deprecated: kvnet's handlers no longer use them.
const (
	RegOrigin       = 0
	RegUnbound      = 2
	RegDNS          = 2
	RegMark         = 3
	RegFragmentPort = 3
	RegVRRPSource   = 3
	RegAllowedMAC   = 3
	RegSegment      = 4
	RegDNSMetered   = 6
	RegExempt       = 7
	RegTracked      = 7
	RegLogLabelBit  = 0
	RegTranslated   = 0
	RegCentral      = 1
	RegTooLarge     = 2
	RegDirect       = 3
	RegMemberMTU    = 6
	RegMTURank      = 7
	RegMACLow       = 1
	RegMACHigh      = 2
	RegLocation     = 3
	RegFromLocation = 6
	RegBalancer     = 1
	RegMember       = 2
	RegSlot         = 3
	RegPastHairpin  = 0
	RegFloatingIP   = 2
	RegResolved     = 3
	RegRouterFlags  = 4
	RegNextHop      = 5
	RegExternal     = 6
	RegSNATMark     = 7
	RegNeighbourKey = 7
	RegAgent        = 2
	RegScratch      = 7
	OriginVM        = 1
)

// Flags in RegRouterFlags.
//
// Deprecated: kvnet's handlers no longer use them.
const (
	FlagTooLarge = 1 << iota
	FlagLengthChecked
	FlagStaticRoute
	FlagPunt
	FlagPuntBulk
	FlagTranslate
	FlagUnheld
)
