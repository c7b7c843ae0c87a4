package source

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
)

// The keys of the network annotation that say what VMs of other namespaces may do.
const (
	SharedKey     = "sharedWith"
	GrantKey      = "grantedAddresses"
	GroupGrantKey = "grantedSecurityGroups"
)

// Terms are what the owner of a network grants to other namespaces.
type Terms struct {
	// SharedWith may use the network; nil: the definition does not say.
	SharedWith NamespaceList
	// Granted may be in allowedAddresses.
	Granted []netip.Prefix
	// GrantedGroups may be joined by VMs outside of the legacy namespaces.
	GrantedGroups []string
}

func readTerms(annotation map[string]any) (t Terms, err error) {
	var errs []error
	if t.Granted, errs = readPrefixes(GrantKey, annotation[GrantKey]); len(errs) > 0 {
		return t, errs[0]
	}
	if t.SharedWith, err = readNames(SharedKey, annotation[SharedKey]); err != nil {
		return t, err
	}
	t.GrantedGroups, err = readNames(GroupGrantKey, annotation[GroupGrantKey])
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

// Terms returns what a definition grants; nothing for a nil or invalid one.
func (o *Object) Terms() Terms {
	if o == nil {
		return Terms{}
	}
	n, _ := o.Wanted.(grantingNetwork)
	return n.terms
}

// SharesWith reports whether a definition lets the VMs of a namespace use its network.
func (o *Object) SharesWith(namespace string) bool { return o.Terms().SharedWith.has(namespace) }

// NamespaceList is a list of namespaces in which * stands for all.
type NamespaceList []string

func (n NamespaceList) has(namespace string) bool {
	return slices.Contains(n, namespace) || slices.Contains(n, "*")
}

// LegacyNamespaces are the namespaces in which ONOS-style definitions count; nil: all.
type LegacyNamespaces NamespaceList

// Has reports whether a namespace is one of them.
func (l LegacyNamespaces) Has(namespace string) bool {
	return l == nil || NamespaceList(l).has(namespace)
}
