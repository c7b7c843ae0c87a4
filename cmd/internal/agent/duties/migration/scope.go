package migration

import (
	"net/netip"

	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/conntrack"
)

// scope says which entries of a zone a move concerns. Its sets are those of agentapi.Move.
type scope struct{ addresses, settled, attached *netipx.IPSet }

func scopeOf(m agentapi.Move) scope {
	return scope{setOf(m.Addresses), setOf(m.Settled), setOf(m.Attached)}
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

// sends reports whether an entry belongs into a snapshot.
func (s scope) sends(r conntrack.Record) bool {
	return isCopyable(r) && hasEndIn(s.addresses, r.Tuple)
}

// mayChange reports whether a snapshot may change a connection's entry. This node knows those of its settled ports better.
func (s scope) mayChange(t conntrack.Tuple) bool {
	return hasEndIn(s.addresses, t) && !hasEndIn(s.settled, t)
}

// accepts reports whether a target may write a record.
func (s scope) accepts(r conntrack.Record) bool {
	return isCopyable(r) && s.mayChange(r.Tuple) && (!r.Expected || s.mayChange(r.Master))
}

// isLeftBehind reports whether no port on this node needs an entry of the departed one.
func (s scope) isLeftBehind(t conntrack.Tuple) bool {
	return hasEndIn(s.addresses, t) && !hasEndIn(s.attached, t)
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
