package securitygroup

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// check lets the health checks of a balancer reach its member, and the responses leave it, whatever
// its groups say. They also pass its firewall policies, unless it is quarantined.
func check(db state.View, lb string, ip netip.Addr, out *rule.Output) {
	service, ok := loadbalancer.Checked(db, lb)
	if _, on := policyOf(db); !ok || !on {
		return
	}
	source, missing := loadbalancer.ProbeSource(db, lb, ip)
	if missing != nil {
		return // the balancer says so
	}
	set := out.Owner(db, name, "check", lb, ip.String())
	p := db.HolderOfAddress(source.Network, ip)
	if p == nil {
		return
	}
	port := set.On(handlers.BridgesOf(db, p)...).About(p.MAC)
	checks := port.Original().FromIP(source.IP).ToIP(ip).Protocol(service.IPProto).FromPorts(service.TPSrc).ToPorts(service.TPDst)
	if service.IPProto == flow.ProtoICMP {
		checks = checks.FromPorts(echoRequest[db.Family()])
	}

	priority := flow.PriorityException
	if logsOf(db, p) != 0 { // or else checks would seem to need an audit group
		priority = priorityUnlogged
	}
	requests, replies := sides(checks.In(flow.TableGroupRules, priority), false)
	requests.Goto(flow.TableGroupAllowed)
	replies.Goto(flow.TableGroupAllowed)

	if summaryOf(db, p).denies && db.QuarantinedBy(p) == "" {
		checksPastPolicies(checks.In(firewallTable(db.Family()), priorityHealthCheck), source.Router)
	}
}

// checksPastPolicies needs the router's MAC, because a team can give a neighbour the checks' source address. It leaves out
// related packets, for which conntrack shows the tuple of another connection.
func checksPastPolicies(checks rule.Draft, router model.MAC) {
	checks.If(reg.Ingress).FromMAC(router).State(original).Not(flow.CTRel).Goto(flow.TableGroupRules)
	checks.If(reg.Egress).ToMAC(router).State(reverse).Not(flow.CTRel).Goto(flow.TableGroupRules)
}
