package diagnosis

import (
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

func unusableVIP(db state.Snapshot, lb *model.LoadBalancer) (out lint.Findings) {
	if n := db.Network(lb.NetworkID); n != nil && lb.VIP.IsValid() && lb.VIP == n.GatewayIP {
		out.Add("{vip} %s is the gateway of network %s: only one of the two can answer", lb.VIP, model.Shown(n.ID))
	} else if n != nil && lb.VIP.Is4() && n.Prefix().IsValid() && !n.Prefix().Contains(lb.VIP) {
		out.Add("{vip} %s is outside of network %s, %s", lb.VIP, model.Shown(n.ID), n.Prefix())
	}
	return out
}

// hiddenClients says why members do not see their clients' addresses.
func hiddenClients(db state.Snapshot, lb *model.LoadBalancer) (out lint.Findings) {
	if why := loadbalancer.WhyNotPreserved(db.View, lb); why != "" {
		out.Add("{preserveClientAddress} has no effect: %s", why)
	}
	for _, name := range loadbalancer.NoLongerPreserved(db.View, lb) {
		out.Add("{preserveClientAddress} is missing, which turns it off for %s with the same VIP too", lint.Name(lb, db.LoadBalancer(name)))
	}
	return out
}

// lostPorts names the load balancers that have ports which lb wants at its VIP.
func lostPorts(db state.Snapshot, lb *model.LoadBalancer) (out lint.Findings) {
	for _, o := range loadbalancer.Overlaps(db.View, lb.Name) {
		if o.Loser != lb.Name {
			continue
		}
		winner := lint.Name(lb, db.LoadBalancer(o.Winner))
		if o.ByAge {
			winner.Text = "the older " + winner.Text
		} else {
			winner.Text += ", whose name comes first"
		}
		out.Add("%s of %s is in use by %s: load balancer %s gets no connections there; change its {vip} or its {rules}",
			o.Ports, o.VIP, winner, model.Shown(lb.Name))
	}
	return out.CausedBy(model.RefOf(lb), "rules")
}

// closedTargets warns of members whose security groups or firewall policies admit no client. They still pass the health
// check. The translation of a Service reports this itself, because only it knows where the clients are.
func closedTargets(db state.Snapshot, lb *model.LoadBalancer) (out lint.Findings) {
	if !db.Policy().Enforced() || lb.Origin.Kind == defaults.ServiceOrigin {
		return nil
	}
	type closed struct {
		family model.Family
		target string
		cause  model.Ref
	}
	index := map[closed]int{}
	blocked := lint.BlockedTargets(lb, db)
	denied := lint.DeniedTargets(lb, db)
	for _, m := range lb.MembersByFamily() {
		port := db.In(model.FamilyOf(m.Listed)).HolderOfAddress(lb.NetworkID, m.Listed)
		if port == nil || db.In(m.Family).As(lb) == nil {
			continue
		}
		var c closed
		if target, policy := denied(port, m.Family); target != "" {
			c = closed{m.Family, target, model.Ref{Kind: model.KindFirewallPolicy, Key: policy}}
		} else if len(port.SecurityGroups) > 0 {
			c = closed{m.Family, blocked(port, m.Family), model.Ref{Kind: model.KindSecurityGroup, Key: port.SecurityGroups[0]}}
		}
		if c.target == "" {
			continue
		}
		if _, seen := index[c]; !seen {
			index[c] = len(out)
			found := lint.Found("members' security groups allow no %s client to %s", c.family, c.target)
			if c.cause.Kind == model.KindFirewallPolicy {
				found = lint.Found("firewall policy %s denies a member's target port, %s, to all %s clients", model.Shown(c.cause.Key), c.target, c.family)
			}
			out = append(out, found.CausedBy(c.cause, "rules")...)
		}
		f := &out[index[c]]
		f.Related = append(f.Related, model.RefOf(port))
	}
	return out
}
