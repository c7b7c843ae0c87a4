package team

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/defaults"
)

// This file decides what an invalid object means. What is stored for it stays, but keeps following other objects: it
// loses what they revoke, and holds up none of them.

// readableSpec returns the fields of an invalid spec that decide about other objects, or nil.
func readableSpec(kind Kind, raw []byte) Spec {
	var s struct {
		VMSelector        json.RawMessage `json:"vmSelector"`
		NamespaceSelector json.RawMessage `json:"namespaceSelector"`
		Ingress           any             `json:"ingress"`
		Egress            any             `json:"egress"`
		RouterBandwidth   json.RawMessage `json:"routerBandwidth"`
		RoutedPrefixes    json.RawMessage `json:"routedPrefixes"`
		FloatingPool      json.RawMessage `json:"floatingPool"`
		GrantedMACs       json.RawMessage `json:"grantedMacs"`
		GrantedAddresses  json.RawMessage `json:"grantedAddresses"`
		External          bool            `json:"external"`
		Plain             any             `json:"plain"`
		IPv4Mode          json.RawMessage `json:"ipv4Mode"`
		BlockedPrefixes   json.RawMessage `json:"blockedPrefixes"`
		AllowedPrefixes   json.RawMessage `json:"allowedPrefixes"`
	}
	if json.Unmarshal(raw, &s) != nil {
		return nil
	}
	var namespaces Selector
	if s.NamespaceSelector != nil && namespaces.UnmarshalJSON(s.NamespaceSelector) != nil {
		return nil
	}
	var mode IPv4Mode
	_ = json.Unmarshal(s.IPv4Mode, &mode) // one that is absent or unreadable is not External
	switch kind {
	case KindNetwork:
		return &NetworkSpec{NamespaceSelector: namespaces, IPv4Mode: mode, Plain: s.Plain == true}
	case KindProviderNetwork:
		p := &ProviderNetworkSpec{NamespaceSelector: namespaces, External: s.External, IPv4Mode: mode}
		if s.RouterBandwidth != nil && json.Unmarshal(s.RouterBandwidth, &p.RouterBandwidth) != nil {
			p.RouterBandwidth.Ingress = "unreadable" // which is no valid rate either
		}
		everything := []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)} // which revokes nothing
		if s.RoutedPrefixes != nil && json.Unmarshal(s.RoutedPrefixes, &p.RoutedPrefixes) != nil {
			p.RoutedPrefixes = everything
		}
		if s.GrantedAddresses != nil && json.Unmarshal(s.GrantedAddresses, &p.GrantedAddresses) != nil {
			p.GrantedAddresses = everything
		}
		if s.BlockedPrefixes != nil && json.Unmarshal(s.BlockedPrefixes, &p.BlockedPrefixes) != nil {
			p.BlockedPrefixes = everything
		}
		if s.AllowedPrefixes != nil && json.Unmarshal(s.AllowedPrefixes, &p.AllowedPrefixes) != nil {
			p.AllowedPrefixes = nil
		}
		if s.FloatingPool != nil && json.Unmarshal(s.FloatingPool, &p.FloatingPool) != nil {
			p.FloatingPool = Pool{Start: netip.IPv4Unspecified()} // which is no valid pool either
		}
		if s.GrantedMACs != nil && json.Unmarshal(s.GrantedMACs, &p.GrantedMACs) != nil {
			p.GrantedMACs = []MACRange{{End: model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}} // which revokes nothing
		}
		return p
	case KindSecurityGroup:
		g := &SecurityGroupSpec{}
		if g.VMSelector.UnmarshalJSON(s.VMSelector) != nil {
			g.VMSelector = Selector{}
		}
		if s.Ingress != nil {
			g.Ingress = []Rule{}
		}
		if s.Egress != nil {
			g.Egress = []Rule{}
		}
		return g
	}
	return nil
}

// fault says why an object is invalid, lacks a pool, or has a list that is too large to be translated.
func (t Translator) fault(o *Object) error {
	if o.Err != nil {
		return o.Err
	}
	switch spec := o.Spec.(type) {
	case *SecurityGroupSpec:
		if spec.large {
			return inSpecTerms(model.CheckLimits(stored[*model.SecurityGroup](t.DB, o.ID()), spec.withoutPeers()))
		}
	case *ProviderNetworkSpec:
		_, err := t.poolOf(o, spec)
		return err
	case *RouterSpec:
		if len(spec.Networks) > model.MaxRouterNetworks {
			return inSpecTerms(model.CheckLimits(stored[*model.Router](t.DB, o.ID()), &model.Router{Internal: spec.Networks}))
		}
	}
	return nil
}

// inSpecTerms names the field of an exceeded limit as the spec does.
func inSpecTerms(err error) error {
	limit, ok := errors.AsType[*model.LimitError](err)
	if !ok {
		return err
	}
	renamed := *limit
	renamed.Field = FieldName(limit.Field)
	return fmt.Errorf("spec: %w", &renamed)
}

// inEffect returns an object, which may be nil, or its stand-in if it is invalid.
func (t Translator) inEffect(o *Object) *Object {
	if o == nil || t.fault(o) == nil {
		return o
	}
	return t.standIn(o)
}

