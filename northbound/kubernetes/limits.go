package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"

	"kvnet/model"
	"kvnet/northbound/api"
)

// The limits of a VM. Those of each port are the model's.
const (
	// maxInterfaces counts the interfaces in networks of Multus.
	maxInterfaces = 64
	// maxVMInterfaceName is in bytes. The name is stored in the origin of the port.
	maxVMInterfaceName = validation.DNS1123SubdomainMaxLength
	// maxPods is how many pods of an instance are read. It is more than a port has ids, for ports that have more already.
	maxPods = 4 * model.MaxInterfaceIDs
	// maxVMAllowedAddresses bounds the allowedAddresses of all interfaces together.
	maxVMAllowedAddresses = 4 * model.MaxAllowedAddresses
)

// overLimit returns an error if a list has more entries than its limit.
func overLimit(field string, count, limit int) error {
	if count <= limit {
		return nil
	}
	return &model.LimitError{Size: model.Size{Field: field, Unit: "entries", Count: count, Limit: limit}}
}

// applyLimits replaces what a VM asks for by what its port has, where that is invalid or too large. So the port keeps
// following its VM in all else. It reports whether the interface gets a port.
func (m *mirror) applyLimits(ctx context.Context, r *portRequest) (bool, error) {
	if r.old == nil && (len(r.vm.vm.interfaces) > maxInterfaces || len(r.name) > maxVMInterfaceName) {
		return false, nil // the complaint about the VM says so, once
	}
	addresses, addressErr := r.usableAddresses()
	groups, groupErr := r.usableGroups()
	if err := errors.Join(addressErr, groupErr); err != nil {
		return false, errors.Join(fmt.Errorf("%w, so the interface has no port", err), m.deletePort(ctx, r.old))
	}
	o, v := *r.vm, *r.vm.vm
	v.addresses, v.groups = map[string][]addressing{r.network: append(make([]addressing, r.index), addresses)}, groups
	o.vm, r.vm = &v, &o
	r.notes = append(r.notes, r.attachment.notes...)
	return true, nil
}

func (r *portRequest) usableAddresses() (addressing, error) {
	v, current := r.vm.vm, r.current()
	asked, stored := nth(v.addresses[r.network], r.index), addressing{keepsBandwidth: true}
	if current != nil {
		stored.macs = current.AllowedMACs
		if stored.allowed = current.AllowedAddresses; current.IP.IsValid() && !current.IPGiven {
			stored.ip = current.IP.String()
		}
	}
	if v.unreadable(r.network, r.index) {
		if current == nil {
			return stored, fmt.Errorf("annotation %s is invalid", addressesAnnotation)
		}
		return stored, nil
	}
	if err := r.checkIPText(asked.ip); err != nil {
		if current == nil {
			return stored, err
		}
		r.note("%w; the port keeps its address", err)
		asked.ip = stored.ip
	}
	err := overLimit("allowedAddresses", len(asked.allowed), model.MaxAllowedAddresses)
	if err == nil {
		err = overLimit("allowedAddresses of all interfaces", v.allowedTotal, maxVMAllowedAddresses)
	}
	if err != nil && len(asked.allowed) > len(stored.allowed) {
		r.note("annotation %s: %w; the port gets no new entry", addressesAnnotation, err)
		asked.allowed = intersection(asked.allowed, stored.allowed)
	}
	return asked, nil
}

// checkIPText refuses an ipAddress that REST would refuse.
func (r *portRequest) checkIPText(text string) error {
	if ip, _ := netip.ParseAddr(text); text == "" || ip.Is4() {
		return nil
	}
	_, err := portOf(&api.Port{VMName: &r.vm.Name, NetworkID: &r.attachment.network, MAC: new(r.mac.String()), IP: &text}, nil)
	return err
}

func (r *portRequest) usableGroups() ([]string, error) {
	v, current := r.vm.vm, r.current()
	var stored []string
	if current != nil {
		stored = current.SecurityGroups
	}
	switch err := overLimit("annotation "+securityGroupsAnnotation, len(v.groups), model.MaxPortSecurityGroups); {
	case !r.attachment.legacy: // the annotation has no effect
	case v.groupsInvalid && current == nil:
		return nil, fmt.Errorf("annotation %s is invalid", securityGroupsAnnotation)
	case v.groupsInvalid:
		return stored, nil
	case err != nil && len(v.groups) > len(stored):
		r.note("%w; the port joins no new group", err)
		return intersection(v.groups, stored), nil
	}
	return v.groups, nil
}

// usableIDs bounds the interface ids of a port.
func (r *portRequest) usableIDs(ids []string) []string {
	ids = slices.DeleteFunc(ids, func(id string) bool { return len(id) > model.MaxText })
	var stored []string
	if r.old != nil {
		stored = r.old.InterfaceIDs
	}
	limit := max(model.MaxInterfaceIDs, len(stored))
	if err := overLimit("the list of its pods' interfaces", len(ids), limit); err != nil {
		r.note("%w; delete the finished pods of the VM", err)
		return r.vm.vm.likeliest(ids, limit)
	}
	return ids
}

// intersection returns the elements of a that b has too.
func intersection[T comparable](a, b []T) []T {
	in := setOf(b)
	return slices.DeleteFunc(slices.Clone(a), func(x T) bool { return !in[x] })
}

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, x := range list {
		set[x] = true
	}
	return set
}
