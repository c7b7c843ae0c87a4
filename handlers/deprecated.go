package handlers

import (
	"net/netip"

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
	return flow.Match{VLAN: matchTag(tag)}
}
