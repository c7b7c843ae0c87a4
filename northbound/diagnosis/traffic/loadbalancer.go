package traffic

import (
	"net/netip"

	"kvnet/handlers/counted"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/desired"
)

func (p *plan) loadBalancer(lb *model.LoadBalancer) {
	members, rules := p.members(lb), p.rules(lb, lb.Name)
	for r := range p.db.RoutersByInternal(lb.NetworkID) {
		for f := range p.db.FloatingIPsByTarget(r.Name, lb.VIP) {
			for as, list := range p.rules(lb, f.ID) {
				rules[as] = append(rules[as], list...)
			}
		}
	}
	if len(lb.SourceRanges) > 0 {
		p.out.Drops = []api.Drops{sourceRanges}
	}
	for _, r := range rules[counted.Blocked] {
		p.countDrops(sourceRanges, r.Switch, counterOf(r))
	}
	for as, list := range rules {
		for _, r := range list {
			parts, balances := desired.OwnerParts(loadbalancer.Name, r.Owner) // else it is a health check
			member := &api.MemberTraffic{}                                    // a former one counts only in the total
			if len(parts) > 2 && members[parts[2]] != nil {
				member = members[parts[2]]
			}
			for name, sum := range map[counted.As]*api.TrafficCounter{
				counted.Sent: &p.out.Sent, counted.Received: &p.out.Received, counted.FromMember: &member.Sent, counted.ToMember: &member.Received,
			} {
				if balances && as&name != 0 {
					p.countRules(sum, r)
				}
			}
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
