package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
)

// The keys of the network annotation that say what VMs of other namespaces may do.
const (
	sharedKey     = "sharedWith"
	grantKey      = "grantedAddresses"
	groupGrantKey = "grantedSecurityGroups"
)

// terms are what the owner of a network grants to other namespaces.
type terms struct {
	// sharedWith may use the network; nil: the definition does not say.
	sharedWith namespaces
	// granted may be in allowedAddresses.
	granted []netip.Prefix
	// grantedGroups may be joined by VMs outside of the legacy namespaces.
	grantedGroups []string
}

func readTerms(annotation map[string]any) (t terms, err error) {
	var errs []error
	if t.granted, errs = readPrefixes(grantKey, annotation[grantKey]); len(errs) > 0 {
		return t, errs[0]
	}
	if t.sharedWith, err = readNames(sharedKey, annotation[sharedKey]); err != nil {
		return t, err
	}
	t.grantedGroups, err = readNames(groupGrantKey, annotation[groupGrantKey])
	return t, err
}

// readNames reads a JSON list of strings. Only an absent one is nil.
func readNames(field string, value any) ([]string, error) {
	if value == nil {
		return nil, nil
	}
	list, ok := value.([]any)
	if !ok {
		return nil, fmt.Errorf("%s is not a list of names", field)
	}
	out := make([]string, len(list))
	for i, entry := range list {
		if out[i], _ = entry.(string); out[i] == "" {
			return nil, fmt.Errorf("%s[%d] is not a name", field, i)
		}
	}
	return out, nil
}

// readPrefixes reads a JSON list of addresses and prefixes. It returns the valid entries, and an error
// for each of the others.
func readPrefixes(field string, value any) (out []netip.Prefix, errs []error) {
	list, ok := value.([]any)
	if !ok && value != nil {
		return nil, []error{fmt.Errorf("%s is not a list of addresses or prefixes", field)}
	}
	seen := map[netip.Prefix]bool{}
	for i, entry := range list {
		p, err := readPrefix(entry)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s[%d] %w", field, i, err))
		} else if !seen[p] {
			out, seen[p] = append(out, p), true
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

// terms returns what a definition grants; nothing for a nil or invalid one.
func (o *object) terms() terms {
	if o == nil {
		return terms{}
	}
	n, _ := o.wanted.(grantingNetwork)
	return n.terms
}

// sharesWith reports whether a definition lets the VMs of a namespace use its network.
func (o *object) sharesWith(namespace string) bool { return o.terms().sharedWith.has(namespace) }

// granted splits the prefixes that a VM asks for on an interface into those it gets and those it does
// not. old is the interface's stored port in that network, or nil.
func (m *mirror) granted(vm *object, a attachment, asked []netip.Prefix, old *model.Port) (allowed, refused []netip.Prefix) {
	if vm.Namespace == a.owner || len(asked) == 0 {
		return asked, nil
	}
	definition := m.definitionOf(a.network)
	grant := definition.terms().granted
	if definition != nil && definition.err != nil && old != nil {
		grant = old.AllowedAddresses // a typo in the definition revokes nothing, and grants nothing new
	}
	grants := make(map[netip.Prefix]bool, len(grant))
	for _, g := range grant {
		grants[g.Masked()] = true
	}
	for _, p := range asked {
		if within(p, grants) {
			allowed = append(allowed, p)
		} else {
			refused = append(refused, p)
		}
	}
	return allowed, refused
}

// within reports whether a set has a prefix, or one that contains it.
func within(p netip.Prefix, set map[netip.Prefix]bool) bool {
	for bits := p.Bits(); bits >= 0; bits-- {
		if set[netip.PrefixFrom(p.Addr(), bits).Masked()] {
			return true
		}
	}
	return false
}

// revoke removes what is no longer granted from stored ports of VMs. It is a step of
// its own because an invalid VM keeps its ports as they are, and must not keep a grant that way.
func (m *mirror) revoke(ctx context.Context, ports []*model.Port) error {
	var errs []error
	for _, p := range ports {
		if len(p.AllowedAddresses)+len(p.SecurityGroups) == 0 {
			continue
		}
		vm, definition := m.vmOf(p), m.definitionOf(p.NetworkID)
		if vm == nil || definition == nil { // without a definition nothing was granted
			continue
		}
		a := m.legacyAttachment(vm, p.NetworkID, definition.Namespace)
		next := *p
		next.AllowedAddresses, _ = m.granted(vm, a, p.AllowedAddresses, p)
		next.SecurityGroups = slices.DeleteFunc(slices.Clone(p.SecurityGroups), func(id string) bool { return m.mayJoin(vm, a, id, p) != nil })
		errs = append(errs, m.write(ctx, p, &next))
	}
	return errors.Join(errs...)
}
