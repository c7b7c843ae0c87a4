package team

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
)

// closedTargetPort skips the load balancers of Services, which do not show who their clients are.
var closedTargetPort = diagnosis.Checks.Named(diagnosis.ClosedTargetPort)

// warnOfClosedPorts says if the security groups or firewall policies of a member admit nobody to a target port.
// The health check does not show that, because they admit it.
func (t Translator) warnOfClosedPorts(r *Result, lb *model.LoadBalancer, members []*model.Port, f model.Family) {
	if policy := t.DB.Policy(); policy != nil && !policy.Enforced() {
		return
	}
	blocked := lint.BlockedTargets(lb, t.DB)
	clients := t.clientsOf(r, lb, f)
	blockedForClients := lint.BlockedTargetsFor(lb, t.DB, clients.mayBeIn)
	opened := lint.OpenedTargets(t.DB)
	denied := lint.DeniedTargets(lb, t.DB)
	for _, p := range members {
		if target, _ := denied(p, f); target != "" {
			r.Warnings.Add(closedTargetPort, "a FirewallPolicy denies the target port of %s, %s, to all %s clients: ask the administrator", model.Workload(p.VMName), target, f)
			return
		}
		needsGroup := func(rule model.LoadBalancerRule) bool { return !opened(p, rule, f) }
		if !r.Internal && slices.Contains(p.SecurityGroups, defaults.IngressGroupID(lb.NetworkID)) && slices.ContainsFunc(lb.Rules, needsGroup) {
			if f == model.IPv4 || r.IPv6Only { // once is enough
				r.Warnings.Add(closedTargetPort, "%s accepts connections only from its own network: a SecurityGroup must allow the target ports", model.Workload(p.VMName))
			}
			return
		}
		if target := blocked(p, f); target != "" {
			hint := ""
			if f == model.IPv6 {
				hint = ", over IPv6: add IPv6 to a group's ipFamilies"
			}
			r.Warnings.Add(closedTargetPort, "no SecurityGroup of %s allows the target port, %s%s", model.Workload(p.VMName), target, hint)
			return
		}
		if target := blockedForClients(p, f); target != "" {
			r.Warnings.Add(closedTargetPort, "the SecurityGroups of %s allow the target port, %s, to none of the Service's %s clients: %s", model.Workload(p.VMName), target, f, clients.remedy())
			return
		}
	}
}

// serviceClients says with which addresses the clients of a Service can arrive at its members.
type serviceClients struct {
	// network is that of the members, and gateway its gateway address.
	network netip.Prefix
	gateway netip.Addr
	// ranges are those of loadBalancerSourceRanges. Empty: all.
	ranges []netip.Prefix
	// external says that the Service is meant for clients outside.
	external bool
	// hidden says that all VMs that can be clients appear as the gateway address.
	hidden bool
}

func (t Translator) clientsOf(r *Result, lb *model.LoadBalancer, f model.Family) serviceClients {
	c := serviceClients{ranges: lb.SourceRanges, external: !r.Internal && len(lb.SourceRanges) == 0}
	n := t.DB.Network(lb.NetworkID)
	if n == nil {
		return serviceClients{}
	}
	c.network = n.Prefix()
	c.gateway = n.GatewayIP
	if f == model.IPv6 {
		c.network = n.CIDR6
		c.gateway = n.Gateway6()
		c.external = c.external && r.IPv6Only // IPv6 need not leave the router
	}
	for router := range t.DB.RoutersByInternal(n.ID) {
		c.hidden = !lb.PreserveClientAddress && len(router.Internal) == 1
	}
	return c
}

// mayBeIn reports whether a client may be among the peers of a rule. In doubt it may.
func (c serviceClients) mayBeIn(peers model.AccessList) bool {
	inRanges := func(p netip.Prefix) bool { return len(c.ranges) == 0 || slices.ContainsFunc(c.ranges, p.Overlaps) }
	switch {
	case peers.Group != "":
		return !c.external && !c.hidden
	case !peers.Peer.IsZero(): // no warning may tell what it selects, but that is never a host outside
		return !c.external
	case !peers.Prefix.IsValid():
		return true
	case peers.Prefix.Bits() >= c.network.Bits() && c.network.Overlaps(peers.Prefix):
		return !c.external && inRanges(c.network) && (!c.hidden || peers.Prefix.Contains(c.gateway))
	}
	return inRanges(peers.Prefix) || peers.Prefix.Contains(c.gateway) && inRanges(c.network)
}

func (c serviceClients) remedy() string {
	switch {
	case len(c.ranges) > 0:
		return "add a rule with a cidr of loadBalancerSourceRanges"
	case c.external:
		return "add a rule with their cidr, or one that names no source"
	}
	return "they appear as the gateway address " + c.gateway.String() + ", so allow that, or set the annotation kvnet.io/preserve-client-address"
}
