package traffic

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

func (p *plan) loadBalancer(lb *model.LoadBalancer) {
	members := p.members(lb)
	rules := p.rules(lb, flow.TableGwMembers, flow.TableGwEntry, flow.TableGwDrop, flow.TableBalanceForward, flow.TableRouteMember)
	for f := range p.db.FloatingIPsByFixed(lb.VIP.String()) {
		rules = append(rules, p.engine.RulesIn(f.ID, all.OwnersOf(lb.Kind(), lb.Name), flow.TableGwEntry)...)
	}
	for _, r := range rules {
		parts, ok := handlers.OwnerParts(loadbalancer.Name, r.Owner)
		if !ok {
			continue // a health check
		}
		member := &api.MemberTraffic{} // a former one counts only in the total
		if len(parts) > 2 && members[parts[2]] != nil {
			member = members[parts[2]]
		}
		for _, sum := range p.sumsOf(r, member) {
			p.countRule(sum, r)
		}
	}
}

// members adds the members to the result, and returns them by their address in each family.
func (p *plan) members(lb *model.LoadBalancer) map[string]*api.MemberTraffic {
	listed := p.db.WithAllMembers(lb).Members
	p.out.Members = make([]api.MemberTraffic, len(listed))
	byAddress := map[string]*api.MemberTraffic{}
	for i, ip := range listed {
		p.out.Members[i].Address = ip.String()
		for _, a := range []netip.Addr{ip, p.db.In(model.IPv6).MemberAddress(lb.NetworkID, ip)} {
			if a.IsValid() {
				byAddress[a.String()] = &p.out.Members[i]
			}
		}
	}
	return byAddress
}

// sumsOf returns what a rule of a load balancer counts for. A gateway's rules for a member also carry its other traffic
// through the router, so there the total comes from the rules for the VIP and the floating IPs.
func (p *plan) sumsOf(r reconcile.OwnedRule, member *api.MemberTraffic) []*api.TrafficCounter {
	type place struct {
		table    uint8
		priority uint16
	}
	switch (place{r.Table, r.Priority}) {
	case place{flow.TableBalanceForward, flow.PrioritySpecific}:
		return []*api.TrafficCounter{&p.out.Received, &member.Received}
	case place{flow.TableRouteMember, flow.PrioritySpecific}:
		return []*api.TrafficCounter{&p.out.Sent, &member.Sent}
	case place{flow.TableGwDrop, flow.PriorityStatefulSNAT}:
		return []*api.TrafficCounter{&member.Received}
	case place{flow.TableGwMembers, flow.PriorityLB}:
		return []*api.TrafficCounter{&member.Sent}
	case place{flow.TableGwEntry, flow.PriorityLB}, place{flow.TableGwEntry, flow.PriorityLBInside}, place{flow.TableGwEntry, flow.PriorityLBReset}:
		return []*api.TrafficCounter{&p.out.Received}
	case place{flow.TableGwEntry, flow.PriorityLBAnswer}, place{flow.TableGwEntry, flow.PriorityLBToSNAT}:
		return []*api.TrafficCounter{&p.out.Sent}
	}
	return nil
}
