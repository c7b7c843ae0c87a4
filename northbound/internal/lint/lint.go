// Package lint finds the warnings about an object that need no running server, so that a write and a dry
// run give the same ones.
package lint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"kvnet/model"
)

// Object returns all warnings of this package about an object, and the object's own. With a nil exists,
// references are not checked.
func Object(o model.Object, network func(id string) *model.Network, exists func(model.Kind, string) bool) (out []string) {
	if w, ok := o.(model.Warner); ok {
		out = w.Warnings()
	}
	if n, ok := o.(*model.Network); ok {
		out = append(out, MTU(n)...)
	}
	out = slices.Concat(out, Slips(o, network), UnusableAddresses(o, network), IPv6(o, network))
	if exists == nil {
		return out
	}
	switch x := o.(type) {
	case *model.Port:
		for _, id := range x.SecurityGroups {
			if !exists(model.KindSecurityGroup, id) {
				out = append(out, MissingGroup(id))
			}
		}
		if n := network(x.NetworkID); n != nil {
			return append(out, OutsideNetwork(x, n)...)
		}
		return append(out, MissingNetwork(x))
	case *model.SecurityGroup:
		return append(out, MissingRemoteGroups(x, exists)...)
	}
	return append(out, MissingReferences(o, exists)...)
}

// Slips warns of values that are valid, but allow more or do less than their author is likely to mean. They are
// reported when an object is written, and not afterwards.
func Slips(o model.Object, network func(id string) *model.Network) []string {
	out := slices.Concat(TemplateSlips(o), misplacedIPv6(o), emptyPrefixes(o))
	switch x := o.(type) {
	case *model.SecurityGroup:
		out = slices.Concat(out, ruleSlips(x), peerSlips(x))
	case *model.Router:
		out = append(out, routerSlips(x, network)...)
	case *model.Network:
		out = append(out, networkSlips(x)...)
	case *model.LoadBalancer:
		out = append(out, loadBalancerSlips(x)...)
	}
	return out
}

// TemplateSlips warns of a name that looks like the output of a template with an unset or unexpanded variable.
func TemplateSlips(o model.Object) []string {
	name := o.Key()
	if p, ok := o.(*model.Port); ok {
		name = p.VMName
	}
	switch {
	case strings.Contains(name, "${") || strings.Contains(name, "{{"):
		return []string{fmt.Sprintf("the name %q is stored as it is: was a template variable not expanded?", model.Shown(name))}
	case strings.HasPrefix(name, "/") || strings.HasSuffix(name, "/"):
		return []string{fmt.Sprintf("the name %q has an empty part: was a template variable not set?", model.Shown(name))}
	}
	return nil
}

// SharedNetwork is the warning for a router that lists a network of another router.
func SharedNetwork(network, other string) string {
	return fmt.Sprintf("network %s is behind router %s, too: both answer for its gateway, VMs use either, and each connects it to its other networks",
		model.Shown(network), model.Shown(other))
}

// MissingNetwork is the warning for a port whose network does not exist.
func MissingNetwork(p *model.Port) string {
	return fmt.Sprintf("networkId: there is no network %s yet", model.Shown(p.NetworkID))
}

// MissingGroup is the warning for a port whose security group does not exist.
func MissingGroup(id string) string {
	return fmt.Sprintf("securityGroups: there is no security group %s yet", model.Shown(id))
}

// MissingRemoteGroups warns of the security groups that a group's rules name and that do not exist.
func MissingRemoteGroups(g *model.SecurityGroup, exists func(model.Kind, string) bool) (out []string) {
	for _, l := range g.Lists() {
		if l.Group != "" && l.Group != g.ID && !exists(model.KindSecurityGroup, l.Group) {
			out = append(out, fmt.Sprintf("remoteGroupId: there is no security group %s yet", model.Shown(l.Group)))
		}
	}
	return out
}

