package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
)

// grantKey is the key of the network annotation that lists what VMs of other namespaces may have in
// allowedAddresses.
const grantKey = "grantedAddresses"

// readPrefixes reads a JSON list of addresses and prefixes. It returns the valid entries, and an error
// for each of the others.
func readPrefixes(field string, value any) (out []netip.Prefix, errs []error) {
	list, ok := value.([]any)
	if !ok && value != nil {
		return nil, []error{fmt.Errorf("%s is not a list of addresses or prefixes", field)}
	}
	for i, entry := range list {
		p, err := readPrefix(entry)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s[%d] %w", field, i, err))
		} else if !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out, errs
}

func readPrefix(entry any) (netip.Prefix, error) {
	text := fmt.Sprint(entry)
	p, err := netip.ParsePrefix(text)
	if a, bad := netip.ParseAddr(text); bad == nil && a.Zone() == "" {
		p, err = netip.PrefixFrom(a, a.BitLen()), nil
	}
	switch {
	case err != nil || p.Addr().Is4In6():
		return p, fmt.Errorf("%q is neither an IP address nor a prefix", model.Shown(text))
	case p != p.Masked():
		return p, fmt.Errorf("%s has host bits set: write %s for the address or %s for the prefix", p, p.Addr(), p.Masked())
	}
	return p, nil
}

// grant returns the prefixes that a network's definition grants; nil for no definition.
func (o *object) grant() []netip.Prefix {
	if o == nil {
		return nil
	}
	n, _ := o.wanted.(grantingNetwork)
	return n.granted
}

// grantChanged reports whether a change of a definition may change the allowed addresses of ports.
func grantChanged(was, is *object) bool {
	repaired := was != nil && is != nil && was.kind == networkDefinitions && was.err != nil && is.err == nil
	return repaired || !slices.Equal(was.grant(), is.grant())
}

// definitionOf returns the NetworkAttachmentDefinition that owns a network, or nil.
func (m *mirror) definitionOf(network string) *object {
	all := m.objects[networkDefinitions]
	if first, _ := all.first(network); first != nil {
		return first
	}
	if n := m.db.Snapshot().Network(network); n != nil {
		return all.uid(n.Origin.UID) // one that has become invalid
	}
	return nil
}

// granted splits the prefixes that a VM asks for on an interface into those it gets and those it does
// not. old is the interface's stored port, or nil.
func (m *mirror) granted(vm *object, i vmInterface, asked []netip.Prefix, old *model.Port) (allowed, refused []netip.Prefix) {
	owner, definition := i.namespace, m.definitionOf(i.network)
	if definition != nil {
		owner = definition.Namespace
	}
	if vm.Namespace == owner {
		return asked, nil
	}
	grant := definition.grant()
	if definition != nil && definition.err != nil && old != nil && old.NetworkID == i.network {
		grant = old.AllowedAddresses // a typo in the definition revokes nothing, and grants nothing new
	}
	for _, p := range asked {
		if slices.ContainsFunc(grant, func(g netip.Prefix) bool { return g.Bits() <= p.Bits() && g.Contains(p.Addr()) }) {
			allowed = append(allowed, p)
		} else {
			refused = append(refused, p)
		}
	}
	return allowed, refused
}

// revoke removes what is no longer granted from the stored ports of all VMs of a name. It is a step of
// its own because an invalid VM keeps its ports as they are, and must not keep a grant that way.
func (m *mirror) revoke(ctx context.Context, name string) error {
	var errs []error
	for p := range m.db.Snapshot().PortsByVM(name) {
		if len(p.AllowedAddresses) == 0 || p.Origin == (model.Origin{}) {
			continue
		}
		vm := m.objects[machines].uid(p.Origin.UID)
		if vm == nil {
			vm = m.objects[instances].uid(p.Origin.UID)
		}
		if vm == nil {
			continue
		}
		// The port does not record which namespace its interface named. That matters only for a network
		// without a definition, where nothing can be granted.
		i := vmInterface{namespace: vm.Namespace, network: p.NetworkID}
		next := *p
		next.AllowedAddresses, _ = m.granted(vm, i, p.AllowedAddresses, p)
		errs = append(errs, m.write(ctx, p, &next))
	}
	return errors.Join(errs...)
}
