package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/northbound/diagnosis"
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
	invalid map[Entry]bool
	// incomplete says that an element may be missing from addresses, because its network cannot be read.
	incomplete bool
	// AllowedTotal counts the allowedAddresses of the elements that are within their own limit.
	AllowedTotal int

	Groups []string
	// GroupsInvalid says that the annotation securityGroups is no JSON list.
	GroupsInvalid bool
}

// Addressing is an element of the annotation: what it asks for on one interface.
type Addressing struct {
	IP      string // empty: one from the pool
	Allowed []netip.Prefix
	MACs    []model.MAC

	Bandwidth model.Bandwidth
	// KeepsBandwidth says that bandwidth is invalid, so the port keeps what it has.
	KeepsBandwidth bool

	// positions says where each of Allowed is written, because bad entries and duplicates are left out.
	positions map[netip.Prefix]int
}

type addressingJSON struct {
	Network   string          `json:"network"`
	Address   string          `json:"ipAddress"`
	Allowed   any             `json:"allowedAddresses"`
	MACs      json.RawMessage `json:"allowedMacs"`
	Bandwidth json.RawMessage `json:"bandwidth"`
}

// Addresses are the elements of the annotation interfaces, by the name of their network, in their order.
type Addresses map[string][]Addressing

// For returns an element, or an empty one.
func (a Addresses) For(e Entry) Addressing {
	if e.Index < len(a[e.Network]) {
		return a[e.Network][e.Index]
	}
	return Addressing{}
}

// Unreadable reports whether it is unknown what an element asks for.
func (a *Annotations) Unreadable(e Entry) bool {
	return a.invalid[e] || a.incomplete && e.Index >= len(a.Addresses[e.Network])
}

