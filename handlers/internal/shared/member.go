package shared

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
)

// MemberFunc writes the rules for one address of a load balancer's member.
type MemberFunc func(db state.View, lb string, ip netip.Addr, out *rule.Output)

// ForMembers runs a function for each member of a load balancer, in each family that it serves.
func ForMembers(f MemberFunc) handlers.Each {
	return rule.ForEach((*model.LoadBalancer).MembersByFamily, func(db state.View, lb string, m model.Member, out *rule.Output) {
		db = db.In(m.Family)
		switch ip := handlers.MemberAddress(db, lb, m.Listed); {
		case ip == m.Listed:
			f(db, lb, ip, out)
		case ip.IsValid(): // the IPv6 address of a member that is listed by IPv4, whose owner reports what is missing
			out.AliasOf = m.Listed.String()
			f(db, lb, ip, out)
		}
	})
}

// HeldAddresses returns the virtual addresses that a port holds, and then its own if it can use that.
func HeldAddresses(db state.View, p *model.Port) []netip.Addr {
	addresses := handlers.VirtualAddresses(db, p)
	if ip := handlers.OwnAddress(db, p); ip.IsValid() {
		addresses = append(addresses, ip)
	}
	return addresses
}
