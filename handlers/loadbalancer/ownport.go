package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// SNAT keeps off forwarded ports, because responses would go to the load balancer. For its only member that is
// where they belong, and peers such as those of IPsec expect the port. So that member leaves from it.

// Priorities in flow.TableGwEntry, above those by which SNAT avoids forwarded ports.
const (
	priorityOwnPort = flow.PriorityStatefulSNAT + 4 + iota
	priorityNotOwnPort
)

// sameAtMember reports whether a service is UDP whose ports the members have too.
func (x service) sameAtMember() bool { return x.protocol == flow.ProtoUDP && x.target == 0 }

// fromOwnPort returns the rules for the first datagram of the only member to an admitted client. A reversed copy
// creates the entry that the client's request would have.
func (o outside) fromOwnPort(db state.View, x service, member netip.Addr) (rules []flow.Rule) {
	if !x.sameAtMember() {
		return nil
	}
	const portBits = 16
	actions := append([]flow.Action{
		flow.Clone{
			flow.Move{From: flow.FieldIPDst, To: flow.FieldIPSrc},
			flow.SetIP{Field: flow.FieldIPDst, IP: o.fip.FloatingIP},
			flow.Move{From: flow.FieldUDPSrc, To: memberRegister, Bits: portBits},
			flow.Move{From: flow.FieldUDPDst, To: flow.FieldUDPSrc},
			flow.Move{From: memberRegister, To: flow.FieldUDPDst, Bits: portBits},
			flow.ClearCT{},
			flow.CT{Commit: true, Zone: o.zone, NAT: flow.NAT{Kind: flow.NATDestination, IPMin: member, IPMax: member}},
		},
		flow.SetIP{Field: flow.FieldIPSrc, IP: o.fip.FloatingIP},
	}, o.toUpstream()...)
	p := portOf(db, o.network, member)
	m := flow.Match{
		Registers: notResumed, EthSrc: handlers.LinkAddress(db, p), EthDst: o.mac,
		IPProto: x.protocol, IPSrc: flow.Host(member), TPSrc: x.ports, Fragment: flow.FragmentNo,
	}
	for _, m.IPDst = range o.clients {
		rules = append(rules, o.untagged(priorityOwnPort, m, o.tag, actions...))
	}
	return handlers.AlsoFromOwnMAC(db, p, rules)
}

// forwardsOwnPorts reports whether a router may have such rules.
var forwardsOwnPorts = state.NewFact(func(db state.View, router string) bool {
	r := db.Router(router)
	return r != nil && slices.ContainsFunc(claimsOn(db, sharedAddress{router, r.SNATIP()}), portClaim.sameAtMember)
})

// ownPortExceptions leaves datagrams for the router's own floating IPs to SNAT. The responses of their VMs would
// reach a forwarded port with the SNAT address as their source.
func ownPortExceptions(db state.View, r *model.Router, give handlers.Give) {
	if !forwardsOwnPorts.Of(db, r.Name) {
		return
	}
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	var set flow.Set
	for f := range db.FloatingIPsByRouter(r.Name) {
		if !f.ShareAddress && f.FloatingIP.Is4() {
			m := flow.Match{Registers: notResumed, EthType: flow.EthTypeIPv4, EthDst: site.MAC, IPProto: flow.ProtoUDP, IPDst: flow.Host(f.FloatingIP)}
			set.Rules = append(set.Rules, flow.Rule{
				Switch: site.Integration, Table: flow.TableGwEntry, Priority: priorityNotOwnPort, Match: m,
				Actions: []flow.Action{handlers.Load(handlers.RegBalancer, committed), flow.Resubmit{Table: flow.TableGwEntry}},
			})
		}
	}
	give(handlers.OwnerOf(RoutersName, r.Name, "gateway"), set, nil)
}
