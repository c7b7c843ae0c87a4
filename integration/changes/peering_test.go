package changes

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/integration/internal/testbed"
	"kvnet/model"
)

// This file has the hub with which all tenants peer, the changes of those peerings, and their part of the oracle.

// hub is a tenant with a VM in each of its two networks, and without an external network. The Internet has the
// addresses of those VMs too, so it shows which packets follow a tenant's default route.
type hub struct {
	*tenant
	peerings map[*tenant]*peering
	// ipv4Peer is the tenant for which the hub lists IPv4 prefixes. All tenants have the same, and only one entry may list them.
	ipv4Peer *tenant

	routerDeleted, backDeleted bool
	// passed and stopped count the old flows that have met their expectation, by family.
	passed, stopped map[model.Family]int
}

// peering has the entries of a tenant's router and of the hub's for each other.
type peering struct{ ofTenant, ofHub entry }

type entry struct {
	withdrawn bool
	key       int
	cidrs     []netip.Prefix
}

func (s *site) addHub() {
	t := &tenant{name: "hub", number: len(s.tenants) + 1}
	newNetwork := func(role string, i int, kind model.NetworkType, mode model.IPv6Mode) *network {
		return &network{
			ID: "hub-" + role, CIDR: fmt.Sprintf("10.2.%d.0/24", i+1), Type: kind, Segment: uint32(100*t.number + i), MTU: testbed.TunnelMTU,
			tenant: t, attached: true, gatewayHost: 1, prefix6: t.prefixes6()[2*i], mode: mode,
			dnses: []netip.Addr{nameServers[0], nameServers[2]},
		}
	}
	t.front = newNetwork("front", 0, model.NetworkGENEVE, model.ModeDHCPv6)
	t.back = newNetwork("back", 1, model.NetworkVXLAN, model.ModeSLAAC)
	t.client = s.addVM(t.front, "cli")
	t.neighbour = s.addVM(t.back, "nbr")
	s.hub = &hub{tenant: t, peerings: map[*tenant]*peering{}, ipv4Peer: s.tenants[0], passed: map[model.Family]int{}, stopped: map[model.Family]int{}}
	for _, peer := range s.tenants {
		s.hub.peerings[peer] = &peering{entry{cidrs: exactCIDRs(t)}, entry{cidrs: wideCIDRs(peer)}}
	}
}

// exactCIDRs are the prefixes that a tenant's networks may have.
func exactCIDRs(t *tenant) []netip.Prefix {
	return append(t.prefixes6(), netip.MustParsePrefix(t.front.CIDR), netip.MustParsePrefix(t.back.CIDR))
}

// wideCIDRs also cover the IPv4 networks of the router that lists them.
func wideCIDRs(t *tenant) []netip.Prefix {
	return append(t.sites6(), netip.MustParsePrefix("10.0.0.0/8"))
}

// narrowCIDRs have parts of two networks: the present addresses of one VM, and those beside another's. No entry may be
// empty, so they also have a prefix that no network has.
func narrowCIDRs(listed, omitted *vm) []netip.Prefix {
	cidrs := []netip.Prefix{listed.network.tenant.behind(model.IPv6)}
	for _, f := range families {
		if ip := listed.address(f); ip.IsValid() {
			cidrs = append(cidrs, netip.PrefixFrom(ip, ip.BitLen()-1).Masked())
		}
		if ip := omitted.address(f); ip.IsValid() {
			cidrs = append(cidrs, netip.PrefixFrom(ip.Next(), ip.BitLen()))
		}
	}
	return cidrs
}

// entryFor returns the hub's entry for a tenant as its router has it.
func (h *hub) entryFor(t *tenant) entry {
	e := h.peerings[t].ofHub
	e.withdrawn = e.withdrawn || h.routerDeleted
	e.cidrs = slices.DeleteFunc(slices.Clone(e.cidrs), func(p netip.Prefix) bool { return p.Addr().Is4() && t != h.ipv4Peer })
	return e
}