// standIn returns a copy of an invalid object whose spec describes what is stored for it. The spec is nil if nothing
// is stored, and for the kinds that need not be translated again.
func (t Translator) standIn(o *Object) *Object {
	out := *o
	out.Spec = nil
	if r := stored[*model.Router](t.DB, o.ID()); o.Kind == KindRouter && r != nil {
		r = t.Consent(o).Restrict(r)
		spec := &RouterSpec{External: nameOf(externalOf(r)), RouteExternal: r.RouteExternal, RouteExternal6: r.RouteExternal6, storedPeerings: r.Peerings}
		if r.EVPN != nil {
			spec.EVPN = &RouterEVPN{Instance: r.EVPN.Instance, CIDRs: r.EVPN.CIDRs}
		}
		for _, route := range r.Routes {
			spec.Routes = append(spec.Routes, Route(route))
		}
		for _, id := range r.Internal {
			spec.Networks = append(spec.Networks, nameOf(id))
		}
		out.Spec = spec
	}
	if lb, written := stored[*model.LoadBalancer](t.DB, o.ID()), specOf[*ServiceSpec](o); written != nil && lb != nil {
		spec := *written
		address := stored[*model.FloatingIP](t.DB, defaults.ServiceAddressID(o.ID()))
		onlyIPv6 := written.wantsOnlyIPv6() && lb.VIP6.IsValid() || t.leavesOnlyByIPv6(o.Namespace, lb.NetworkID)
		spec.Network, spec.Internal, spec.ShareKey = nameOf(lb.NetworkID), address == nil && (written.Internal || !onlyIPv6), cmp.Or(address, &model.FloatingIP{}).ShareKey
		spec.HealthCheck, spec.PreserveClientAddress = new(lb.HealthCheck != nil), lb.PreserveClientAddress
		spec.frozen = written.mayBeInternal && address != nil || written.Network != "" && written.Network != spec.Network
		out.Spec = &spec
	}
	return &out
}

// withoutRevoked returns what is stored for an invalid ProviderNetwork, less the prefixes,
// addresses and MACs that its spec no longer grants. It is nil if there are none.
func (t Translator) withoutRevoked(o *Object) *model.Network {
	spec, old := specOf[*ProviderNetworkSpec](o), stored[*model.Network](t.DB, o.ID())
	if spec == nil || old == nil {
		return nil
	}
	n := *old
	n.RoutedPrefixes = commonPrefixes(old.RoutedPrefixes, spec.RoutedPrefixes)
	n.GrantedAddresses = commonPrefixes(old.GrantedAddresses, spec.GrantedAddresses)
	n.GrantedAddresses = n.GrantedAddresses[:min(len(n.GrantedAddresses), model.MaxGrantedAddresses)]
	n.FloatingPool = model.IPPool(spec.FloatingPool)
	if faultsOf(&n) == nil {
		n.FloatingPool = n.FloatingPool.Intersect(old.FloatingPool)
	} else { // an invalid pool revokes nothing
		n.FloatingPool = old.FloatingPool
	}
	n.GrantedMACs = commonRanges(old.GrantedMACs, spec.grantedMACs())
	if slices.Equal(n.RoutedPrefixes, old.RoutedPrefixes) && n.FloatingPool == old.FloatingPool && slices.Equal(n.GrantedMACs, old.GrantedMACs) &&
		slices.Equal(n.GrantedAddresses, old.GrantedAddresses) {
		return nil
	}
	return &n
}

// isStricterThan reports whether the spec of an invalid ProviderNetwork may forbid something that the stored one, which may
// be nil, allows. Its selector may be wider too, and was not meant for those terms.
func (s *ProviderNetworkSpec) isStricterThan(n *model.Network) bool {
	return n != nil && (n.ExternalIPv4 && s.IPv4Mode != IPv4External || !n.NoIPv4 && s.IPv4Mode == IPv4None ||
		!slices.Equal(s.BlockedPrefixes, n.BlockedPrefixes) || !slices.Equal(s.AllowedPrefixes, n.AllowedPrefixes))
}

// commonPrefixes returns the parts of the stored prefixes that are still granted.
func commonPrefixes(stored, grants []netip.Prefix) []netip.Prefix {
	var kept []netip.Prefix
	for _, had := range stored {
		for _, granted := range grants {
			switch {
			case !granted.Overlaps(had):
			case granted.Bits() <= had.Bits():
				kept = append(kept, had)
			default:
				kept = append(kept, granted.Masked())
			}
		}
	}
	return dedup.List(kept)
}

// commonRanges returns the parts of the stored ranges that are still granted.
func commonRanges(stored, granted []model.MACRange) (kept []model.MACRange) {
	for _, had := range stored {
		var parts []model.MACRange
		for _, g := range granted {
			if both, ok := had.Intersect(g); ok {
				parts = append(parts, both)
			}
		}
		if slices.Contains(parts, had) {
			parts = []model.MACRange{had}
		}
		kept = append(kept, parts...)
	}
	kept = dedup.List(kept)
	return kept[:min(len(kept), model.MaxGrantedMACs)]
}

func nameOf(id string) string {
	_, name, _, _ := defaults.SplitID(id)
	return name
}

// lostAddress reports whether an object has a floating IP in a network that its namespace may no longer use.
func (t Translator) lostAddress(ref Ref) bool {
	for _, key := range ref.Keys() {
		if f := stored[*model.FloatingIP](t.DB, key.ID); key.Kind == model.KindFloatingIP && f != nil {
			return !t.mayKeep(ref.Namespace, f.NetworkName)
		}
	}
	return false
}
