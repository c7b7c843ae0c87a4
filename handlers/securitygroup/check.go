package securitygroup

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// check is Sg-H: the health checks of a balancer reach its member, and the answers leave it, whatever
// its groups say. They also pass its firewall policies, unless it is quarantined.
func check(db state.View, lb string, ip netip.Addr, give handlers.Give) {
	service, ok := loadbalancer.Checked(db, lb)
	if _, on := policyOf(db); !ok || !on {
		return
	}
	source, missing := loadbalancer.ProbeSource(db, lb, ip)
	if missing != nil {
		return // the balancer says so
	}
	service.Connection, service.IPSrc, service.IPDst = true, flow.Host(source.IP), flow.Host(ip)
	if service.IPProto == flow.ProtoICMP {
		service.TPSrc = flow.ExactPort(icmpEchoRequest) // the tracker has the type there
	}
	var set flow.Set
	if p := db.HolderOfAddress(source.Network, ip); p != nil {
		var rules []flow.Rule
		priority := flow.PriorityException
		if logsOf(db, p) != 0 { // or else checks would seem to need an audit group
			priority = priorityUnlogged
		}
		for _, side := range sides(p.MAC, false) {
			m := service
			m.Registers, m.Metadata, m.CTState = side.Registers, side.Metadata, side.CTState
			rules = append(rules, flow.Rule{Table: flow.TableGroupRules, Priority: priority, Match: m, Goto: flow.TableGroupAllowed})
		}
		if profileOf(db, p).denies() && db.QuarantinedBy(p) == "" {
			rules = append(rules, checksPastPolicies(db.Family(), p.MAC, source.Router, service)...)
		}
		for _, b := range handlers.BridgesOf(db, p) {
			set.Rules = append(set.Rules, handlers.On(b, rules...)...)
		}
	}
	give(handlers.OwnerOf(name, "check", lb, ip.String()), set, nil)
}

// checksPastPolicies needs the router's MAC, because a team can give a neighbour the checks' source address. It leaves out
// related packets, for which conntrack shows the tuple of another connection.
func checksPastPolicies(f model.Family, member, router model.MAC, service flow.Match) []flow.Rule {
	in := handlers.SubjectOf(member).Match(service)
	out := in
	in.Registers = ingress
	in.EthSrc = router
	in.CTState = flow.Masked32{Value: original.Value, Mask: original.Mask | flow.CTRel}
	out.Registers = egress
	out.EthDst = router
	out.CTState = flow.Masked32{Value: reverse.Value, Mask: reverse.Mask | flow.CTRel}
	return []flow.Rule{toGroups(f, priorityHealthCheck, in), toGroups(f, priorityHealthCheck, out)}
}

const icmpEchoRequest = 8
