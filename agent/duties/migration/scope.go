package migration

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
)

// zoneRole names a zone in a snapshot. The target takes its number from the server.
type zoneRole uint8

// A load balancer's zones have the connections to a member, before and after its worker has replaced the VIP.
const (
	networkZone zoneRole = iota
	natZone
	arrivalZone
	// remappedInNATZone is natZone in the encoding of a record with a ClientPort.
	remappedInNATZone
)

// scope says which entries of one zone a move concerns. Its sets are those of agentapi.Move.
type scope struct {
	role                         zoneRole
	zone                         uint16
	addresses, settled, attached *netipx.IPSet
	vips                         []netip.Addr
}

// scopesOf returns the network's zone first, and last the arrival zone, whose marks send replies to the NAT zone.
func scopesOf(m agentapi.Move) []scope {
	scopes := []scope{{role: networkZone, zone: m.Zone, addresses: setOf(m.Addresses), settled: setOf(m.Settled), attached: setOf(m.Attached)}}
	if b := m.Balancing; b != nil {
		scopes = append(scopes,
			scope{role: natZone, zone: b.NATZone, addresses: setOf(b.Members), vips: b.VIPs},
			scope{role: arrivalZone, zone: b.ArrivalZone, addresses: setOf(b.Members)})
	}
	return scopes
}

func setOf(prefixes []netip.Prefix) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, p := range prefixes {
		b.AddPrefix(p)
	}
	set, _ := b.IPSet() // it leaves out invalid prefixes
	return set
}

func hasEndIn(set *netipx.IPSet, t conntrack.Tuple) bool {
	source, destination := t.Addresses()
	return set.Contains(source) || set.Contains(destination)
}

// isOwn reports whether an entry is the port's, and has no end in others. An entry of a load balancer's zone belongs only to its
// member. Those of a member to itself are left out: they take the gateway after a migration, as all its outbound ones do.
func (s scope) isOwn(t conntrack.Tuple, others *netipx.IPSet) bool {
	if s.role == networkZone {
		return hasEndIn(s.addresses, t) && !hasEndIn(others, t)
	}
	client, member := t.Addresses()
	return s.addresses.Contains(member) && !s.addresses.Contains(client)
}

// sends reports whether an entry belongs into a snapshot.
func (s scope) sends(r conntrack.Record) bool {
	return isCopyable(r) && s.concerns(r.Tuple)
}

// concerns reports whether an entry is the port's, whoever has its other end.
func (s scope) concerns(t conntrack.Tuple) bool { return s.isOwn(t, &netipx.IPSet{}) }

// mayChange reports whether a snapshot may change a connection's entry. This node knows those of its settled ports better.
func (s scope) mayChange(t conntrack.Tuple) bool { return s.isOwn(t, s.settled) }

// isLeftBehind reports whether no port on this node needs an entry of the departed one.
func (s scope) isLeftBehind(t conntrack.Tuple) bool { return s.isOwn(t, s.attached) }

// accepts reports whether a target may write a record.
func (s scope) accepts(r conntrack.Record) bool {
	if (r.Translated || r.ClientPort != 0) && s.role != natZone {
		return false
	}
	if _, vip := r.Original().Addresses(); r.Translated && !slices.Contains(s.vips, vip) {
		return false
	}
	return isCopyable(r) && s.mayChange(r.Tuple) && (!r.Expected || s.mayChange(r.Master))
}

func isCopyable(r conntrack.Record) bool {
	switch {
	case r.Protocol == unix.IPPROTO_ICMP || r.Protocol == unix.IPPROTO_ICMPV6: // the next request makes a new entry
		return false
	case r.Protocol == unix.IPPROTO_GRE: // netlink cannot set its timeouts, so the first packet would expire the copy
		return false
	case r.Protocol == unix.IPPROTO_TCP && (r.State == conntrack.TCPTimeWait || r.State == conntrack.TCPClose):
		return false
	case r.State > conntrack.MaxState || r.HasHelper && r.Helper() == "":
		return false
	case r.Expected: // it must not be a master too, because the kernel frees a chain of them recursively
		return r.Master.Helper() != "" && r.Helper() == "" && r.Reversed().Helper() == ""
	}
	return true
}