// readAddresses reads the annotation with the addresses. A bad entry of allowedAddresses or allowedMacs is left out.
func (v *VM) readAddresses(text string) {
	if text == "" {
		return
	}
	var list []json.RawMessage
	if err := decodeJSON(text, &list); err != nil {
		v.incomplete = true
		v.invalidPart("annotation %s: %v", AddressesAnnotation, err)
		return
	}
	v.warnings = append(v.warnings, unreadJSON[[]addressingJSON](AddressesAnnotation, text)...)
	v.Addresses, v.invalid = Addresses{}, map[Entry]bool{}
	for i, raw := range list {
		var x addressingJSON
		err := json.Unmarshal(raw, &x) // after a value of the wrong type it reads on
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
			err = fmt.Errorf("%s must be a string", wrong.Field)
		}
		if err == nil && (x.Network == "" || x.Address == "" && x.Allowed == nil && x.MACs == nil && x.Bandwidth == nil) {
			err = errors.New("each element needs network and ipAddress, allowedAddresses, allowedMacs or bandwidth")
		}
		if err != nil {
			v.invalidPart("annotation %s: [%d]: %v", AddressesAnnotation, i, err)
			v.invalid[Entry{x.Network, len(v.Addresses[x.Network])}] = true
			v.incomplete = v.incomplete || x.Network == ""
		}
		field := fmt.Sprintf("annotation %s: [%d].allowedAddresses", AddressesAnnotation, i)
		allowed, errs := readPrefixes(field, x.Allowed)
		for _, err := range errs {
			v.invalidPart("%v", err)
		}
		if len(allowed) <= model.MaxAllowedAddresses {
			v.AllowedTotal += len(allowed)
		}
		element := Addressing{IP: x.Address, Allowed: allowed, positions: positionsOf(x.Allowed)}
		if x.MACs != nil {
			element.MACs = v.readMACs(fmt.Sprintf("annotation %s: [%d].allowedMacs", AddressesAnnotation, i), x.MACs)
		}
		if x.Bandwidth != nil {
			if element.Bandwidth, err = team.ReadBandwidth(fmt.Sprintf("[%d].bandwidth", i), x.Bandwidth); err != nil {
				v.invalidPart("annotation %s: %v", AddressesAnnotation, err)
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
		v.invalidPart("annotation %s: %v", SecurityGroupsAnnotation, err)
		return
	}
	v.warnings = append(v.warnings, unreadJSON[[]string](SecurityGroupsAnnotation, text)...)
	for i, entry := range list {
		if id, _ := entry.(string); id != "" && len(id) <= model.MaxText {
			v.Groups = append(v.Groups, id)
		} else {
			v.invalidPart("annotation %s: [%d] is not a text of 1 to %d bytes", SecurityGroupsAnnotation, i, model.MaxText)
		}
	}
	slices.Sort(v.Groups)
	v.Groups = slices.Compact(v.Groups)
}

// readMACs reads a JSON list of MACs, and leaves out the bad entries.
func (v *VM) readMACs(field string, raw json.RawMessage) (macs []model.MAC) {
	var list []string
	if json.Unmarshal(raw, &list) != nil {
		v.invalidPart("%s is not a list of MACs", field)
		return nil
	}
	for i, text := range list {
		mac, err := model.ParseMAC(text)
		if err != nil {
			v.invalidPart("%s[%d] %q is not a MAC such as 52:54:00:00:00:01", field, i, model.Shown(text))
			continue
		}
		macs = append(macs, mac)
	}
	return dedup.List(macs)
}

// invalidPart records a part of the VM that is left out. Only the first few are kept.
func (v *VM) invalidPart(format string, args ...any) {
	if len(v.warnings) <= MaxReasons {
		v.warnings.Add(diagnosis.InvalidValue, format, args...)
	}
}

func positionsOf(prefixes any) (positions map[netip.Prefix]int) {
	list, _ := prefixes.([]any)
	positions = make(map[netip.Prefix]int, len(list))
	for i, entry := range slices.Backward(list) {
		if p, err := readPrefix(entry); err == nil {
			positions[p] = i
		}
	}
	return positions
}

// PositionOf returns the index at which the annotation has an allowed address of an interface.
func (a Addresses) PositionOf(i Interface, allowed netip.Prefix) (index int, ok bool) {
	for _, entry := range slices.Concat(a[i.Network], a[i.Definition()]) {
		if index, ok = entry.positions[allowed]; ok {
			break
		}
	}
	return index, ok
}

// Entry names an element of the annotation interfaces, which need not exist: the Index-th of those with a Network.
type Entry struct {
	Network string
	Index   int
}

// IsQualified reports whether the element has a namespace in its network. Releases up to v0.6.0 ignore those.
func (e Entry) IsQualified() bool { return strings.Contains(e.Network, "/") }

// Entries returns a function that gives each of a VM's interfaces, in order, its element. Those without a namespace go
// first, so that they keep the interfaces that they had in earlier releases.
func (a *Annotations) Entries() func(Interface) Entry {
	used := map[string]int{}
	return func(i Interface) Entry {
		network := i.Network
		if used[network] >= len(a.Addresses[network]) && used[i.Definition()] < len(a.Addresses[i.Definition()]) && !a.incomplete {
			network = i.Definition()
		}
		used[network]++
		return Entry{network, used[network] - 1}
	}
}

// ShowsIn reports whether a port has something that only an element can have given it.
func (a Addressing) ShowsIn(p *model.Port) bool {
	return !p.IPGiven && p.IP.IsValid() && p.IP.String() == a.IP || len(p.AllowedAddresses)+len(p.AllowedMACs) > 0 || p.Bandwidth != (model.Bandwidth{})
}

// warnOfUnusedEntries names the elements that no interface gets.
func (v *VM) warnOfUnusedEntries() {
	used := map[string]int{}
	next := v.Entries()
	for _, i := range v.Interfaces {
		used[next(i).Network]++
	}
	for _, network := range slices.Sorted(maps.Keys(v.Addresses)) {
		attached := slices.ContainsFunc(v.Interfaces, func(i Interface) bool { return i.Network == network || i.Definition() == network })
		switch {
		case network == "":
		case !attached:
			v.warnings.Add(diagnosis.UnreadAnnotation, "annotation %s: network %q has no effect: the VM has no interface in it", AddressesAnnotation, model.Shown(network))
		case used[network] < len(v.Addresses[network]) && !v.incomplete:
			v.warnings.Add(diagnosis.UnreadAnnotation, "annotation %s: the last entry for network %q has no effect: each interface takes one, so merge them",
				AddressesAnnotation, model.Shown(network))
		}
		if len(v.warnings) > MaxReasons {
			return
		}
	}
}
