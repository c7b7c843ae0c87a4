package handlers

import (
	"net/netip"

	"kvnet/handlers/internal/byaddress"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A handler serves both families with one function, which runs once in the view of each (state.View.In). It builds
// rules from the view's addresses and IPv4's protocol names, and flow.Rule.ToIPv6 translates those.

// IPv6Owner ends the names of the owners of IPv6 rules. They are separate, so that a switch that refuses one keeps IPv4.
const IPv6Owner = "ipv6"

// InFamily returns the view of a family, and a Give that emits its rules.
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
func ForFamilies[T model.Object](f func(db state.View, o T, give Give)) Each {
	return For(func(db state.View, o T, give Give) {
		f(db, o, give)
		IfIPv6(db, o, give, f)
	})
}

// IfIPv6 runs f in the IPv6 view if an object exists there.
func IfIPv6[T model.Object](db state.View, o T, give Give, f func(db state.View, o T, give Give)) {
	if o6, ok := db.In(model.IPv6).As(o).(T); ok {
		db, give = InFamily(db, model.IPv6, give)
		f(db, o6, give)
	}
}

// ForMembers runs a function for each member of a load balancer, in each family that it serves.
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

// MemberAddress returns the address in the view's family of a member that a load balancer lists. It is invalid if either has none.
func MemberAddress(db state.View, lb string, listed netip.Addr) netip.Addr {
	if db.Family() == model.IPv4 {
		return listed
	}
	if network := byaddress.BalancerNetwork(db, lb); network != "" {
		return db.MemberAddress(network, listed)
	}
	return netip.Addr{}
}

// HostsRouters reports whether a node is the gateway of a router in the view's family.
func HostsRouters(db state.View, hostname string) bool { return hostsRouters.Of(db, hostname) }

var hostsRouters = state.NewFamilyFact(func(db state.View, hostname string) bool {
	for name := range db.RoutersByGateway(hostname) {
		if db.Router(name) != nil {
			return true
		}
	}
	return false
})

// ICMPv6 matches the IPv6 messages of one type. Neighbour solicitations and advertisements must have code 0: unless a
// rule matches the code, the kernel datapath caches its decision for all targets and link-layer addresses.
func ICMPv6(icmpType uint8) flow.Match {
	m := flow.Match{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoICMPv6, ICMPType: flow.Uint8(icmpType)}
	if icmpType == flow.NeighbourSolicitation || icmpType == flow.NeighbourAdvertisement {
		m.ICMPCode = flow.Uint8(0)
	}
	return m
}

// MulticastListenerTypes are the ICMPv6 types of MLD: query, report, done, and the report of version 2.
var MulticastListenerTypes = []uint8{130, 131, 132, 143}

// DHCPv6Request and DHCPv6Response match what DHCPv6 clients and servers send.
var (
	DHCPv6Request  = flow.Match{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoUDP, TPSrc: flow.ExactPort(546), TPDst: flow.ExactPort(547)}
	DHCPv6Response = flow.Match{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoUDP, TPDst: flow.ExactPort(546)}
)

// IPv6ToController is the one rule by which a port's IPv6 packets go to the controller, through the port's meter.
// Each handler that claims it gets all of them.
func IPv6ToController(sw model.DPID, mac model.MAC) flow.Rule {
	r := ToController(sw, mac, flow.Match{EthType: flow.EthTypeIPv6})
	r.Match.EthSrc = model.MAC{} // a responder has overwritten it
	return r
}

// HasExternalRouter reports whether the IPv6 router of a network may be one that kvnet does not run.
func HasExternalRouter(db state.View, network string) bool {
	return TunnelOf(db, network) == Tunnel{} && !GatewayAddress(db, network).IsValid()
}
