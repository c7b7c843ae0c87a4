package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/trace"
)

// Bridges, interfaces and MACs are the same for both families, so a trace reads them from the stored objects. What
// depends on addresses comes from the view of the packet's family. This file has what only IPv6 needs.

// viewOf returns the view of an address's family.
func viewOf(db state.Snapshot, ip netip.Addr) state.View { return db.In(model.FamilyOf(ip)) }

func isLinkLocal6(ip netip.Addr) bool { return model.LinkLocal.Contains(ip) }

// linkLocalSource gives a packet to a link-local address a link-local source, as a guest does.
func linkLocalSource(from machine, p *trace.Packet) error {
	switch {
	case !isLinkLocal6(p.Dst):
	case from.port == nil:
		return invalid("to: %s is link-local, so the sender must be a VM", p.Dst)
	default:
		p.Src = from.port.LinkLocalAddress()
	}
	return nil
}

// resolution names how the MAC of an address is found.
func resolution(ip netip.Addr) string {
	if ip.Is6() {
		return "neighbour solicitations"
	}
	return "ARP"
}

func ttlName(p trace.Packet) string {
	if p.Family() == model.IPv6 {
		return "hop limit"
	}
	return "TTL"
}

func whyNoVIP6(db state.Snapshot, lb *model.LoadBalancer) string {
	switch a := db.Addressing6(lb.NetworkID); {
	case !lb.VIP6.IsValid():
		return "it has no vip6"
	case !a.Prefix.IsValid():
		return fmt.Sprintf("network %s has no cidr6", lb.NetworkID)
	case a.Mode == model.ModeExternal:
		return fmt.Sprintf("network %s has ipv6Mode %s", lb.NetworkID, a.Mode)
	default:
		return fmt.Sprintf("vip6 %s is not in cidr6 %s of network %s", lb.VIP6, a.Prefix, lb.NetworkID)
	}
}

// whyNoIPv6 says that a packet is IPv6, and that the network of a port has none. It is empty otherwise.
func (f *fabric) whyNoIPv6(p trace.Packet, vm *model.Port) string {
	if vm == nil || p.Family() == model.IPv4 || f.DB.Addressing6(vm.NetworkID).Prefix.IsValid() {
		return ""
	}
	return fmt.Sprintf("network %s of %s has no cidr6", vm.NetworkID, vmName(vm))
}

// whyNoIPv6Rule says that a packet is IPv6, and that no group of a port has an IPv6 rule for a direction. It is
// empty otherwise.
func (f *fabric) whyNoIPv6Rule(p trace.Packet, vm *model.Port, direction string) string {
	isIPv6 := func(r model.SecurityGroupRule) bool {
		return r.Family() == model.IPv6 && strings.EqualFold(r.Direction, direction)
	}
	hasRule := func(id string) bool {
		g := f.DB.SecurityGroup(id)
		return g != nil && slices.ContainsFunc(g.Rules, isIPv6)
	}
	if p.Family() == model.IPv4 || slices.ContainsFunc(vm.SecurityGroups, hasRule) {
		return ""
	}
	field := "etherType IPv6"
	if n := f.DB.Network(vm.NetworkID); n != nil && n.IsTeams() {
		field = "ipFamilies: [IPv6]"
	}
	return fmt.Sprintf("%s has no IPv6 %s rule in security group %s: add one with %s", vmName(vm), direction, f.groupNames(vm.SecurityGroups...), field)
}

// whyNotRouted6 says why a stored router does not exchange IPv6 between an internal address and the external
// network. It is empty if it does.
func (f *fabric) whyNotRouted6(r *model.Router, internal netip.Addr) string {
	if !r.RouteExternal6 {
		return fmt.Sprintf("router %s does not route IPv6 to or from the external network: routeExternal6 is not set", r.Name)
	}
	if why := decide.WhyNoExternalIPv6(f.DB.View, r); why != "" {
		return fmt.Sprintf("routeExternal6 of router %s has no effect: %s", r.Name, why)
	}
	if _, routed := handlers.RoutingTableOf(f.DB.In(model.IPv6), r.Name).RoutedWith(internal); routed {
		return ""
	}
	why := fmt.Sprintf("router %s does not route %s to or from the external network", r.Name, internal)
	prefix := netip.PrefixFrom(internal, model.Prefix6Bits).Masked()
	if db := f.DB.In(model.IPv6); db.RouterAs(r) != nil {
		if cause := decide.WhyNotRoutable(db, db.RouterAs(r), prefix); cause != "" {
			return why + ": " + cause
		}
	}
	if other := routerRouting(f.DB.In(model.IPv6), internal); other != nil {
		return fmt.Sprintf("%s: router %s already routes %s", why, other.Name, prefix)
	}
	return why
}

// whyUnreachable6 says why no gateway accepts an IPv6 address from outside.
func (f *fabric) whyUnreachable6(ip netip.Addr) string {
	db := f.DB.In(model.IPv6)
	for n := range db.Networks() {
		if !n.Prefix().Contains(ip) {
			continue
		}
		if r := routerOf(db, n.ID); r != nil {
			if why := f.whyNotRouted6(f.DB.Router(r.Name), ip); why != "" {
				return why
			}
		}
	}
	return fmt.Sprintf("no router routes %s from the external network", ip)
}
