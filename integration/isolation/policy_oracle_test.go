package isolation

import (
	"net/netip"
	"slices"
)

// This file has the part of the oracle about firewall policies. It ignores log and audit, which change no frame's fate.

type action string

const (
	undecided action = ""
	allow     action = "Allow"
	deny      action = "Deny"
	pass      action = "Pass"
)

// policy serves the topologies of both families, so it has the keys of what it selects.
type policy struct {
	name     string
	priority int
	action   action
	networks []string
	ports    []string
	rules    []policyRule
	log      string
}

// policyRule matches everything where it has zero values.
type policyRule struct {
	direction string
	etherType string
	protocol  string
	low, high uint16
	prefix    netip.Prefix
	except    []netip.Prefix
	peer      *selector
}

func (x policy) selectsAll() bool { return len(x.networks)+len(x.ports) == 0 }

func (x policy) selects(p *port) bool {
	return x.selectsAll() || slices.Contains(x.networks, p.network.id) || slices.Contains(x.ports, p.mac.String())
}

func (r policyRule) coversFamily(isIPv6 bool) bool {
	if r.prefix.IsValid() {
		return r.prefix.Addr().Is6() == isIPv6
	}
	return r.etherType == "" || (r.etherType == "IPv6") == isIPv6
}

func (r policyRule) matches(direction string, f frame, remote netip.Addr) bool {
	switch {
	case r.direction != direction, !r.coversFamily(remote.Is6()),
		r.protocol == "tcp", r.protocol == "udp" && f.icmpType != 0,
		r.low != 0 && (f.udpPort < r.low || f.udpPort > r.high),
		r.prefix.IsValid() && !r.prefix.Contains(remote):
		return false
	}
	return !slices.ContainsFunc(r.except, func(p netip.Prefix) bool { return p.Contains(remote) })
}

// verdict returns what a port's policies do with a frame, and the names of those that decide so.
func (t *topology) verdict(p *port, direction string, f frame, remote netip.Addr) (result action, names []string) {
	var lowest int
	for _, x := range t.policies {
		matches := func(r policyRule) bool {
			a := asker{selector: r.peer, port: p, policy: true, denies: x.action == deny, egress: direction == egress}
			return r.matches(direction, f, remote) && (r.peer == nil || t.matchesPeer(a, remote))
		}
		switch {
		case !x.selects(p) || !slices.ContainsFunc(x.rules, matches):
		case x.priority == lowest && x.action == result:
			names = append(names, x.name)
		case result == undecided, x.priority < lowest, x.priority == lowest && (x.action == deny || result == allow):
			lowest = x.priority
			result = x.action
			names = []string{x.name}
		}
	}
	return result, names
}

func (t *topology) hasDeny(p *port) bool {
	return slices.ContainsFunc(t.policies, func(x policy) bool { return x.action == deny && x.selects(p) })
}

// isQuarantined reports whether a port has a Deny of all egress of a family, and no earlier exception for any egress.
func (t *topology) isQuarantined(p *port, isIPv6 bool) bool {
	isEgress := func(r policyRule) bool { return r.direction == egress }
	isAllEgress := func(r policyRule) bool {
		return isEgress(r) && r.protocol == "" && r.prefix.Bits() <= 0 && r.except == nil && r.peer == nil && r.coversFamily(isIPv6)
	}
	return slices.ContainsFunc(t.policies, func(x policy) bool {
		return x.action == deny && x.selects(p) && slices.ContainsFunc(x.rules, isAllEgress) && !slices.ContainsFunc(t.policies, func(o policy) bool {
			return o.action != deny && o.priority < x.priority && o.selects(p) && slices.ContainsFunc(o.rules, isEgress)
		})
	})
}

// isQuarantinedClaim reports whether a quarantined port says in a frame that it has an allowed address.
func (t *topology) isQuarantinedClaim(p *port, f frame) bool {
	claimed := f.srcIP
	switch {
	case f.icmpType == neighbourAdvertisement, f.icmpType == neighbourSolicitation && f.srcIP.IsUnspecified() && len(f.linkAddrs) == 0:
		claimed = f.target
	case f.etherType != typeARP && f.icmpType != neighbourSolicitation:
		return false
	}
	return p.allows(claimed) && t.owner(p.network, claimed) != p && t.isQuarantined(p, claimed.Is6())
}
