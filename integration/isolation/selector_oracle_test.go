package isolation

import (
	"net/netip"
	"slices"
)

// This file has the part of the oracle about peers by label. It starts from an address, and asks whom it stands for.

// selector tests one label of namespaces, and one of VMs. An empty value selects all.
type selector struct {
	env, app      string
	sameNamespace bool
}

// labels are those of a port from Kubernetes. An empty app is not known.
type labels struct{ namespace, app string }

// asker is a port's rule with a selector.
type asker struct {
	*selector
	port                   *port
	policy, denies, egress bool
}

// The ways in which a port sees a selected VM.
const (
	inOwnNetwork   = "selector: own network"
	behindRouter   = "selector: same router"
	behindPeering  = "selector: peering"
	seenOutside    = "selector: physical or routed network"
	atService      = "selector: VIP"
	atFloatingIP   = "selector: floating IP"
	withoutConsent = "selector: refused to a group"
)

func (t *topology) selectsNamespace(a asker, namespace string) bool {
	if a.sameNamespace {
		return namespace != "" && (namespace == a.port.namespace || a.port.namespace == "" && a.denies)
	}
	return namespace != "" && (a.env == "" || t.envs[namespace] == a.env)
}

func (t *topology) selectsPort(a asker, p *port) bool {
	return t.selectsNamespace(a, p.namespace) && (a.app == "" || p.app == a.app || p.app == "" && a.denies)
}

// firstWith returns the port that owns an address, even if its network does not work.
func (t *topology) firstWith(n *network, ip netip.Addr) *port {
	if ports := where(t.portsOf(n), func(p *port) bool { return p.ip == ip }); len(ports) > 0 {
		return ports[0]
	}
	return nil
}

// selectsIn reports whether an address of a network is selected. Only the ports that the asker sees count.
func (t *topology) selectsIn(a asker, n *network, ip netip.Addr, sees func(*port) bool) bool {
	ports := where(t.portsOf(n), func(p *port) bool { return sees(p) && t.selectsPort(a, p) && !n.lacksFamily() })
	if owner := t.firstWith(n, ip); owner != nil {
		return slices.Contains(ports, owner)
	}
	if n.isVIP(ip) && t.blindTo != atService && t.selectsBalancer(a, n, ports) {
		return true
	}
	return slices.ContainsFunc(ports, func(p *port) bool { return p.allows(ip) })
}

// selectsBalancer takes the selected ports of the network. The load balancers are in the namespace of its router.
func (t *topology) selectsBalancer(a asker, n *network, selected []*port) bool {
	isOfNamespace := a.app == "" && slices.ContainsFunc(selected, func(p *port) bool { return p.namespace == n.router.name })
	return isOfNamespace || a.policy && a.egress && slices.Contains(selected, n.member)
}

func seesAll(*port) bool { return true }

// matchesPeer reports whether a rule with a selector matches an address.
func (t *topology) matchesPeer(a asker, ip netip.Addr) bool {
	home := a.port.network
	near := where(t.networks, func(n *network) bool { return n == home || n.router != nil && n.router == home.router })
	inNear := func(n *network) bool {
		return t.blindTo != map[bool]string{true: inOwnNetwork, false: behindRouter}[n == home] && t.selectsIn(a, n, ip, seesAll)
	}
	if ip.IsLinkLocalUnicast() && ip.Is6() {
		return slices.ContainsFunc(t.portsOf(home), func(p *port) bool { return t.selectsPort(a, p) && (a.denies || p.linkLocal() == ip) })
	}
	if owners := where(near, func(n *network) bool { return n.cidr.Contains(ip) }); len(owners) > 0 {
		return inNear(owners[0])
	}
	if home.router != nil && t.lists(home.router, ip) {
		return t.blindTo != behindPeering && t.matchesBehindPeering(a, ip)
	}
	return slices.ContainsFunc(near, inNear) || a.policy && t.matchesOutside(a, ip)
}

func (t *topology) matchesBehindPeering(a asker, ip netip.Addr) bool {
	for _, x := range t.peeringsOf(a.port.network.router) {
		if !anyContains(t.prefixes(x), ip) {
			continue
		}
		consent, _ := t.entry(x.peer, x.router)
		sees := func(p *port) bool {
			return a.policy || t.blindTo == withoutConsent || p.namespace == x.peer && (a.app == "" || consent.discoverable)
		}
		return slices.ContainsFunc(t.networksOf(x.peer), func(n *network) bool { return n.cidr.Contains(ip) && t.selectsIn(a, n, ip, sees) })
	}
	return false
}

// matchesOutside collects all that an address can stand for. A Deny matches if it selects one of them, and another rule
// if it selects all.
func (t *topology) matchesOutside(a asker, ip netip.Addr) bool {
	var selected []bool
	for _, n := range where(t.networks, func(n *network) bool { return n.cidr.Contains(ip) && !n.lacksFamily() }) {
		isPhysical := !n.isTunnel() && n.router == nil
		if (isPhysical || t.isRouted(n)) && t.blindTo != seenOutside && t.selectsIn(a, n, ip, seesAll) {
			selected = append(selected, true)
		} else if isPhysical && t.firstWith(n, ip) != nil {
			selected = append(selected, false)
		}
	}
	if a.egress && t.blindTo != atFloatingIP {
		if p := t.withFloatingIP(ip); p != nil {
			selected = append(selected, t.selectsPort(a, p))
		}
		for i, f := range t.forwards {
			if n := f.network; f.address == ip {
				ports := where(t.portsOf(n), func(p *port) bool { return t.selectsPort(a, p) })
				selected = append(selected, t.selectsBalancer(a, n, ports) || t.selectsIn(a, n, n.address(vipHost+1+i), seesAll))
			}
		}
	}
	return slices.Contains(selected, true) && (a.denies || !slices.Contains(selected, false))
}
