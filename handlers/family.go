package handlers

import (
	"net/netip"

	"kvnet/handlers/internal/byaddress"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A handler serves both families with one function, which runs once in the view of each (state.View.In). See package rule.

// IPv6Owner ends the names of the owners of IPv6 rules. They are separate, so that a switch that refuses one keeps IPv4.
const IPv6Owner = rule.IPv6Owner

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

// MulticastListenerTypes are the ICMPv6 types of MLD: query, report, done, and the report of version 2.
var MulticastListenerTypes = []uint8{130, 131, 132, 143}

// DHCPv6Request and DHCPv6Response match what DHCPv6 clients and servers send.
var (
	DHCPv6Request  = flow.Match{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoUDP, TPSrc: flow.ExactPort(546), TPDst: flow.ExactPort(547)}
	DHCPv6Response = flow.Match{EthType: flow.EthTypeIPv6, IPProto: flow.ProtoUDP, TPDst: flow.ExactPort(546)}
)

// HasExternalRouter reports whether the IPv6 router of a network may be one that kvnet does not run.
func HasExternalRouter(db state.View, network string) bool {
	return TunnelOf(db, network) == Tunnel{} && !GatewayAddress(db, network).IsValid()
}
