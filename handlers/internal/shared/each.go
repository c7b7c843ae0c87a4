package shared

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

// MemberFunc writes the rules for one address of a load balancer's member.
type MemberFunc func(db state.View, lb string, ip netip.Addr, out *rule.Output)

// ForMembers runs a function for each member of a load balancer, in each family that it serves.
func ForMembers(f MemberFunc) desired.Each {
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

// ForTunnelWorkers computes f for each tunnel network on each worker with a port of it. A function for a whole worker
// would run again for the changes of all its networks, and one for a whole network would be a long step of the planner.
func ForTunnelWorkers(f func(db state.View, network, worker string, out *rule.Output)) desired.Each {
	return rule.ForSubjects(tunnelWorkers, func(db state.View, s state.Subject, out *rule.Output) {
		f(db, s.Key, s.Part.(string), out)
	})
}

var tunnelWorkers = state.DerivedParts(model.KindNetwork, func(db state.View, network string) []string {
	if handlers.TunnelOf(db, network) == (handlers.Tunnel{}) {
		return nil
	}
	switches := handlers.SwitchesOf(db, network)
	workers := make([]string, len(switches))
	for i, s := range switches {
		workers[i] = s.Worker
	}
	return slices.Compact(workers)
})

// Separately keeps a function for ports out of the unit that the others share, so that a failover or a policy's edit reruns it alone.
func Separately(e desired.Each) desired.Each {
	e.Subjects = state.Parts(func(*model.Port) []struct{} { return []struct{}{{}} })
	return e
}
