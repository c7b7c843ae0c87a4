package securitygroup

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// check is Sg-H: the health checks of a balancer reach its member, and the answers leave it, whatever
// its groups say.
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
		for _, b := range handlers.BridgesOf(db, p) {
			set.Rules = append(set.Rules, handlers.On(b, rules...)...)
		}
	}
	give(handlers.OwnerOf(name, "check", lb, ip.String()), set, nil)
}

const icmpEchoRequest = 8
