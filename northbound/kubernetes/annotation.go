package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// The annotations of a VM's template, as ONOS reads them.
const (
	addressesAnnotation      = "interfaces"
	securityGroupsAnnotation = "securityGroups"
)

// vmAnnotations is what the annotations of a VM ask for. An invalid part affects only the interfaces that it is about.
type vmAnnotations struct {
	// addresses are the elements of the annotation interfaces, by network, in their order.
	addresses map[string][]addressing
	// invalid has the elements of addresses that cannot be read.
	invalid map[addressingKey]bool
	// incomplete says that an element may be missing from addresses, because its network cannot be read.
	incomplete bool
	// allowedTotal counts the allowedAddresses of the elements that are within their own limit.
	allowedTotal int

	groups []string
	// groupsInvalid says that the annotation securityGroups is no JSON list.
	groupsInvalid bool

	// ignoredWarnings are those that the VM's owner has dealt with.
	ignoredWarnings []string
}

// addressing is an element of the annotation: what it asks for on one interface.
type addressing struct {
	ip      string // empty: one from the pool
	allowed []netip.Prefix
	macs    []model.MAC

	bandwidth model.Bandwidth
	// keepsBandwidth says that bandwidth is invalid, so the port keeps what it has.
	keepsBandwidth bool
}

type addressingKey struct {
	network string
	index   int
}

// nth returns the n-th element of a list, or an empty one.
func nth(list []addressing, n int) addressing {
	if n < len(list) {
		return list[n]
	}
	return addressing{}
}

// unreadable reports whether it is unknown what the VM asks for on its n-th interface in a network.
func (a *vmAnnotations) unreadable(network string, n int) bool {
	return a.invalid[addressingKey{network, n}] || a.incomplete && n >= len(a.addresses[network])
}

// readAddresses reads the annotation with the addresses. A bad entry of allowedAddresses or allowedMacs is left out.
func (v *vm) readAddresses(text string) {
	if text == "" {
		return
	}
	var list []json.RawMessage
	if err := decodeJSON(text, &list); err != nil {
		v.incomplete = true
		v.ignore("annotation %s: %v", addressesAnnotation, err)
		return
	}
	v.addresses, v.invalid = map[string][]addressing{}, map[addressingKey]bool{}
	for i, raw := range list {
		var x struct {
			Network   string          `json:"network"`
			Address   string          `json:"ipAddress"`
			Allowed   any             `json:"allowedAddresses"`
			MACs      json.RawMessage `json:"allowedMacs"`
			Bandwidth json.RawMessage `json:"bandwidth"`
		}
		err := json.Unmarshal(raw, &x) // after a value of the wrong type it reads on
		if err == nil && (x.Network == "" || x.Address == "" && x.Allowed == nil && x.MACs == nil && x.Bandwidth == nil) {
			err = errors.New("each element needs network and ipAddress, allowedAddresses, allowedMacs or bandwidth")
		}
		if err != nil {
			v.ignore("annotation %s: [%d]: %v", addressesAnnotation, i, err)
			v.invalid[addressingKey{x.Network, len(v.addresses[x.Network])}] = true
			v.incomplete = v.incomplete || x.Network == ""
		}
		field := fmt.Sprintf("annotation %s: [%d].allowedAddresses", addressesAnnotation, i)
		allowed, errs := readPrefixes(field, x.Allowed)
		for _, err := range errs {
			v.ignore("%v", err)
		}
		for _, p := range allowed {
			if !p.Addr().Is4() {
				v.ignore("%s: %s has no effect, because it is not IPv4", field, p)
			}
		}
		if len(allowed) <= model.MaxAllowedAddresses {
			v.allowedTotal += len(allowed)
		}
		element := addressing{ip: x.Address, allowed: allowed}
		if x.MACs != nil {
			element.macs = v.readMACs(fmt.Sprintf("annotation %s: [%d].allowedMacs", addressesAnnotation, i), x.MACs)
		}
		if x.Bandwidth != nil {
			if element.bandwidth, err = team.ReadBandwidth(fmt.Sprintf("[%d].bandwidth", i), x.Bandwidth); err != nil {
				v.ignore("annotation %s: %v", addressesAnnotation, err)
				element.keepsBandwidth = true
			}
		}
		v.addresses[x.Network] = append(v.addresses[x.Network], element)
	}
}

// readGroups reads the annotation with the security groups. A bad entry is left out.
func (v *vm) readGroups(text string) {
	var list []any
	if err := decodeJSON(text, &list); err != nil {
		v.groupsInvalid = true
		v.ignore("annotation %s: %v", securityGroupsAnnotation, err)
		return
	}
	for i, entry := range list {
		if id, _ := entry.(string); id != "" && len(id) <= model.MaxText {
			v.groups = append(v.groups, id)
		} else {
			v.ignore("annotation %s: [%d] is not a text of 1 to %d bytes", securityGroupsAnnotation, i, model.MaxText)
		}
	}
	slices.Sort(v.groups)
	v.groups = slices.Compact(v.groups)
}

// ignore records a part of the VM that has no effect. Only the first few are named.
func (v *vm) ignore(format string, args ...any) {
	if len(v.ignored) < maxReasons {
		v.ignored = append(v.ignored, fmt.Sprintf(format, args...))
	} else if len(v.ignored) == maxReasons {
		v.ignored = append(v.ignored, "and more")
	}
}
