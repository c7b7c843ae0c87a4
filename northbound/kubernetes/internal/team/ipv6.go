package team

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
)

// autoPrefix is the cidr6 of a Network that wants a unique local prefix.
const autoPrefix = "auto"

// addIPv6 sets the IPv6 fields of a network, and checks them. A prefix from a provider is left to the store.
func (s *NetworkSpec) addIPv6(n *model.Network) (err error) {
	switch n.IPv6Mode = s.IPv6Mode; {
	case s.CIDR6 == "" && s.CIDR6From == "" && s.IPv6Mode == "":
		return nil
	case !slices.Contains([]model.IPv6Mode{"", model.ModeDHCPv6, model.ModeSLAAC, model.ModeExternal}, s.IPv6Mode):
		return errors.New("ipv6Mode must be DHCPv6, SLAAC or External")
	case (s.CIDR6 == "") == (s.CIDR6From == ""):
		return errors.New("IPv6 needs either cidr6 or cidr6From")
	case s.CIDR6From != "":
		n.CIDR6From = s.provider6().ID()
	case s.CIDR6 == autoPrefix:
		n.CIDR6 = model.UniqueLocalPrefix(n.ID)
	default:
		if n.CIDR6, err = netip.ParsePrefix(s.CIDR6); err != nil {
			return fmt.Errorf("cidr6 %q is neither auto nor an IPv6 prefix", model.Shown(s.CIDR6))
		}
	}
	withSegment := *n
	withSegment.SegmentID = "1"
	return cmp.Or(localNames("cidr6From", s.CIDR6From), faultsOf(&withSegment))
}

func (s *NetworkSpec) provider6() Ref { return Ref{Kind: KindProviderNetwork, Name: s.CIDR6From} }

// addIPv6 sets the IPv6 fields of a network, and checks them.
func (s *ProviderNetworkSpec) addIPv6(n *model.Network) error {
	if !slices.Contains([]model.IPv6Mode{"", model.ModeDHCPv6, model.ModeSLAAC, model.ModeExternal}, s.IPv6Mode) {
		return errors.New("ipv6Mode must be DHCPv6, SLAAC or External")
	}
	n.CIDR6, n.GatewayIP6, n.IPv6Mode = s.CIDR6, s.GatewayIP6, s.IPv6Mode
	return faultsOf(n)
}

// claimPrefix lets a network keep the prefix that it was allocated. One that cannot have the prefix that it asks for
// keeps the IPv6 that it has, which may be none. old may be nil.
func (t Translator) claimPrefix(r *Result, o *Object, spec *NetworkSpec, n, old *model.Network) {
	old = cmp.Or(old, &model.Network{})
	asBefore := *n
	asBefore.CIDR6, asBefore.CIDR6From, asBefore.IPv6Mode = old.CIDR6, old.CIDR6From, old.IPv6Mode
	var p *model.Problem
	switch {
	case n.CIDR6From == "":
		if n.CIDR6.IsValid() && n.CIDR6 != old.CIDR6 && t.allocatedElsewhere(o.Namespace, n.CIDR6) {
			p = problem(model.CodeConflict, "cidr6 %s is allocated to a Network of another namespace: cidr6From takes a free prefix", n.CIDR6)
		}
	case n.CIDR6From == old.CIDR6From:
		n.CIDR6 = old.CIDR6
	case t.Provider(spec.CIDR6From) == nil:
		p = waitFor(spec.provider6())
	default:
		p = t.access(spec.provider6(), o.Namespace, forRouters, false)
		r.fallBackTo(&asBefore)
	}
	if p != nil {
		r.Problems, *n = append(r.Problems, p), asBefore
	}
}

// allocatedElsewhere reports whether another namespace has a prefix from a provider. The first router to route a prefix
// keeps it, so a team could otherwise take it before its owner has a Router.
func (t Translator) allocatedElsewhere(namespace string, prefix netip.Prefix) bool {
	for n := range t.DB.NetworksByCIDR6(prefix) {
		if n.CIDR6From != "" && n.Origin.Namespace != namespace {
			return true
		}
	}
	return false
}

// MayUsePoolOf reports whether a namespace may use the provider from which an object takes its prefix. While that is
// unknown, it may.
func (t Translator) MayUsePoolOf(o model.Object, namespace string) bool {
	n, ok := o.(*model.Network)
	if !ok {
		return true
	}
	provider, ok := RefOf(Key{model.KindNetwork, n.CIDR6From})
	return !ok || t.access(provider, namespace, forRouters, true) == nil
}