func (e entry) lists(ip netip.Addr) bool {
	return !e.withdrawn && slices.ContainsFunc(e.cidrs, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// bodies returns what the entry adds to a router's peerings.
func (e entry) bodies(peer *tenant) []object {
	if e.withdrawn {
		return []object{}
	}
	return []object{{"router": peer.name, "key": fmt.Sprintf("key-%04d", e.key), "cidrs": e.cidrs}}
}

func (s *site) addHubObjects(add func(kind, key string, body object)) {
	h := s.hub
	add("security-group", h.name+"-open", groupBody(h.name+"-open", nil, false))
	internal := []string{}
	for _, v := range h.vms {
		n := v.network
		if n != h.back || !h.backDeleted {
			add("network", n.ID, n.body())
		}
		if !v.deleted {
			add("port", v.mac.String(), v.body())
		}
		if n.attached {
			internal = append(internal, n.ID)
		}
	}
	if h.routerDeleted {
		return
	}
	peerings := []object{}
	for _, t := range s.tenants {
		peerings = append(peerings, h.entryFor(t).bodies(t)...)
	}
	add("router", h.name, object{"name": h.name, "mac": h.mac(), "internal": internal, "peerings": peerings})
}

// joins reports whether a peering carries packets between a VM of the hub and one of a tenant. Each must be in a
// tunnel network of its router, and the other router must list its address.
func (h *hub) joins(own, other *vm, f model.Family) bool {
	t := other.network.tenant
	ours := h.entryFor(t)
	theirs := h.peerings[t].ofTenant
	isRouted := func(v *vm) bool { return v.network.attached && v.network.Type.IsTunnel() }
	return ours.key == theirs.key && isRouted(own) && isRouted(other) && ours.lists(other.address(f)) && theirs.lists(own.address(f))
}

// toHub is the address of one of the hub's VMs. Only a router that does not list it sends to the Internet.
func (s *site) toHub(v *vm) destination {
	return destination{v.name, func(p *path) expectation {
		to := netip.AddrPortFrom(v.address(p.family), directPort)
		if !s.hub.peerings[p.from.network.tenant].ofTenant.lists(to.Addr()) {
			e := s.toInternet().expect(p)
			e.to = to
			return e
		}
		e := expectation{to: to, port: directPort, source: p.address(), peered: true}
		if s.hub.joins(v, p.from, p.family) {
			e.receivers = []*vm{v}
		}
		return e
	}}
}

// fromHubTo is the address of a tenant's VM. The hub's entries decide which tenant's VM with that address receives.
func (s *site) fromHubTo(v *vm) destination {
	return destination{"the address of " + v.name, func(p *path) expectation {
		e := expectation{to: netip.AddrPortFrom(v.address(p.family), directPort), port: directPort, source: p.address(), peered: true}
		for _, t := range s.tenants {
			for _, other := range t.vms {
				if other.address(p.family) == e.to.Addr() && s.hub.joins(p.from, other, p.family) {
					e.receivers = append(e.receivers, other)
				}
			}
		}
		return e
	}}
}

// hasAddress reports whether one of the hub's VMs has an address.
func (h *hub) hasAddress(ip netip.Addr) bool {
	return slices.ContainsFunc(h.vms, func(v *vm) bool { return v.address(familyOf(ip)) == ip })
}

// drawEntry returns one of the two entries of a peering, and the tenant that it names. It prefers the peering with both families.
func (s *site) drawEntry(t *tenant) (e *entry, peer *tenant, name string) {
	t = pick(s, []*tenant{t, s.hub.ipv4Peer, s.hub.ipv4Peer})
	p := s.hub.peerings[t]
	if s.random.IntN(2) == 0 {
		return &p.ofTenant, s.hub.tenant, "the entry of " + t.name + " for the hub"
	}
	return &p.ofHub, t, "the entry of the hub for " + t.name
}

func (s *site) changeConsent(t *tenant) string {
	e, _, name := s.drawEntry(t)
	e.withdrawn = !e.withdrawn
	return fmt.Sprintf("%s is withdrawn: %t", name, e.withdrawn)
}

func (s *site) changeKey(t *tenant) string {
	e, _, name := s.drawEntry(t)
	e.key++
	return fmt.Sprintf("%s has the key %d", name, e.key)
}

func (s *site) narrowEntry(t *tenant) string {
	e, peer, name := s.drawEntry(t)
	ends := s.hub.vms // of the paths through the peering
	if peer != s.hub.tenant {
		ends = []*vm{peer.client, peer.servers[0]}
	}
	listed := s.random.IntN(2)
	e.cidrs = narrowCIDRs(ends[listed], ends[1-listed])
	return fmt.Sprintf("%s lists %v", name, e.cidrs)
}

// changeWidth makes an entry wider than the peer's networks, or equal to them.
func (s *site) changeWidth(t *tenant) string {
	e, peer, name := s.drawEntry(t)
	if slices.Equal(e.cidrs, wideCIDRs(peer)) {
		e.cidrs = exactCIDRs(peer)
	} else {
		e.cidrs = wideCIDRs(peer)
	}
	return fmt.Sprintf("%s lists %v", name, e.cidrs)
}

func (s *site) changeIPv4Peer(*tenant) string {
	s.hub.ipv4Peer = pickOther(s, s.tenants, s.hub.ipv4Peer)
	return "the hub lists the IPv4 prefixes for " + s.hub.ipv4Peer.name
}

func (s *site) detachHubNetwork(*tenant) string {
	n := pick(s, s.hub.networks())
	n.attached = false
	return n.ID + " is detached"
}

func (s *site) deleteHubNetwork(*tenant) string {
	h := s.hub
	if h.backDeleted {
		return h.back.ID + " stays deleted"
	}
	h.back.attached = false
	h.neighbour.deleted = true
	s.unplug(h.neighbour, h.neighbour.worker)
	s.write() // a network can be deleted only when nothing uses it
	h.backDeleted = true
	return h.back.ID + " is deleted with its VM"
}

func (s *site) deleteHubRouter(*tenant) string {
	h := s.hub
	h.routerDeleted = true
	h.routerMAC++ // that of its successor
	for _, n := range h.networks() {
		n.attached = false
	}
	return "the router of the hub is deleted"
}

func (s *site) migrateInHub(*tenant) string { return s.migrate(s.hub.tenant) }

// restorePeerings undoes all disturbances. A key keeps its new value, and a deleted network gets another segment.
func (s *site) restorePeerings(*tenant) string {
	h := s.hub
	if h.backDeleted {
		h.back.Segment++
		h.neighbour.deleted = false
		h.neighbour.booted = false
		s.plug(h.neighbour)
	}
	h.backDeleted = false
	h.routerDeleted = false
	h.ipv4Peer = s.tenants[0]
	for _, n := range h.networks() {
		n.attached = true
	}
	for t, p := range h.peerings {
		key := max(p.ofTenant.key, p.ofHub.key)
		p.ofTenant.restore(key, h.tenant)
		p.ofHub.restore(key, t)
	}
	return "all peerings are mutual and complete again"
}

func (e *entry) restore(key int, peer *tenant) {
	e.withdrawn = false
	e.key = key
	if !slices.Equal(e.cidrs, wideCIDRs(peer)) {
		e.cidrs = exactCIDRs(peer)
	}
}

// countOldFlow records an old flow that has met its expectation.
func (h *hub) countOldFlow(p *path) {
	switch {
	case !p.want.peered:
	case p.want.arrives():
		h.passed[p.family]++
	default:
		h.stopped[p.family]++
	}
}

func (s *site) requirePeeredFlows() {
	const least = 10
	for _, f := range families {
		passed := s.hub.passed[f]
		stopped := s.hub.stopped[f]
		s.t.Logf("in %s, old flows passed a peering %d times, and were stopped %d times", familyName(f), passed, stopped)
		if min(passed, stopped) < least {
			s.t.Errorf("want at least %d of each", least)
		}
	}
}
