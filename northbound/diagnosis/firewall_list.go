package diagnosis

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// maxHandwrittenPrefixes is the length above which a list is taken for a published one, whose entries nobody has chosen.
const maxHandwrittenPrefixes = 128

// denyOfOwnNetwork warns of the entries of a long Deny that cover a network of its VMs, as the private ranges of a
// published list do. It names no network, because the events of a policy are in the namespace default, which may be a team's.
func denyOfOwnNetwork(db state.Snapshot, p *model.FirewallPolicy) (out lint.Findings) {
	if !p.Denies() || p.Prefixes() <= maxHandwrittenPrefixes {
		return nil
	}
	within := bySupernet(selectedSubnets(db, p))
	exempt := exemptServices(db, p)
	for i, r := range p.Rules {
		if slices.ContainsFunc(within[r.RemoteIPPrefix], func(subnet netip.Prefix) bool { return deniesSubnet(r, subnet, exempt) }) {
			out.Add("{rules[%d].remoteIpPrefix} %s covers a network of the selected VMs, so the Deny also applies between them: remove that entry, or list their networks in {except}",
				i, r.RemoteIPPrefix)
			delete(within, r.RemoteIPPrefix) // a repeated entry gets one warning
		}
	}
	return out
}

// selectedSubnets returns the prefixes of the networks that a policy names, or in which it selects a port.
func selectedSubnets(db state.Snapshot, p *model.FirewallPolicy) map[netip.Prefix]bool {
	ids := map[string]bool{}
	for _, id := range p.Networks {
		ids[id] = true
	}
	for port := range db.PortsSelectedBy(p) {
		ids[port.NetworkID] = true
	}
	subnets := map[netip.Prefix]bool{}
	for id := range ids {
		if n := db.Network(id); n != nil {
			subnets[n.Prefix()] = true
			subnets[n.CIDR6] = true
		}
	}
	delete(subnets, netip.Prefix{})
	return subnets
}

// bySupernet indexes subnets by each prefix that contains them, so that an entry costs one lookup. It omits /0, which is
// written on purpose.
func bySupernet(subnets map[netip.Prefix]bool) map[netip.Prefix][]netip.Prefix {
	index := map[netip.Prefix][]netip.Prefix{}
	for subnet := range subnets {
		for bits := subnet.Bits(); bits > 0; bits-- {
			supernet := netip.PrefixFrom(subnet.Addr(), bits).Masked()
			index[supernet] = append(index[supernet], subnet)
		}
	}
	return index
}

// exemptServices returns what an earlier Allow or Pass decides for all ports of a policy.
func exemptServices(db state.Snapshot, p *model.FirewallPolicy) (services []model.FirewallService) {
	for earlier := range db.FirewallPolicies() {
		if !earlier.Denies() && earlier.Compare(p) < 0 && selectsAllOf(db, earlier, p) {
			services = append(services, earlier.Services()...)
		}
	}
	return services
}

// deniesSubnet reports whether a rule whose prefix contains a subnet decides about any of its addresses.
func deniesSubnet(r model.FirewallRule, subnet netip.Prefix, exempt []model.FirewallService) bool {
	r.RemoteIPPrefix = subnet
	narrowed := model.FirewallPolicy{Rules: []model.FirewallRule{r}}
	_, isExempt := firstCovered(narrowed.Services(), exempt)
	return !isExempt && len(r.Peers(model.FamilyOf(subnet.Addr()))) > 0
}