// appliesTo reports whether a rule of the group allows traffic of a family.
func (s *SecurityGroupSpec) appliesTo(r Rule, f model.Family) bool {
	switch {
	case r.CIDR.IsValid():
		return f.Has(r.CIDR.Addr())
	case len(s.IPFamilies) == 0, r.Cluster:
		return f == model.IPv4
	}
	return slices.Contains(s.IPFamilies, f.String())
}

// needsIPv6 reports whether a Service lacks something without IPv6.
func (s *ServiceSpec) needsIPv6() bool {
	return slices.Contains(s.IPFamilies, model.IPv6.String()) || s.IPFamilyPolicy == "RequireDualStack"
}

// wantsIPv6 is also true for PreferDualStack in a single-stack cluster, whose API server lists one family.
func (s *ServiceSpec) wantsIPv6() bool { return s.needsIPv6() || s.IPFamilyPolicy == "PreferDualStack" }

func (s *ServiceSpec) wantsOnlyIPv6() bool {
	return slices.Equal(s.IPFamilies, []string{model.IPv6.String()}) && cmp.Or(s.IPFamilyPolicy, "SingleStack") == "SingleStack"
}

// servesIPv6 reports whether a Service gets an IPv6 VIP in its network, which is nil while it has none, and decides
// whether it does without a floating IP.
func (t Translator) servesIPv6(r *Result, o *Object, spec *ServiceSpec, n *model.Network) bool {
	r.IPv6Only = n != nil && !r.Internal && t.leavesOnlyByIPv6(o.Namespace, n.ID)
	if r.IPv6Only && (!spec.wantsIPv6() || !n.CIDR6.IsValid()) {
		r.fail(model.CodeInvalid, "the Service has no external address: the Router's ProviderNetwork has ipv4Mode None, "+
			"so Network %s needs cidr6, and the Service ipFamilyPolicy: PreferDualStack", n.ID)
		return false
	}
	if !spec.wantsIPv6() {
		return false
	}
	if n != nil && !n.CIDR6.IsValid() {
		if spec.needsIPv6() {
			r.Warnings.Add(diagnosis.NotServed, "the Service gets only an IPv4 address: Network %s has no cidr6", n.ID)
		}
		return false
	}
	// One that has a floating IP keeps it, because it may have clients.
	r.IPv6Only = r.IPv6Only || spec.wantsOnlyIPv6() && !r.Internal && t.DB.Get(model.KindFloatingIP, defaults.ServiceAddressID(o.ID())) == nil
	if r.IPv6Only && (spec.LoadBalancerIP != "" || spec.ShareKey != "") {
		r.Warnings.Add(diagnosis.IdleField, "loadBalancerIP and annotation %s have no effect: an IPv6-only Service has no floating IP", shareAnnotation)
	}
	if n != nil && (spec.needsIPv6() || r.IPv6Only) && !r.Internal && !routed6(t.DB, n.ID) {
		r.Warnings.Add(diagnosis.NotServed, "the Service has no external IPv6 address: no Router with routeExternal6 routes %s of Network %s", n.CIDR6, n.ID)
	}
	return true
}

// leavesOnlyByIPv6 reports whether the external network of a network's router has no IPv4.
func (t Translator) leavesOnlyByIPv6(namespace, network string) bool {
	return t.DB.Network(externalOf(t.routerOf(namespace, network, ""))).LacksIPv4()
}

// routed6 reports whether a router routes the IPv6 prefix of a network to its external network.
func routed6(db state.View, network string) bool {
	db = db.In(model.IPv6)
	for r := range db.RoutersByInternal(network) {
		if slices.Contains(decide.RoutedPrefixes(db, r), db.Addressing6(network).Prefix) {
			return true
		}
	}
	return false
}

// vip6 returns the IPv6 VIP of a load balancer, which is invalid if it has none.
func vip6(db state.View, lb *model.LoadBalancer) netip.Addr {
	return db.Network(lb.NetworkID).Addressing6().OfLoadBalancer(lb)
}

// withValid appends an address if it is valid.
func withValid(list []netip.Addr, ip netip.Addr) []netip.Addr {
	if ip.IsValid() {
		return append(list, ip)
	}
	return list
}