// OutsideNetwork warns if a port's address is not in the prefix of its network.
func OutsideNetwork(p *model.Port, n *model.Network) []string {
	if prefix := n.Prefix(); p.IP.IsValid() && prefix.IsValid() && !prefix.Contains(p.IP) {
		return []string{fmt.Sprintf("ipAddress %s is outside of network %s, %s", p.IP, model.Shown(n.ID), prefix)}
	}
	return nil
}

// pointToPoint is the length from which a prefix has no network or broadcast address (RFC 3021).
const pointToPoint = 31

// UnusableAddresses warns of each address of an object that no host of its network can have.
func UnusableAddresses(o model.Object, network func(id string) *model.Network) (out []string) {
	check := func(field string, ip netip.Addr, n *model.Network) {
		if n == nil || !ip.Is4() {
			return
		}
		switch p := n.Prefix(); {
		case !p.IsValid() || p.Bits() >= pointToPoint:
		case ip == p.Addr():
			out = append(out, fmt.Sprintf("%s %s is the network address of %s, which no host can have", field, ip, p))
		case ip == netipx.PrefixLastIP(p):
			out = append(out, fmt.Sprintf("%s %s is the broadcast address of %s, which no host can have", field, ip, p))
		}
	}
	switch x := o.(type) {
	case *model.Network:
		check("gatewayIp", x.GatewayIP, x)
		for _, r := range x.HostRoutes {
			check("hostRoutes: nexthop", r.Nexthop, x)
		}
		if x.IPPool.End.Less(x.IPPool.Start) {
			out = append(out, fmt.Sprintf("ipPool.start %s is after ipPool.end %s: the pool is read the other way round", x.IPPool.Start, x.IPPool.End))
		}
	case *model.Port:
		check("ipAddress", x.IP, network(x.NetworkID))
	case *model.Router:
		if x.External != nil {
			n := network(x.External.NetworkID)
			check("external.ip", x.SNATIP(), n)
			if x.Peer != nil {
				check("peerRouter.ip", x.Peer.IP, n)
			}
		}
	case *model.FloatingIP:
		check("floatingIp", x.FloatingIP, network(x.NetworkName))
	case *model.LoadBalancer:
		n := network(x.NetworkID)
		check("vip", x.VIP, n)
		for _, ip := range x.Members {
			check("members:", ip, n)
		}
	}
	return out
}

// The MTUs that carry IPv4 (RFC 791).
const minMTU, maxMTU = 68, 65535

// MTU warns of an MTU that cannot carry IPv4.
func MTU(n *model.Network) []string {
	if n.MTU > 0 && n.MTU < minMTU || n.MTU > maxMTU {
		return []string{fmt.Sprintf("mtu %d cannot work: IPv4 needs %d to %d", n.MTU, minMTU, maxMTU)}
	}
	return nil
}

// Reference is a field of one object that names another.
type Reference struct {
	Field string // as in REST
	Kind  model.Kind
	Key   string
}

// References returns the networks and routers that a router, floating IP or load balancer names.
func References(o model.Object) (out []Reference) {
	switch x := o.(type) {
	case *model.Router:
		for _, id := range x.Internal {
			out = append(out, Reference{"internal", model.KindNetwork, id})
		}
		if x.External != nil {
			out = append(out, Reference{"external.network", model.KindNetwork, x.External.NetworkID})
		}
	case *model.FloatingIP:
		out = append(out, Reference{"routerName", model.KindRouter, x.RouterName})
	case *model.LoadBalancer:
		out = append(out, Reference{"networkId", model.KindNetwork, x.NetworkID})
	}
	return out
}

// MissingReferences warns of the References of an object that do not exist.
func MissingReferences(o model.Object, exists func(model.Kind, string) bool) (out []string) {
	for _, r := range References(o) {
		if !exists(r.Kind, r.Key) {
			out = append(out, fmt.Sprintf("%s: there is no %s %s yet", r.Field, r.Kind, model.Shown(r.Key)))
		}
	}
	return out
}
