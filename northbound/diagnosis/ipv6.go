package diagnosis

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// chosenIPv6 returns the field that sets an object's IPv6 address, and its value.
func chosenIPv6(o model.Object) (field string, ip netip.Addr) {
	switch x := o.(type) {
	case *model.Port:
		return "ipAddress6", x.IP6
	case *model.LoadBalancer:
		return "vip6", x.VIP6
	case *model.Router:
		if x.External != nil {
			return "external.ip6", x.External.IP6
		}
	}
	return "", ip
}

// ipv6Conflict warns of an IPv6 address that another object holds. Of a chosen and a derived one, the chosen one is at fault.
func ipv6Conflict(db state.Snapshot, o model.Object) lint.Findings {
	h, ok := decide.IPv6Address(db.View, o)
	if !ok {
		return nil
	}
	field, chosen := chosenIPv6(o)
	stored := db.Get(o.Kind(), o.Key())
	for _, other := range decide.IPv6Holders(db.View, h.Network, h.Addr) {
		holder := db.HolderObject(other)
		_, theirs := chosenIPv6(holder)
		switch {
		case model.RefOf(holder) == model.RefOf(o), other.Role == ipam.Allowed, other.Role == ipam.VIP && h.Role == ipam.VIP:
		case other.Role == ipam.Gateway:
			return lint.Found("{%s} %s is the IPv6 gateway of %s: choose another address", field, h.Addr, lint.Name(o, holder)).CausedBy(model.RefOf(o), field)
		case chosen == h.Addr && (theirs != h.Addr || stored == nil || model.Older(holder, stored)):
			return lint.Found("{%s} %s is in use by %s: choose another address", field, h.Addr, lint.Name(o, holder)).CausedBy(model.RefOf(o), field)
		}
	}
	return nil
}

func allowsIPv6(r model.SecurityGroupRule) bool {
	_, noEffect := r.List()
	return noEffect == "" && r.Family() == model.IPv6
}

// closedToIPv6 warns of a dual-stack port whose security groups have no IPv6 rule.
func closedToIPv6(db state.Snapshot, p *model.Port) lint.Findings {
	if _, ok := decide.IPv6Address(db.View, p); !ok || !db.Policy().Enforced() || len(p.SecurityGroups) == 0 {
		return nil
	}
	for _, id := range p.SecurityGroups {
		if g := db.SecurityGroup(id); g == nil || slices.ContainsFunc(g.Rules, allowsIPv6) {
			return nil
		}
	}
	return lint.Found("no security group of the port has an IPv6 rule, so its %s gets an IPv6 address and no IPv6 traffic: add rules with {etherType} IPv6", p.WorkloadKind())
}

// idleIPv6Rules warns of a group that has IPv6 rules, and ports of which none has IPv6.
func idleIPv6Rules(db state.Snapshot, g *model.SecurityGroup) lint.Findings {
	if !slices.ContainsFunc(g.Rules, allowsIPv6) || !exists(db.PortsByGroup(g.ID)) {
		return nil
	}
	for p := range db.PortsByGroup(g.ID) {
		if db.Addressing6(p.NetworkID).Prefix.IsValid() {
			return nil
		}
	}
	return lint.Found("the IPv6 rules have no effect yet: no port of the group is in a network with {cidr6}")
}

// renumbering says how running guests get rid of their addresses, and come to new ones.
func renumbering(before, now model.Addressing6) string {
	switch {
	case before.Mode == model.ModeDHCPv6:
		return "renew the leases of running guests"
	case before.Mode == model.ModeExternal && before.Prefix != now.Prefix:
		return "have the LAN's router withdraw " + before.Prefix.String()
	case now.Mode == model.ModeDHCPv6:
		return "running guests need a DHCPv6 client to get new ones"
	}
	return "their connections end, and kvnet tells running guests to stop using them"
}

// changedIPv6 says what a new cidr6 or ipv6Mode of a network does to the objects that use it.
func changedIPv6(db state.Snapshot, before model.Addressing6, n *model.Network) (out lint.Findings) {
	if before == n.Addressing6() {
		return nil
	}
	for p := range db.PortsByNetwork(n.ID) {
		if had := before.OfPort(p); had.IsValid() && had != n.Addressing6().OfPort(p) {
			out.Add("the IPv6 addresses of its VMs stop working: %s", renumbering(before, n.Addressing6()))
			break
		}
	}
	add := func(user model.Object) {
		for _, warning := range lint.IPv6(db, user) {
			out.Add("%s: %s", lint.Name(n, user), warning)
		}
	}
	for r := range db.RoutersByInternal(n.ID) {
		add(r)
	}
	for lb := range db.LoadBalancersByNetwork(n.ID) {
		add(lb)
	}
	return out.Bounded()
}
