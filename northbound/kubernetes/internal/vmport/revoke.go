package vmport

import (
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// A VM whose request is invalid or refused keeps its ports. This file sees to it that they keep no grant that way.

// withoutRevoked returns a stored port without what the owner of its ProviderNetwork or ONOS-style network no longer grants.
func withoutRevoked(in source.Input, p *model.Port) *model.Port {
	if len(p.AllowedAddresses) > 0 && team.IsProvider(p.NetworkID) {
		return withoutRevokedByProvider(in, p)
	}
	definition := legacy.DefinitionOf(in, p.NetworkID)
	if definition == nil || len(p.AllowedAddresses)+len(p.SecurityGroups) == 0 { // without a definition nothing was granted
		return p
	}
	vm := in.VMOf(p)
	if vm == nil {
		return p
	}
	a := legacyAttachment(in, vm, p.NetworkID, definition.Namespace)
	next := *p
	next.AllowedAddresses, _ = grantedAddresses(in, vm, a, p.AllowedAddresses, p)
	next.SecurityGroups = slices.DeleteFunc(slices.Clone(p.SecurityGroups), func(id string) bool { return mayJoin(in, vm, a, id, p) != nil })
	return &next
}

func withoutRevokedByProvider(in source.Input, p *model.Port) *model.Port {
	vm := in.VMOf(p)
	if vm == nil || in.DB.Network(p.NetworkID) == nil {
		return p
	}
	next := *p
	next.AllowedAddresses, _ = grantedAddresses(in, vm, attachment{network: p.NetworkID}, p.AllowedAddresses, p)
	return &next
}

// withSelectors returns a stored port in a network of kvnet.io with the groups that select its VM now, or nil if it has lost access.
func withSelectors(in source.Input, p *model.Port) *model.Port {
	network, ok := team.RefOf(team.Key{Kind: model.KindNetwork, ID: p.NetworkID})
	vm := in.VMOf(p)
	if !ok || vm == nil || vm.VM == nil || !canAttach(in) || !network.Owns(in.DB.Get(model.KindNetwork, p.NetworkID)) {
		return p
	}
	if n := in.DB.Network(p.NetworkID); p.Addressless() && !n.ExternalIPv4 && !n.Plain {
		return nil // it could go on using any address
	}
	switch groups, problem := in.Translator().Attach(vm.Namespace, vm.VM.Labels, network, p); {
	case problem == nil:
		next := *p
		next.SecurityGroups = groups.IDs
		return &next
	case problem.Code == model.CodeNotAllowed:
		return nil
	}
	return p
}
