package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// The annotations of a VM's template, as ONOS reads them.
const (
	AddressesAnnotation      = "interfaces"
	SecurityGroupsAnnotation = "securityGroups"
)

// Annotations is what the annotations of a VM ask for. An invalid part affects only the interfaces that it is about.
type Annotations struct {
	Addresses Addresses
	// invalid has the elements of addresses that cannot be read.
	invalid map[addressingKey]bool
	// incomplete says that an element may be missing from addresses, because its network cannot be read.
	incomplete bool
	// AllowedTotal counts the allowedAddresses of the elements that are within their own limit.
	AllowedTotal int

	Groups []string
	// GroupsInvalid says that the annotation securityGroups is no JSON list.
	GroupsInvalid bool

	// ignoredWarnings are those that the VM's owner has dealt with.
	ignoredWarnings []string
}

// Addressing is an element of the annotation: what it asks for on one interface.
type Addressing struct {
	IP      string // empty: one from the pool
	Allowed []netip.Prefix
	MACs    []model.MAC

	Bandwidth model.Bandwidth
	// KeepsBandwidth says that bandwidth is invalid, so the port keeps what it has.
	KeepsBandwidth bool
}

type addressingKey struct {
	network string
	index   int
}

// Addresses are the elements of the annotation interfaces, by the name of their network, in their order.
type Addresses map[string][]Addressing

// For returns the element for a VM's n-th interface in a network, or an empty one.
func (a Addresses) For(network string, n int) Addressing {
	if n < len(a[network]) {
		return a[network][n]
	}
	return Addressing{}
}

// Unreadable reports whether it is unknown what the VM asks for on its n-th interface in a network.
func (a *Annotations) Unreadable(network string, n int) bool {
	return a.invalid[addressingKey{network, n}] || a.incomplete && n >= len(a.Addresses[network])
}

// readAddresses reads the annotation with the addresses. A bad entry of allowedAddresses or allowedMacs is left out.
func (v *VM) readAddresses(text string) {
	if text == "" {
		return
	}
	var list []json.RawMessage
	if err := decodeJSON(text, &list); err != nil {
		v.incomplete = true
		v.ignore("annotation %s: %v", AddressesAnnotation, err)
		return
	}
	v.Addresses, v.invalid = Addresses{}, map[addressingKey]bool{}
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
			v.ignore("annotation %s: [%d]: %v", AddressesAnnotation, i, err)
			v.invalid[addressingKey{x.Network, len(v.Addresses[x.Network])}] = true
			v.incomplete = v.incomplete || x.Network == ""
		}
		field := fmt.Sprintf("annotation %s: [%d].allowedAddresses", AddressesAnnotation, i)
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
			v.AllowedTotal += len(allowed)
		}
		element := Addressing{IP: x.Address, Allowed: allowed}
		if x.MACs != nil {
			element.MACs = v.readMACs(fmt.Sprintf("annotation %s: [%d].allowedMacs", AddressesAnnotation, i), x.MACs)
		}
		if x.Bandwidth != nil {
			if element.Bandwidth, err = team.ReadBandwidth(fmt.Sprintf("[%d].bandwidth", i), x.Bandwidth); err != nil {
				v.ignore("annotation %s: %v", AddressesAnnotation, err)
				element.KeepsBandwidth = true
			}
		}
		v.Addresses[x.Network] = append(v.Addresses[x.Network], element)
	}
}

// readGroups reads the annotation with the security groups. A bad entry is left out.
func (v *VM) readGroups(text string) {
	var list []any
	if err := decodeJSON(text, &list); err != nil {
		v.GroupsInvalid = true
		v.ignore("annotation %s: %v", SecurityGroupsAnnotation, err)
		return
	}
	for i, entry := range list {
		if id, _ := entry.(string); id != "" && len(id) <= model.MaxText {
			v.Groups = append(v.Groups, id)
		} else {
			v.ignore("annotation %s: [%d] is not a text of 1 to %d bytes", SecurityGroupsAnnotation, i, model.MaxText)
		}
	}
	slices.Sort(v.Groups)
	v.Groups = slices.Compact(v.Groups)
}

// ignore records a part of the VM that has no effect. Only the first few are named.
func (v *VM) ignore(format string, args ...any) {
	if len(v.ignored) < MaxReasons {
		v.ignored = append(v.ignored, fmt.Sprintf(format, args...))
	} else if len(v.ignored) == MaxReasons {
		v.ignored = append(v.ignored, "and more")
	}
}

// readMACs reads a JSON list of MACs, and leaves out the bad entries.
func (v *VM) readMACs(field string, raw json.RawMessage) (macs []model.MAC) {
	var list []string
	if json.Unmarshal(raw, &list) != nil {
		v.ignore("%s is not a list of MACs", field)
		return nil
	}
	for i, text := range list {
		mac, err := model.ParseMAC(text)
		if err != nil {
			v.ignore("%s[%d] %q is not a MAC such as 52:54:00:00:00:01", field, i, model.Shown(text))
			continue
		}
		macs = append(macs, mac)
	}
	return dedup.List(macs)
}

// The warnings about the routes of a guest.
const (
	AsymmetricRouting    = "AsymmetricRouting"
	SeveralDefaultRoutes = "SeveralDefaultRoutes"
)

// ignorableWarnings are those about what kvnet cannot see.
var ignorableWarnings = []string{AsymmetricRouting, team.UncoveredInterface, SeveralDefaultRoutes}

func (v *VM) readIgnoredWarnings(text string) {
	for _, name := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		if !slices.Contains(ignorableWarnings, name) {
			v.ignore("annotation %s: %q is not one of %s", team.IgnoreAnnotation, model.Shown(name), strings.Join(ignorableWarnings, ", "))
		} else if !v.Ignores(name) {
			v.ignoredWarnings = append(v.ignoredWarnings, name)
		}
	}
}

// Ignores reports whether the VM's owner has dealt with a warning.
func (a *Annotations) Ignores(warning string) bool {
	return slices.Contains(a.ignoredWarnings, warning)
}
